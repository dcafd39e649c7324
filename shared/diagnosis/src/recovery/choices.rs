// SPDX-License-Identifier: Apache-2.0

//! The histories between which the operator must choose, as the members' files show them.

use std::cmp::Reverse;

use super::candidate::{Candidate, Lineage};
use super::decision::Evidence;
use crate::model::Choice;

/// One choice for each history. `outcomes` is the evidence with each member as the source, and
/// `command` builds the recovery from the member with a given name.
pub fn choices(outcomes: &[Evidence], command: impl Fn(&str) -> String) -> Vec<Choice> {
    let usable = outcomes.iter().filter_map(|evidence| {
        let (position, source) = evidence.requested_source.zip(evidence.source())?;
        let member = &evidence.candidates[position];
        // Its log alone would not say which of the databases is meant.
        let is_ambiguous = evidence.databases_disagree && member.database.is_none();
        if is_ambiguous {
            return None;
        }
        let lost = evidence.members_ahead_of(source);
        Some((position, member, evidence, lost))
    });
    // Each history is represented by the member that loses the fewest other members' writes, and then by
    // the most advanced log, which is a better guide than the size of the database.
    let mut usable: Vec<_> = usable.collect();
    usable.sort_by_key(|(_, member, _, lost)| (lost.len(), Reverse(member.log.map(|log| log.end))));
    let mut chosen: Vec<(&Candidate, &Evidence, Vec<String>)> = Vec::new();
    for (position, member, evidence, lost) in usable {
        let is_covered = chosen.iter().any(|(source, earlier, _)| {
            let seen = &earlier.candidates[position];
            source.history == Lineage::Same
                && seen.history == Lineage::Same
                && !seen.has_other_database
        });
        if !is_covered {
            chosen.push((member, evidence, lost));
        }
    }
    // The choices that lose nothing come first, and then those with the most data.
    chosen.sort_by_key(|(member, _, lost)| (!lost.is_empty(), Reverse(member.extent)));
    let choice = |(member, evidence, lost): (&Candidate, &Evidence, Vec<String>)| {
        let others = evidence
            .candidates
            .iter()
            .filter(|it| lost.contains(&it.name));
        let others: Vec<_> = others.map(Candidate::label).collect();
        let label = format!("Put the data of {} on every member.", member.label());
        Choice::new(label, [command(&member.name)]).with_loss(match others.is_empty() {
            // A forced start drops the entries above the stored commit index, which lags behind the
            // acknowledged writes. If every member that had one was forced, no history has it.
            true if evidence.was_forced => "no write that another choice would keep, but --force-new-cluster may already have discarded the last writes before it".to_owned(),
            true => "no write that another choice would keep".to_owned(),
            false => format!("any writes that are only on {}", others.join(", ")),
        })
    };
    chosen.into_iter().map(choice).collect()
}

impl Candidate {
    /// Its name, with its revision if that is known.
    pub(super) fn label(&self) -> String {
        match self.database.or(self.live) {
            Some(database) => format!("{} (revision {})", self.name, database.revision),
            None => self.name.clone(),
        }
    }
}
