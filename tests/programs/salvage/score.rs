// SPDX-License-Identifier: Apache-2.0

//! Counts the wrong keys of several salvages, and finds out which of them were avoidable.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::{fmt, fs};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lab::Run;

use crate::salvage::client::{Acknowledged, State};
use crate::salvage::recording::{PAGE_BYTES, segments};

/// In a record of the log, the lease and the request's header follow the value.
const RECORD_TAIL_BYTES: usize = 24;

#[derive(Default)]
pub struct Score {
    pub complete: u64,
    pub exact: u64,
    /// The runs that equal the acknowledged writes up to the revision that they reported.
    pub exact_at_revision: u64,
    pub refused: u64,
    keys: u64,
    missing: u64,
    outdated: u64,
    pub resurrected: u64,
    /// The resurrected keys that were not listed for review.
    pub unreviewed: u64,
    garbled: u64,
    /// The wrong keys whose last write was lost with the end of the log.
    unlogged: u64,
    /// The wrong keys whose right value is in the file of unconfirmed records.
    withheld: u64,
    /// The other wrong keys whose right value some damaged file still contains.
    pub avoidable: u64,
}

impl Score {
    pub const HEADINGS: &str = "| Complete | Exact | Refused | Keys right | Missing | Outdated | Resurrected | Garbled | Unlogged | Withheld | Destroyed | Avoidable |";

    /// `revision` and the two lists are what the salvage of `inputs` reported.
    pub fn add(
        &mut self,
        served: &State,
        acknowledged: &Acknowledged,
        revision: i64,
        inputs: &[PathBuf],
        [review, unconfirmed]: [String; 2],
    ) {
        let expected = acknowledged.state_at(i64::MAX);
        let reached = acknowledged.state_at(revision);
        self.exact += u64::from(*served == expected);
        self.exact_at_revision += u64::from(*served == reached);
        self.keys += expected.len() as u64;
        for key in served.keys().filter(|key| !expected.contains_key(*key)) {
            self.resurrected += 1;
            self.unreviewed += u64::from(!review.contains(&format!("{key}\t")));
        }
        let (mut earlier, mut later) = (Vec::new(), Vec::new());
        for (key, value) in &expected {
            match served.get(key) {
                None => self.missing += 1,
                Some(other) if other == value => continue,
                Some(other) if acknowledged.was_stored(key, other) => self.outdated += 1,
                Some(_) => self.garbled += 1,
            }
            match reached.get(key) == Some(value) {
                true if unconfirmed.contains(&**value) => self.withheld += 1,
                true => earlier.push(&**value),
                false => later.push(&**value),
            }
        }
        // A salvage drops the records beyond the end of the log, but must not stop before that end.
        let logs: Vec<_> = inputs.iter().map(|data| data.join("member/wal")).collect();
        let logged = count_present(&without_torn(&later, inputs), &logs);
        self.unlogged += later.len() as u64 - logged;
        self.avoidable += logged + count_present(&earlier, inputs);
    }

    fn wrong(&self) -> u64 {
        self.missing + self.outdated + self.garbled
    }

    pub fn percent_right(&self) -> f64 {
        100.0 - self.wrong() as f64 * 100.0 / self.keys as f64
    }
}

/// Whether the only difference is one page from the middle of another value, inside the only copy of a
/// value. Pages have no checksum, so a client could have written exactly these files.
pub fn is_undetectable(served: &State, expected: &State, inputs: &[PathBuf]) -> bool {
    let pairs = served.values().zip(expected.values());
    let [(wrong, right)] = Vec::from_iter(pairs.filter(|(a, b)| a != b))[..] else {
        return false;
    };
    let [a, b] = [wrong, right].map(|value| STANDARD.decode(&**value).unwrap());
    let changed = Vec::from_iter((0..a.len()).filter(|at| a.get(*at) != b.get(*at)));
    served.keys().eq(expected.keys())
        && a.len() == b.len()
        && a.len() > PAGE_BYTES
        && matches!(changed[..], [first, .., last] if last - first < PAGE_BYTES)
        // A page header, a record and padding all contain zeros.
        && !a.contains(&0)
        && count_present(&[right], inputs) == 0
}

/// Leaves out each value whose record is cut off just after it, because that record has no valid checksum.
fn without_torn<'a>(values: &[&'a str], inputs: &[PathBuf]) -> Vec<&'a str> {
    let mut whole = values.to_vec();
    for data in inputs.iter().filter(|_| !values.is_empty()) {
        let log = fs::read(segments(data).pop().unwrap()).unwrap();
        let mut pages = log.chunks(PAGE_BYTES);
        let end = (pages.rposition(|page| page != [0; PAGE_BYTES]).unwrap() + 1) * PAGE_BYTES;
        whole.retain(|value| {
            let value = STANDARD.decode(value).unwrap();
            !(end - RECORD_TAIL_BYTES..=end).any(|end| log[..end].ends_with(&value))
        });
    }
    whole
}

/// How many of these values some file below `directories` contains in one piece.
fn count_present(values: &[&str], directories: &[PathBuf]) -> u64 {
    if values.is_empty() {
        return 0;
    }
    let decode = |value: &&str| String::from_utf8(STANDARD.decode(value).unwrap()).unwrap();
    let values: Vec<_> = values.iter().map(decode).collect();
    let search = Run::new("grep")
        .args(["-rahoFz", "--file=-"])
        .args(directories)
        .env("LC_ALL", "C");
    let found = search.input(values.join("\n")).done().unwrap();
    // A failed search must not pass for one without a match.
    assert_eq!(found.stderr, "");
    let found: BTreeSet<_> = found.stdout.split_terminator('\0').collect();
    found.len() as u64
}

/// The cells below [`Score::HEADINGS`].
impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "| {} | {} | {} | {:.2}% | {} | {} | {} | {} | {} | {} | {} | {} |",
            self.complete,
            self.exact,
            self.refused,
            self.percent_right(),
            self.missing,
            self.outdated,
            self.resurrected,
            self.garbled,
            self.unlogged,
            self.withheld,
            self.wrong() - self.withheld - self.unlogged - self.avoidable,
            self.avoidable
        )
    }
}
