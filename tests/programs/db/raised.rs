// SPDX-License-Identifier: Apache-2.0

//! A database as `etcdutl snapshot restore --bump-revision N --mark-compacted` leaves it, which no
//! release at hand has: written here, and a real etcd started on it.

use std::fs;

use crate::db::agreement::{assert_agrees_with_member, check, live};
use crate::db::etcd::{Etcd, RELEASES, db_of};
use crate::db::writer::{database, key_value, revision};

const RAISED: i64 = 1_000_005;

#[test]
fn a_member_counts_and_hashes_the_empty_record_as_we_do() {
    for release in RELEASES {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let put = |key: &str, main| {
            let value = key_value(key.as_bytes(), main, b"value");
            (revision(main, 0, false), value)
        };
        let raised = (revision(RAISED, 0, false), Vec::new());
        let compaction = (b"scheduledCompactRev".to_vec(), revision(RAISED, 0, false));
        let records = vec![put("a", 2), put("b", 3), put("a", 4), raised];
        let bytes = database(&[("key", records), ("meta", vec![compaction])]);
        fs::create_dir_all(data.join("member/snap")).unwrap();
        fs::write(db_of(&data), bytes).unwrap();
        let etcd = Etcd::start(release, &data, &[]);
        let compacted = live(&etcd);
        assert_eq!(compacted.revision, RAISED, "{release}");
        etcd.put("c", b"later");
        let later = live(&etcd);
        etcd.stop();
        assert_agrees_with_member(&check(&db_of(&data)), &later, release);
    }
}
