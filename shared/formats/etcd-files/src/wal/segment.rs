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

impl Segment {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (sequence, first_index) = parse_segment_name(name)?;
        Some(Self {
            sequence,
            first_index,
            name: name.to_owned(),
        })
    }
}

/// Parses a segment's name into its sequence number and first raft index.
pub fn parse_segment_name(name: &str) -> Option<(u64, u64)> {
    let (sequence, index) = name.strip_suffix(".wal")?.split_once('-')?;
    Some((parse_hex(sequence)?, parse_hex(index)?))
}

/// Parses exactly 16 hex digits.
pub(crate) fn parse_hex(digits: &str) -> Option<u64> {
    (digits.len() == 16).then(|| u64::from_str_radix(digits, 16).ok())?
}

/// Lists the segments in a directory, oldest first.
pub(crate) fn list_segments(dir: &Path) -> io::Result<Vec<Segment>> {
    let mut segments = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        segments.extend(Segment::parse(&entry?.file_name().to_string_lossy()));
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
