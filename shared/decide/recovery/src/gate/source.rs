// SPDX-License-Identifier: Apache-2.0

//! The gate of a recovery, which also has the members' raft positions and the result of a salvage as evidence.

use base::human::pluralize;
use planner::{Refusal, RefusalId};

use super::{Clearance, Consent, Entry, Files, Item, Kept, Ledger, Reading, Verdict};
use crate::containment::Containment;
use crate::{BaseData, Evidence, Loss, Source, Uncertainty};

impl Evidence {
    /// Adds what was compared with `source`. Data that needs consent ends any claim that nothing is missing.
    pub fn add_items(&mut self, source: Source, items: Vec<Item>) {
        let ledger = Ledger::account(items.clone(), self.kept(source));
        let names = Vec::from_iter(ledger.needing_consent().map(|it| it.item.name()));
        if !names.is_empty() {
            self.uncertainty
                .get_or_insert(Uncertainty::HistoriesUnverified(names));
        }
        self.items = items;
    }

    fn kept(&self, source: Source) -> Kept {
        if source.base == BaseData::Salvaged {
            Kept::Salvage
        } else if source
            .log
            .and_then(|it| self.candidates[it].log)
            .is_some_and(|log| self.holds_every_write(log))
        {
            Kept::CompleteLog
        } else {
            Kept::Recovered
        }
    }

    /// A raft position can show that a member has more than the source, even where its files show nothing.
    pub fn ledger(&self, source: Source) -> Ledger {
        let mut ledger = Ledger::account(self.items.clone(), self.kept(source));
        for member in &self.candidates {
            let is_own = |it: &Entry| {
                it.item.member == member.name && !matches!(it.item.files, Files::Other { .. })
            };
            if !ledger.entries.iter().any(is_own) {
                ledger.entries.push(Entry {
                    item: Item::current(&member.name, Reading::NotCompared),
                    verdict: Verdict::Unaccounted,
                });
            }
            if self.is_ahead_by_position(member, source) {
                for entry in ledger.entries.iter_mut().filter(|it| is_own(it)) {
                    entry.verdict = Verdict::NeedsConsent;
                }
            }
        }
        ledger
    }

    /// Decides on the finished data, which has reached `revision`.
    pub fn clear(&self, source: Source, revision: i64, consent: Consent) -> Option<Clearance> {
        let is_agreed = match self.loss(source, Some(revision)) {
            _ if consent == Consent::Loss => true,
            _ if self.v2_keys().is_some() => false,
            Loss::None => true,
            Loss::Unknown { .. } => {
                consent == Consent::NoKnownLoss && self.lossy_salvage().is_none()
            }
            Loss::AtLeast { .. } => false,
        };
        if is_agreed {
            self.ledger(source).clear(consent)
        } else {
            None
        }
    }

    /// Why `source` must not be restored without consent.
    pub fn loss_refusal(&self, source: Source) -> Option<Refusal> {
        let of_v3 = self.v3_loss_refusal(source);
        let Some(keys) = self.v2_keys() else {
            return of_v3;
        };
        let sentence = format!(
            "a recovery does not keep the v2 store, which has up to {}",
            pluralize(keys, "key")
        );
        // One flag accepts both losses, so one refusal names both.
        Some(match of_v3 {
            Some(refusal) => Refusal {
                sentence: format!("{}, and {sentence}", refusal.sentence),
                ..refusal
            },
            None => Refusal::new(
                RefusalId::NewerDataExists,
                sentence,
                "if a member still responds, export them with `ETCDCTL_API=2 etcdctl`. They also remain in the members' files, which are set aside, not deleted. To recover without them, use `recover --accept-data-loss`",
            ),
        })
    }

    /// Like [`Self::loss_refusal`], for the data that another source or a backup could keep.
    pub fn v3_loss_refusal(&self, source: Source) -> Option<Refusal> {
        if let Some(refusal) = self.lossy_salvage() {
            return Some(refusal);
        }
        let ledger = self.ledger(source);
        let names = Vec::from_iter(ledger.needing_consent().map(|it| it.item.name())).join(", ");
        if names.is_empty() {
            // Files in an unknown format can hide newer data.
            let Some(reason @ Uncertainty::NewerRelease(_)) = &self.uncertainty else {
                return None;
            };
            return Some(Refusal::new(
                RefusalId::NewerDataExists,
                reason.to_string(),
                "upgrade the plugins. To recover without the writes that only a log may have, use `recover --accept-data-loss`",
            ));
        }
        let ahead = self.members_ahead_of(source);
        let is_proven = |it: &Entry| {
            ahead.contains(&it.item.name())
                || matches!(it.containment(), Containment::OwnWrites { .. })
        };
        let negation = if !self.is_split() && ledger.needing_consent().all(is_proven) {
            "does not"
        } else {
            "is not known to"
        };
        let advice = if self.is_split() {
            "the histories differ and cannot be merged. The files of those members are set aside, not deleted"
        } else if ledger
            .needing_consent()
            .any(|it| matches!(it.item.reading, Reading::Unreadable { .. }))
        {
            "make those files readable, or put readable copies in their place, and run this command again"
        } else if self
            .candidates
            .iter()
            .any(|it| it.live.is_some() && ahead.contains(&it.name))
        {
            "if that member still responds, take a snapshot of it and use `recover --snapshot FILE`"
        } else {
            "if you have a backup with that data, use `recover --snapshot FILE`"
        };
        Some(Refusal::new(
            RefusalId::NewerDataExists,
            format!(
                "there is data on {} that the source {negation} contain",
                base::terminal::printable(&names)
            ),
            format!("{advice}. To recover without that data, use `recover --accept-data-loss`"),
        ))
    }

    /// Why the salvaged data must not be restored without the user's consent.
    pub fn lossy_salvage(&self) -> Option<Refusal> {
        let salvage = self.salvage.as_ref()?;
        let (id, sentence) = if !salvage.is_complete {
            (
                RefusalId::NoSource,
                "the salvaged data may be incomplete: keys may be missing, and deleted objects may return",
            )
        } else if salvage.missing_revisions > 0 || salvage.leaves_out_writes {
            (
                RefusalId::NewerDataExists,
                "the files show later writes that the salvage cannot recover",
            )
        } else {
            return None;
        };
        let remedy = "if you have a backup, add it with `recover --snapshot FILE`, because a recent one and the log can give a complete result. To recover what was salvaged, use `recover --accept-data-loss`";
        Some(Refusal::new(id, sentence, remedy))
    }
}
