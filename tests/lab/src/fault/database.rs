// SPDX-License-Identifier: Apache-2.0

//! Faults in the database file.

use super::bolt::Bolt;
use super::change::{db, edit_stopped, label};
use super::fault_type::Fault;
use super::settled;
use crate::error::{LabError, Result};
use crate::process;
use crate::run::Run;
use crate::wait::{self, PATIENCE};

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        name: "multiref",
        what: "the database refers to one page twice",
        apply: |_, node| edit_stopped(node, &db(node), reference_page_twice),
        settled: settled::crash_loops,
    },
    Fault {
        name: "page-oob",
        what: "a database page has an ID beyond the last page",
        apply: |_, node| {
            edit_stopped(node, &db(node), |bytes| {
                let mut bolt = Bolt::open(bytes)?;
                let last = last_branch_entry(&bolt)?;
                // A page begins with its own number.
                let header = bolt.page(bolt.id_at(last)?).start;
                bolt.set_id(header, bolt.high_water() + 7700)
            })
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "page-beyond-end",
        what: "the database refers to a page beyond the file's end",
        apply: |_, node| {
            edit_stopped(node, &db(node), |bytes| {
                let mut bolt = Bolt::open(bytes)?;
                let last = last_branch_entry(&bolt)?;
                bolt.set_id(last, bolt.high_water() + 7700)
            })
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "page-zeroed",
        what: "a database page contains only zeros",
        apply: |_, node| {
            edit_stopped(node, &db(node), |bytes| {
                let mut bolt = Bolt::open(bytes)?;
                let last = last_branch_entry(&bolt)?;
                let page = bolt.page(bolt.id_at(last)?);
                bolt.bytes()
                    .get_mut(page)
                    .ok_or_else(|| LabError::value("a page lies beyond the file's end"))?
                    .fill(0);
                Ok(())
            })
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "meta-both",
        what: "both meta pages of the database fail their checksum",
        apply: |_, node| {
            edit_stopped(node, &db(node), |bytes| {
                let mut bolt = Bolt::open(bytes)?;
                for page in 0..2 {
                    let at = bolt.page(page).start + CHECKSUM;
                    if let Some(byte) = bolt.bytes().get_mut(at) {
                        *byte ^= 0xFF;
                    }
                }
                Ok(())
            })
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "db-truncated",
        what: "the database file is truncated",
        apply: |_, node| {
            edit_stopped(node, &db(node), |bytes| {
                let bolt = Bolt::open(bytes)?;
                // The file is longer than what is used of it: cut into what is used.
                let half = bolt.page(bolt.high_water() / 2).start;
                bytes.truncate(half);
                Ok(())
            })
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "db-locked",
        what: "another process holds the database's lock",
        apply: |_, node| {
            node.stop_etcd()?;
            let db = db(node);
            let pid = Run::new("flock")
                .args(["--exclusive", "--no-fork"])
                .arg(&db)
                .args(["sleep", "infinity"])
                .detach(&node.folder().join("var-log/db-locked.log"))?;
            process::note(&node.lab, &label(node, "lock"), pid)?;
            wait::until("the lock on the database", PATIENCE, || {
                let free = Run::new("flock")
                    .args(["--exclusive", "--nonblock"])
                    .arg(&db)
                    .arg("true");
                wait::require(!free.try_it(), "not yet acquired")
            })?;
            node.start_etcd()
        },
        // etcd says so after ten seconds of waiting.
        settled: |_, node| {
            settled::log_says(node, &["holds the file lock", "is flocked by another"])
        },
    },
];

/// Makes two entries of a branch page refer to the same child.
pub(crate) fn reference_page_twice(bytes: &mut Vec<u8>) -> Result<()> {
    let mut bolt = Bolt::open(bytes)?;
    let places = bolt.branch_ids(bolt.bucket(b"key")?)?;
    let [first, second, ..] = places[..] else {
        return Err(LabError::value(
            "the bucket \"key\" has fewer than two pages",
        ));
    };
    let id = bolt.id_at(first)?;
    bolt.set_id(second, id)
}

/// The position of the last page ID in the branch page of the bucket "key".
fn last_branch_entry(bolt: &Bolt<'_>) -> Result<usize> {
    let last = bolt.branch_ids(bolt.bucket(b"key")?)?.pop();
    last.ok_or_else(|| LabError::value("an empty branch page"))
}

/// The checksum's place in a meta page: header 16, then 56 bytes that it covers.
const CHECKSUM: usize = 16 + 56;
