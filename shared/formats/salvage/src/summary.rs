// SPDX-License-Identifier: Apache-2.0

//! Summarizes the result of a salvage, and words its guarantees for the user.
//! A salvage collects records from the *pages* of damaged databases, and replays the *log* (WAL) on them. A
//! *verified tree* is a version of the bucket `key` with enough evidence that etcd wrote it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use base::human::pluralize;
use base::table::{Align, draw};
use etcd_files::Comparison;
use etcd_files::format::resource_of;
use serde::{Deserialize, Serialize};

const OTHER_KEYS: &str = "(other keys)";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SalvageCompleteness {
    /// A verified tree or the log confirms every record, and shows that none is missing.
    Complete,
    Incomplete,
}

/// The result of a salvage or, before its replay, the expected result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub case: SalvageCompleteness,
    /// False while the replay is still to come.
    pub is_final: bool,
    /// The revision of the salvaged keys, before a restore bumps it.
    pub revision: i64,
    /// The highest revision that the pages show.
    pub highest_revision: i64,
    /// The cluster had at least this many revisions after that of the result.
    pub missing_revisions: u64,
    /// The number of replayed requests that can change keys, including those that failed in the cluster.
    pub replayed_writes: u64,
    /// The logged requests that can change keys and that the result does not contain.
    pub writes_left_out: u64,
    /// The number of records on the pages that the replay reproduced.
    pub verified_records: u64,
    /// The number of records that the replay did not reproduce: it wrote another key at their revision, or
    /// none.
    pub differing_records: u64,
    pub keys_to_review: u64,
    /// The keys to review that may have been deleted before the last compaction.
    #[serde(default)]
    pub possibly_deleted_keys: u64,
    /// The keys that neither the log nor a second file confirms. `None` in a record that predates this count.
    pub keys_without_second_copy: Option<u64>,
    /// The backups with a lower revision, of which nothing shows that they are older than the result.
    #[serde(default)]
    pub unordered_backups: Vec<String>,
    /// The most keys in the v2 store, which the result does not contain.
    #[serde(default)]
    pub v2_keys: u64,
    /// Whether no member's v2 store could be read in full.
    #[serde(default)]
    pub is_v2_store_unread: bool,
    /// The records that were written to a separate file instead of the database.
    #[serde(default)]
    pub unconfirmed_records: u64,
    #[serde(default)]
    pub omissions: Vec<Omission>,
    /// The backup from which the cluster is assumed to have been restored.
    pub assumed_backup: Option<String>,
    /// The number of keys of each resource, largest first.
    pub resources: Vec<ResourceKeys>,
}

/// An input that shows writes which the result lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Omission {
    pub file: String,
    /// The rest of a sentence that begins with the file.
    pub reason: String,
}

