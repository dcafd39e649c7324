// SPDX-License-Identifier: Apache-2.0

//! The names of the files that the tool creates in a member's data directory and in `--aside-dir`. A
//! stamp is a timestamp such as `20261122T101530Z`.

pub use base::stamp::is_stamp;

pub const LOCK_FILE: &str = model::StorageFacts::LOCK_FILE;

pub const RECORD_FILE: &str = ".kubectl-etcd-replace.run";

/// Returns the path to which `path` is renamed instead of being deleted.
pub fn set_aside_path(path: &str, stamp: &str) -> String {
    format!("{}.before-{stamp}", path.trim_end_matches('/'))
}

/// The names, in a copy, of the directories that `DataPaths::dirs_to_set_aside` returns.
pub(crate) const COPY_SUBDIRECTORIES: [&str; 2] = ["member", "wal"];

/// The suffix of an unfinished copy.
pub(crate) const PARTIAL_SUFFIX: &str = ".partial";

/// Returns the name of the directory in `--aside-dir` that receives a copy of the data.
pub fn copy_dir_name(stamp: &str) -> String {
    format!("etcd-before-{stamp}")
}

/// Whether a file name is that of a copy, finished or not.
pub fn is_copy_dir_name(name: &str) -> bool {
    let name = name.trim_suffix(PARTIAL_SUFFIX);
    name.strip_prefix("etcd-before-").is_some_and(is_stamp)
}

/// The stamp in `renamed`, if that is a name under which `original` was set aside.
pub(crate) fn set_aside_stamp<'a>(renamed: &'a str, original: &str) -> Option<&'a str> {
    let stamp = renamed.strip_prefix(original)?.strip_prefix(".before-")?;
    is_stamp(stamp).then_some(stamp)
}

pub fn is_set_aside_path(name: &str, original: &str) -> bool {
    set_aside_stamp(name, original).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_aside_path_needs_the_exact_name_and_a_valid_stamp() {
        assert!(is_set_aside_path(
            &set_aside_path("member/", "20261122T101530Z"),
            "member"
        ));
        for name in [
            "member",
            "member.before-upgrade",
            "members.before-20261122T101530Z",
        ] {
            assert!(!is_set_aside_path(name, "member"), "{name}");
        }
    }
}
