// SPDX-License-Identifier: Apache-2.0

//! Lists the segment files of a WAL and parses their names.

use std::io;
use std::path::Path;

/// A segment's file name, `SEQUENCE-INDEX.wal`, in which both numbers have 16 hex digits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Segment {
    pub(crate) sequence: u64,
    pub(crate) first_index: u64,
    pub(crate) name: String,
}

/// Parses a segment's name into its sequence number and first raft index.
pub fn parse_segment_name(name: &str) -> Option<(u64, u64)> {
    let (sequence, index) = name.strip_suffix(".wal")?.split_once('-')?;
    let hex = |digits: &str| {
        (digits.len() == 16)
            .then(|| u64::from_str_radix(digits, 16).ok())
            .flatten()
    };
    Some((hex(sequence)?, hex(index)?))
}

/// Lists the segments in a directory, oldest first.
pub(crate) fn list_segments(dir: &Path) -> io::Result<Vec<Segment>> {
    let mut segments = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if let Some((sequence, first_index)) = parse_segment_name(&name) {
            segments.push(Segment {
                sequence,
                first_index,
                name,
            });
        }
    }
    segments.sort();
    Ok(segments)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_is_named_by_two_numbers() {
        assert_eq!(
            parse_segment_name("0000000000000001-00000000000001f4.wal"),
            Some((1, 500))
        );
        assert_eq!(
            parse_segment_name("0000000000000001-00000000000001f4.wal.broken"),
            None
        );
        assert_eq!(parse_segment_name("1-2.wal"), None);
        assert_eq!(parse_segment_name("0.tmp"), None);
    }
}
