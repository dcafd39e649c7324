// SPDX-License-Identifier: Apache-2.0

//! Just enough of etcd's write-ahead log to damage it in a chosen place.
//! Layout: etcd `server/wal/encoder.go`: a little-endian i64 length field (its top byte says how
//! many bytes of padding follow when its sign bit is set), then the record, then the padding.

use std::fs;
use std::ops::Range;
use std::path::PathBuf;

use super::change::edit_stopped;
use super::fault_type::Fault;
use super::settled;
use crate::error::{LabError, Result};
use crate::node::Node;

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        name: "wal-record",
        what: "a record in the middle of the write-ahead log is damaged",
        apply: |_, node| {
            edit_stopped(node, &newest_segment(node)?, |bytes| {
                // The longest record is an entry with keys in it; a byte of a value keeps its framing whole.
                let longest = records(bytes)
                    .into_iter()
                    .max_by_key(ExactSizeIterator::len)
                    .ok_or_else(|| LabError::value("the write-ahead log is empty"))?;
                let middle = usize::midpoint(longest.start, longest.end);
                if let Some(byte) = bytes.get_mut(middle) {
                    *byte ^= 0x01;
                }
                Ok(())
            })
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "wal-tail",
        what: "acknowledged entries are missing from the end of the write-ahead log",
        apply: |_, node| {
            // The leader remembers what this follower acknowledged; a new leader would not.
            edit_stopped(node, &newest_segment(node)?, |bytes| {
                let records = records(bytes);
                let cut = records
                    .get(records.len() * 2 / 3)
                    .ok_or_else(|| LabError::value("the write-ahead log is empty"))?
                    .start
                    - 8;
                // A segment is preallocated: its unwritten end is zeros.
                bytes[cut..].fill(0);
                Ok(())
            })
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "wal-head",
        what: "the first page of the write-ahead log is zeroed, for which etcd has no message",
        apply: |_, node| {
            edit_stopped(node, &newest_segment(node)?, |bytes| {
                bytes[..4096].fill(0);
                Ok(())
            })
        },
        settled: settled::crash_loops,
    },
    Fault {
        name: "wal-missing",
        what: "the write-ahead log is missing, but the database exists",
        apply: |_, node| {
            node.stop_etcd()?;
            let wal = node.data_dir().join("member/wal");
            fs::remove_dir_all(&wal).map_err(LabError::file("remove", &wal))?;
            node.start_etcd()
        },
        settled: settled::crash_loops,
    },
];

/// The node's newest segment, on the host.
fn newest_segment(node: &Node) -> Result<PathBuf> {
    let folder = node.data_dir().join("member/wal");
    fs::read_dir(&folder)
        .map_err(LabError::file("read", &folder))?
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "wal"))
        .max()
        .ok_or_else(|| LabError::value(format!("no segment in \"{}\"", folder.display())))
}

/// Where the records lie in a segment, without their length fields and padding.
fn records(bytes: &[u8]) -> Vec<Range<usize>> {
    const LENGTH: u64 = 0x00FF_FFFF_FFFF_FFFF;
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(field) = bytes
        .get(at..at + 8)
        .and_then(|field| field.try_into().ok())
    {
        let field = u64::from_le_bytes(field);
        if field == 0 {
            break;
        }
        let length = usize::try_from(field & LENGTH).unwrap_or(usize::MAX);
        let padding = if field >> 63 == 1 {
            (field >> 56 & 7) as usize
        } else {
            0
        };
        let start = at + 8;
        let Some(end) = start.checked_add(length).filter(|end| *end <= bytes.len()) else {
            break;
        };
        found.push(start..end);
        at = end + padding;
    }
    found
}
