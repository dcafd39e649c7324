// SPDX-License-Identifier: Apache-2.0

use std::sync::OnceLock;

use aho_corasick::automaton::{Automaton, StateID};
use aho_corasick::dfa::DFA;
use aho_corasick::nfa::noncontiguous::NFA;
use aho_corasick::{Anchored, BuildError};

/// Only the end of a longer key is searched for, which keeps the automaton small.
const KEY_BYTES: usize = 24;
/// Text of this size pays for building the DFA.
const DFA_FROM_BYTES: usize = 128 * 1024;

/// Finds the catalogue's literals, so that lines without any need not be parsed.
#[derive(Debug)]
pub(crate) struct Prefilter {
    nfa: NFA,
    dfa: OnceLock<Option<DFA>>,
}

/// A literal found in a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Occurrence {
    /// The offset of its last byte.
    pub(crate) end: usize,
    /// Its position in the list of keys.
    pub(crate) key: usize,
}

impl Prefilter {
    pub(crate) fn new(keys: &[&str]) -> Result<Self, BuildError> {
        let ends = keys.iter().map(|key| {
            key.as_bytes()
                .split_at(key.len().saturating_sub(KEY_BYTES))
                .1
        });
        Ok(Self {
            nfa: NFA::builder().prefilter(false).build(ends)?,
            dfa: OnceLock::new(),
        })
    }

    /// Every occurrence of every key in `text`, in order. Some may be listed twice.
    pub(crate) fn search(&self, text: &[u8]) -> Vec<Occurrence> {
        if text.len() >= DFA_FROM_BYTES {
            self.dfa
                .get_or_init(|| DFA::builder().build_from_noncontiguous(&self.nfa).ok());
        }
        match self.dfa.get() {
            Some(Some(dfa)) => search(dfa, text),
            _ => search(&self.nfa, text),
        }
    }
}

/// Each step of an automaton waits for the memory load of the previous step. Walking four parts of
/// the text at once lets the processor overlap those loads.
fn search(automaton: &impl Automaton, text: &[u8]) -> Vec<Occurrence> {
    let Ok(start) = automaton.start_state(Anchored::No) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    let mut step = |state: &mut StateID, byte: &u8| {
        *state = automaton.next_state(Anchored::No, *state, *byte);
        if automaton.is_special(*state) {
            note(
                automaton,
                *state,
                std::ptr::from_ref(byte).addr() - text.as_ptr().addr(),
                &mut found,
            );
        }
    };
    let part = text.len() / 4;
    let from = |number: usize| text.split_at(number * part).1;
    let [mut s0, mut s1, mut s2, mut s3] = [start; 4];
    for (((b0, b1), b2), b3) in text
        .split_at(part)
        .0
        .iter()
        .zip(from(1))
        .zip(from(2))
        .zip(from(3))
    {
        step(&mut s0, b0);
        step(&mut s1, b1);
        step(&mut s2, b2);
        step(&mut s3, b3);
    }
    // Each walk continues into the next part, for keys that span the boundary.
    for (number, mut state) in (1..).zip([s0, s1, s2, s3]) {
        for byte in from(number).iter().take(KEY_BYTES) {
            step(&mut state, byte);
        }
    }
    found.sort_unstable_by_key(|found| found.end);
    found
}

#[cold]
fn note(automaton: &impl Automaton, state: StateID, end: usize, found: &mut Vec<Occurrence>) {
    if automaton.is_match(state) {
        for index in 0..automaton.match_len(state) {
            found.push(Occurrence {
                end,
                key: automaton.match_pattern(state, index).as_usize(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn overlapping_keys_are_found_at_every_offset_by_both_automata() {
        let long = "a key that is longer than the limit: crc mismatch";
        let filter = Prefilter::new(&[long, "Killed", "crc mismatch"]).unwrap();
        for _ in 0..2 {
            for (before, after) in (0..120).flat_map(|before| [(before, 0), (before, 120 - before)])
            {
                let text = format!("{}{long}{}", "x".repeat(before), "y".repeat(after));
                let end = before + long.len() - 1;
                let found = BTreeSet::from_iter(filter.search(text.as_bytes()));
                assert_eq!(found, [0, 2].map(|key| Occurrence { end, key }).into());
            }
            assert_eq!(filter.search(&vec![b'x'; DFA_FROM_BYTES]), []);
        }
    }
}
