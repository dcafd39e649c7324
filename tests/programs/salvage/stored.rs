// SPDX-License-Identifier: Apache-2.0

//! The summary of a salvage is stored in `recovery.json`, so later releases must read it.

use salvage::{Omission, Summary};
use serde_json::Value;

fn summary_in(record: &str) -> Summary {
    let mut record: Value = record.parse().unwrap();
    serde_json::from_value(record["data"]["salvage"].take()).unwrap()
}

/// The later files are edited copies of the first, with a value for each later field.
#[test]
fn a_stored_summary_is_read_with_and_without_its_losses() {
    let old = summary_in(include_str!(
        "../../../shared/change/operations/testdata/salvaged/recovery.json"
    ));
    assert!(!old.loses_data());
    assert!(!old.claims().concat().contains("No key is missing"));
    assert_eq!((old.unconfirmed_records, old.assumed_backup), (0, None));

    let new = summary_in(include_str!(
        "../../../shared/change/operations/testdata/salvaged-with-loss/recovery.json"
    ));
    let omission = Omission {
        file: "member/wal of etcd-n1".to_owned(),
        reason: "ends with damaged records, which may hold later writes".to_owned(),
    };
    assert_eq!(new.omissions, [omission]);
    assert_eq!(new.unconfirmed_records, 2);
    assert_eq!(new.assumed_backup.as_deref(), Some("/home/user/backup.db"));

    let newest = summary_in(include_str!(
        "../../../shared/change/operations/testdata/v2-store/recovery.json"
    ));
    assert!(newest.loses_data() && !newest.loses_v3_data());
    assert_eq!(newest.keys_without_second_copy, Some(3));
    assert_eq!(newest.unordered_backups, ["/home/user/backup.db"]);
}