/// Returns the path `NAME.unconfirmed.txt` for the review file `NAME.review.txt`.
pub fn unconfirmed_file(review_file: &Path) -> PathBuf {
    review_file
        .with_extension("")
        .with_extension("unconfirmed.txt")
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceKeys {
    pub resource: String,
    pub keys: u64,
}

impl Summary {
    /// Whether the result needs `--accept-data-loss`.
    pub fn loses_data(&self) -> bool {
        self.loses_v3_data() || self.v2_keys > 0
    }

    /// Whether it loses anything that more files or a replay could supply.
    pub fn loses_v3_data(&self) -> bool {
        self.case == SalvageCompleteness::Incomplete
            || self.missing_revisions > 0
            || !self.omissions.is_empty()
    }

    /// The files that the summary names, so that a caller can replace the paths of temporary copies.
    pub fn files_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let omitted = self.omissions.iter_mut().map(|it| &mut it.file);
        omitted
            .chain(&mut self.assumed_backup)
            .chain(&mut self.unordered_backups)
    }

    /// Describes how complete the result is and what follows from that, in full sentences.
    pub fn claims(&self) -> Vec<String> {
        let (revision, writes) = (self.revision, pluralize(self.replayed_writes, "write"));
        let at_risk = "Keys may be missing or outdated, and deleted objects may return.";
        // Keys that differ from their second copies are among the keys to review.
        let copies = match self.keys_without_second_copy {
            Some(0) if self.keys_to_review == 0 => Comparison::Agrees,
            Some(0) => Comparison::Differs(()),
            Some(count) => Comparison::not_compared(format!(
                "neither the log nor another file has a second copy of {}{}",
                if self.is_final { "" } else { "up to " },
                pluralize(count, "key")
            )),
            None => Comparison::not_compared("the keys without a second copy were not counted"),
        };
        let is_v2_store_empty = self.v2_keys == 0 && !self.is_v2_store_unread;
        let mut claims = vec![match self.case {
            SalvageCompleteness::Complete if self.loses_v3_data() => format!(
                "The result lacks later writes. Its tree is complete only as of revision {revision}."
            ),
            SalvageCompleteness::Incomplete if self.assumed_backup.is_some() => format!(
                "The log begins with a restore, and no file proves that {} is the backup that was restored. If it is another one, or if that restore bumped the revision, keys may be missing or outdated.",
                self.assumed_backup.as_deref().unwrap_or_default()
            ),
            SalvageCompleteness::Complete
                if self.is_final && copies == Comparison::Agrees && is_v2_store_empty =>
            {
                format!(
                    "A complete tree was found. No key is missing, outdated or resurrected as of revision {revision}."
                )
            }
            SalvageCompleteness::Complete => {
                format!("A complete tree was found. It is at revision {revision}.")
            }
            SalvageCompleteness::Incomplete if self.differing_records > 0 => format!(
                "The replay differs from the pages in {}. {at_risk}",
                pluralize(self.differing_records, "record")
            ),
            SalvageCompleteness::Incomplete => {
                format!("No complete tree was confirmed. {at_risk}")
            }
        }];
        if let Comparison::NotCompared(reason) = copies {
            claims.push(format!(
                "A changed name or value could go unnoticed, because {reason}."
            ));
        }
        if self.possibly_deleted_keys > 0 {
            let keys = pluralize(self.possibly_deleted_keys, "key");
            claims.push(format!(
                "The review file marks {keys} of the result with \"may be a deleted key\"."
            ));
        }
        if !self.is_final {
            claims.push(format!("etcd will replay {writes} from the log, and the result will be compared with the pages."));
        } else if self.replayed_writes > 0 {
            let records = pluralize(self.verified_records, "record");
            claims.push(format!(
                "etcd replayed {writes} from the log, and reproduced {records} found on the pages."
            ));
        }
        claims.extend(match self.missing_revisions {
            0 => None,
            1 => Some("At least 1 later revision is missing.".to_owned()),
            count => Some(format!("At least {count} later revisions are missing.")),
        });
        for Omission { file, reason } in &self.omissions {
            claims.push(format!("{file} {reason}."));
        }
        for backup in &self.unordered_backups {
            claims.push(format!("{backup} was not offered, because it has a lower revision. Without a log, nothing shows that it is older, so compare it with the result."));
        }
        if self.v2_keys > 0 {
            let keys = pluralize(self.v2_keys, "key");
            claims.push(format!(
                "The result lacks the v2 store, which has up to {keys}."
            ));
        } else if self.is_v2_store_unread {
            claims.push(
                "The result lacks the v2 store, and it is unknown whether that had keys."
                    .to_owned(),
            );
        }
        claims
    }

    /// The sentence that names the file with the keys to review.
    pub fn review_advice(&self, file: &Path) -> String {
        let keys = pluralize(self.keys_to_review, "key");
        let unconfirmed = match self.unconfirmed_records {
            0 => String::new(),
            count => format!(
                " {} holds {} that the result does not use.",
                unconfirmed_file(file).display(),
                pluralize(count, "unconfirmed record")
            ),
        };
        format!(
            "Review the {keys} in {}. Other keys can be wrong too.{unconfirmed}",
            file.display()
        )
    }

    pub fn table(&self) -> Vec<String> {
        let rows = self.resources.iter();
        let rows = rows.map(|row| [row.keys.to_string(), row.resource.clone()]);
        let rows = std::iter::once(["KEYS", "RESOURCE"].map(String::from)).chain(rows);
        Vec::from_iter(draw(&[Align::Right(8)], 2, rows).lines().map(String::from))
    }
}

#[derive(Default)]
pub(crate) struct ResourceKeyCounts(BTreeMap<String, i64>);

impl ResourceKeyCounts {
    pub fn add(&mut self, key: &[u8], change: i64) {
        let name = resource_of(key).map_or_else(|| OTHER_KEYS.to_owned(), |object| object.resource);
        *self.0.entry(name).or_default() += change;
    }

    pub fn into_resources(self) -> Vec<ResourceKeys> {
        let counts = self.0.into_iter().filter(|(_, keys)| *keys > 0);
        let resources = counts.map(|(resource, keys)| ResourceKeys {
            resource,
            keys: keys.unsigned_abs(),
        });
        let mut resources: Vec<_> = resources.collect();
        resources.sort_by_key(|resource| std::cmp::Reverse(resource.keys));
        resources
    }
}
