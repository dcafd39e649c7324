// SPDX-License-Identifier: Apache-2.0

//! Gives each item a verdict, and turns the verdicts into a clearance.

use etcd_files::inventory::{Fate, Fingerprint};
use serde::{Deserialize, Serialize};

use super::{Exemption, Files, Item, Reading};
use crate::containment::Containment;

/// The data that remains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kept {
    /// That of a cluster with a working quorum.
    RunningCluster,
    /// A log that has every acknowledged write, as far as the members' current files show.
    CompleteLog,
    /// A database that was rebuilt from damaged files, and so cannot show how it came to be.
    Salvage,
    /// Any other result of a recovery.
    Recovered,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Nobody has looked at it yet. No consent covers that.
    Unaccounted,
    Cleared,
    /// After compactions, nothing can prove that an ordinary damaged member has no write of its own. That is presumed
    /// only beside a working quorum, and only without a sign of a second history.
    Presumed,
    /// No missing write was found, but none was ruled out. The operator is told so.
    Unknown,
    NeedsConsent,
}

#[derive(Clone, Debug)]
pub struct Entry {
    pub item: Item,
    pub verdict: Verdict,
}

#[derive(Clone, Debug)]
pub struct Ledger {
    pub(super) entries: Vec<Entry>,
}

/// What the operator has agreed to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    /// A plan that ruled out any loss.
    NoLoss,
    /// A plan that found no loss.
    NoKnownLoss,
    /// The loss of whatever is listed.
    Loss,
}

/// Allows the items of one ledger to be discarded.
#[derive(Debug)]
pub struct Clearance(());

/// A clearance for one member's files, in the form that a journal keeps.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Receipt(Fingerprint);

impl Clearance {
    /// `files` must have been taken before they were compared.
    pub fn receipt(&self, files: Fingerprint) -> Receipt {
        Receipt(files)
    }
}

impl Receipt {
    /// Returns `None` if a file was added or changed since.
    pub fn renew(&self, now: &Fingerprint) -> Option<Clearance> {
        now.is_within(&self.0).then_some(Clearance(()))
    }
}

impl Ledger {
    pub fn account(items: impl IntoIterator<Item = Item>, kept: Kept) -> Self {
        let entries = items.into_iter().map(|item| Entry {
            verdict: verdict(&item, kept),
            item,
        });
        Self {
            entries: entries.collect(),
        }
    }

    pub fn clear(&self, consent: Consent) -> Option<Clearance> {
        let blocks = |entry: &Entry| match entry.verdict {
            Verdict::Unaccounted => true,
            Verdict::NeedsConsent => consent != Consent::Loss,
            Verdict::Cleared | Verdict::Presumed | Verdict::Unknown => false,
        };
        if self.entries.is_empty() || self.entries.iter().any(blocks) {
            return None;
        }
        Some(Clearance(()))
    }

    /// In the order of the items.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub fn needing_consent(&self) -> impl Iterator<Item = &Entry> {
        self.entries
            .iter()
            .filter(|it| it.verdict == Verdict::NeedsConsent)
    }

    /// A sentence for each item that nothing has cleared, apart from the members' current files.
    pub fn notes(&self, kept: &str) -> Vec<String> {
        let mut notes = Vec::new();
        for entry in &self.entries {
            if let Files::Other { fate, .. } = entry.item.files
                && !matches!(entry.verdict, Verdict::Cleared)
            {
                let fate = if fate == Fate::SetAside {
                    "is set aside with the member's data"
                } else {
                    "stays in place"
                };
                notes.push(format!(
                    "Other data was found, and {}. It {fate}.",
                    entry.describe(kept)
                ));
            }
        }
        notes
    }

    /// Names the data that earlier runs set aside.
    pub fn earlier_note(&self) -> Option<String> {
        let earlier = self.entries.iter().filter(|it| {
            matches!(
                it.item.files,
                Files::Other {
                    fate: Fate::GivenUpEarlier,
                    ..
                }
            )
        });
        let names =
            base::terminal::printable(&Vec::from_iter(earlier.map(|it| it.item.name())).join(", "));
        (!names.is_empty()).then(|| format!("Earlier runs set aside {names}, which the result does not take into account. If the members have since gone back to older data, name one with `recover --source`."))
    }

    /// The worst result among the files of `member` that are set aside, for the journal.
    pub fn containment_of(&self, member: &str) -> Option<Containment> {
        let is_set_aside = |item: &Item| match (&item.files, &item.reading) {
            (_, Reading::Unreached | Reading::Exempt(Exemption::NoData | Exemption::GivenUp)) => {
                false
            }
            (Files::Other { fate, .. }, _) => *fate == Fate::SetAside,
            _ => true,
        };
        let entries = self
            .entries
            .iter()
            .filter(|it| it.item.member == member && is_set_aside(&it.item));
        entries.map(Entry::containment).min_by_key(|it| match it {
            Containment::OwnWrites { .. } => 0,
            Containment::Unknown { .. } => 1,
            Containment::Contained => 2,
        })
    }
}

impl Entry {
    /// A sentence without its full stop.
    pub fn describe(&self, kept: &str) -> String {
        self.containment()
            .describe(&base::terminal::printable(&self.item.name()), kept)
    }

    pub(super) fn containment(&self) -> Containment {
        match (self.item.reading.clone(), self.verdict) {
            (Reading::Compared { containment, .. }, _) => containment,
            (Reading::Unreadable { reason, sign }, _) => Containment::Unknown { reason, sign },
            (_, Verdict::Cleared) => Containment::Contained,
            _ => Containment::Unknown {
                reason: "it was not compared".to_owned(),
                sign: None,
            },
        }
    }
}

fn verdict(item: &Item, kept: Kept) -> Verdict {
    let is_current = item.files == Files::Current;
    let (sign, needs_consent) = match &item.reading {
        Reading::NotCompared => return Verdict::Unaccounted,
        Reading::Exempt(_) => return Verdict::Cleared,
        Reading::Unreached => (None, false),
        Reading::Unreadable { sign, .. } => match item.files {
            // A quorum vouches only for the files that its members use.
            Files::Other {
                fate: Fate::SetAside,
                ..
            } => return Verdict::NeedsConsent,
            Files::Other { .. } => return Verdict::Unknown,
            Files::Current | Files::Source => (*sign, true),
        },
        Reading::Compared {
            containment,
            unconfirmed_writes,
        } => match containment {
            Containment::Contained => return Verdict::Cleared,
            Containment::OwnWrites { .. } => return Verdict::NeedsConsent,
            // Every copy from before a restore has a sign, so that alone counts only for the files in use.
            Containment::Unknown { sign, .. } => (
                *sign,
                *unconfirmed_writes > 0 && item.files != Files::Source
                    || sign.is_some() && is_current && kept != Kept::Salvage,
            ),
        },
    };
    // Within one history, a quorum has every write that was acknowledged.
    match (sign, kept) {
        (None, Kept::RunningCluster) => Verdict::Presumed,
        (None, Kept::CompleteLog) => Verdict::Cleared,
        _ if needs_consent => Verdict::NeedsConsent,
        _ => Verdict::Unknown,
    }
}
