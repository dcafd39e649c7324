// SPDX-License-Identifier: Apache-2.0

//! Whether a log leads to the database beside it, after `--force-new-cluster` has cut its end.

use etcd_files::contents::{Contents, Location, LogGap};
use etcd_files::format::messages::{AuthChange, Delete, Grant, Put, RaftRequest, Revocation};
use etcd_files::format::{ConfChange, ENTRY_CONF_CHANGE, FullEntry, RecordKind, encode_frame};
use prost::Message as _;

use crate::writer;

#[derive(Clone, Copy)]
enum Request {
    Set(&'static str),
    Remove(&'static str),
    EnableAuth,
    GrantLease,
    RevokeLease,
    ForcedRemoval,
}
use Request::{EnableAuth, ForcedRemoval, GrantLease, Remove, RevokeLease, Set};

fn entry(index: u64, request: Request) -> FullEntry {
    let mut data = RaftRequest::default();
    match request {
        Set(key) => {
            data.put = Some(Box::new(Put {
                key: key.into(),
                value: key.into(),
                ..Put::default()
            }));
        }
        Remove(key) => {
            data.delete = Some(Box::new(Delete {
                key: key.into(),
                ..Delete::default()
            }));
        }
        EnableAuth => data.auth = Some(AuthChange::Enable(())),
        GrantLease => {
            data.grant = Some(Grant {
                ttl_seconds: 60,
                lease: 7,
            });
        }
        RevokeLease => data.revocation = Some(Revocation { lease: 7 }),
        ForcedRemoval => {}
    }
    let removal = ConfChange {
        kind: 1,
        member_id: 2,
        ..ConfChange::default()
    };
    let (kind, data) = match request {
        ForcedRemoval => (ENTRY_CONF_CHANGE, removal.encode_to_vec()),
        _ => (0, data.encode_to_vec()),
    };
    FullEntry {
        kind,
        term: 2,
        index,
        data,
    }
}

/// `log` has the index of each request, so a repeated index cuts the log. The database has applied `stored`.
fn gap(log: &[(u64, Request)], stored: &[Request]) -> Option<LogGap> {
    let (mut bytes, mut crc) = (Vec::new(), 0);
    for (index, request) in log {
        let frame = encode_frame(
            RecordKind::Entry,
            entry(*index, *request).encode_to_vec(),
            crc,
        );
        bytes.extend(frame.0);
        crc = frame.1;
    }
    let mut records = Vec::new();
    for (revision, request) in (2..).zip(stored) {
        if let Set(key) | Remove(key) = request {
            records.push((
                writer::revision(revision, 0, matches!(request, Remove(_))),
                writer::key_value(key.as_bytes(), revision, key.as_bytes()),
            ));
        }
    }
    let applied = log.last().unwrap().0.to_be_bytes().to_vec();
    let meta = vec![(b"consistent_index".to_vec(), applied)];
    let has_lease = matches!(stored.last(), Some(GrantLease));
    let leases = Vec::from_iter(has_lease.then(|| (7_i64.to_be_bytes().to_vec(), vec![8, 7])));
    let database = writer::database(&[("key", records), ("lease", leases), ("meta", meta)]);

    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    std::fs::write(path.join("db"), database).unwrap();
    std::fs::write(path.join("0000000000000000-0000000000000000.wal"), bytes).unwrap();
    let location = Location::Member {
        snap_dir: path.into(),
        wal_dir: path.into(),
    };
    Contents::read(&location).unwrap().log_gap()
}

#[test]
fn a_cut_write_matters_only_if_the_database_has_it() {
    for last in [Set("b"), Remove("a")] {
        let log = [(1, Set("a")), (2, last), (2, ForcedRemoval), (3, Set("c"))];
        let with_it = gap(&log, &[Set("a"), last, Set("c")]);
        assert_eq!(with_it, Some(LogGap::Proved));
        assert_eq!(gap(&log, &[Set("a"), Set("c")]), None);
    }
}

#[test]
fn a_cut_revocation_matters_only_if_the_database_has_lost_the_lease() {
    let log = [
        (1, Set("a")),
        (2, GrantLease),
        (3, RevokeLease),
        (3, ForcedRemoval),
    ];
    assert_eq!(gap(&log, &[Set("a")]), Some(LogGap::Proved));
    assert_eq!(gap(&log, &[Set("a"), GrantLease]), None);
}

#[test]
fn a_log_that_cannot_be_replayed_is_doubted_only_after_a_forced_start() {
    let with_cut_by = |request| {
        let log = [
            (1, Set("a")),
            (2, EnableAuth),
            (3, Remove("a")),
            (3, request),
        ];
        gap(&log, &[Set("a")])
    };
    assert_eq!(with_cut_by(ForcedRemoval), Some(LogGap::Possible));
    assert_eq!(with_cut_by(Remove("z")), None);
}

#[test]
fn a_log_without_its_beginning_is_not_judged() {
    assert_eq!(gap(&[(2, Set("b"))], &[Set("a"), Set("b")]), None);
}
