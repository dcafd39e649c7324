// SPDX-License-Identifier: Apache-2.0

//! A weighted majority vote, which finds the usual writer, owner or name prefix of a group of keys.

const MAX_CANDIDATES: usize = 8;

/// Finds the name with more than half of the weight, in bounded memory. It may miss a narrow majority,
/// but it never reports a minority.
#[derive(Default)]
pub(crate) struct MajorityVote {
    candidates: Vec<(String, u64)>,
    total: u64,
}

impl MajorityVote {
    pub fn add(&mut self, name: Option<&str>, weight: u64) {
        self.total += weight;
        let Some(name) = name else { return };
        if let Some((_, sum)) = self.candidates.iter_mut().find(|(known, _)| known == name) {
            *sum += weight;
        } else if self.candidates.len() < MAX_CANDIDATES {
            self.candidates.push((name.to_owned(), weight));
        } else if let Some(weakest) = self.candidates.iter_mut().min_by_key(|(_, sum)| *sum) {
            *weakest = (name.to_owned(), weight);
        }
    }

    pub fn majority(&self) -> Option<String> {
        let half = self.total / 2;
        let winner = self.candidates.iter().find(|(_, sum)| *sum > half);
        winner.map(|(name, _)| name.clone())
    }
}
