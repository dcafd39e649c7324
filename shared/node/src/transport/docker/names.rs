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
