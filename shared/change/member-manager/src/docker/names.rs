// SPDX-License-Identifier: Apache-2.0

//! The names of containers that were set aside. A replacement keeps the old container as
//! `NAME-before-STAMP`, where the stamp is a timestamp.

pub use containers::recreate::final_old_name as set_aside_name;
use containers::recreate::parse_final_old_name;

/// Names the old container after `stamp`, or after the stamp `now` if an interrupted run took that name.
pub(crate) fn unused_set_aside_name(
    container: &str,
    stamp: &str,
    set_aside_names: &[String],
    now: &str,
) -> String {
    let name = set_aside_name(container, stamp);
    if set_aside_names.contains(&name) {
        return set_aside_name(container, now);
    }
    name
}

/// Whether `name` is a name under which `container` was set aside.
pub fn is_set_aside_name(name: &str, container: &str) -> bool {
    original_name(name) == container && name != container
}

/// The original name of a container that was set aside. Other names are returned unchanged.
pub fn original_name(name: &str) -> &str {
    parse_final_old_name(name)
        // The parser returns a copy of the start of `name`. Borrow that part instead.
        .and_then(|(original, _stamp)| name.get(..original.len()))
        .unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An interrupted run re-creates the container a second time if the member list has changed.
    #[test]
    fn a_name_that_is_taken_gets_a_new_stamp() {
        let (stamp, now) = ("20261122T101530Z", "20261122T111530Z");
        let first = unused_set_aside_name("etcd", stamp, &[], now);
        assert_eq!(first, "etcd-before-20261122T101530Z");
        let second = unused_set_aside_name("etcd", stamp, &[first], now);
        assert_eq!(second, "etcd-before-20261122T111530Z");
    }

    #[test]
    fn a_set_aside_name_needs_the_exact_name_and_a_valid_stamp() {
        assert!(is_set_aside_name(
            &set_aside_name("etcd", "20261122T101530Z"),
            "etcd"
        ));
        for name in [
            "etcd-before-upgrade",
            "etcd",
            "etcd2-before-20261122T101530Z",
        ] {
            assert!(!is_set_aside_name(name, "etcd"), "{name}");
        }
    }
}
