// SPDX-License-Identifier: Apache-2.0

/// Label on every container that the tool makes itself.
pub const LABEL: &str = "io.kubectl-etcd.run";

/// The container that holds the lock on the database.
pub fn holder(container: &str) -> String {
    format!("{container}-kubectl-etcd-lock")
}

/// A name of its own for a container that serves this program: an answer to the wish for it may not
/// come, and it is then found by its name.
pub fn helper(container: &str) -> String {
    let now = jiff::Timestamp::now().as_nanosecond() & 0xffff_ffff;
    format!("{container}-kubectl-etcd-{:x}-{now:x}", std::process::id())
}

/// Where a program may lie that is started by this name, in this order; `path` is `PATH`.
pub fn programs(program: &str, path: &str) -> Vec<String> {
    if program.contains('/') {
        return vec![program.to_owned()];
    }
    // The engine's own, where the image has none (moby, oci/defaults.go).
    let default = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    let path = if path.is_empty() { default } else { path };
    path.split(':')
        .map(|folder| format!("{}/{program}", folder.trim_end_matches('/')))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_looked_for_as_the_engine_does() {
        assert_eq!(programs("/opt/etcd", "/bin"), ["/opt/etcd"]);
        assert_eq!(programs("etcd", "/a:/b/"), ["/a/etcd", "/b/etcd"]);
        assert!(programs("etcd", "").contains(&"/usr/local/bin/etcd".to_owned()));
    }
}
