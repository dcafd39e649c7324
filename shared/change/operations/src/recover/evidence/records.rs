// SPDX-License-Identifier: Apache-2.0

//! Compares every record of two members' databases, where the checksums in their summaries cannot decide. That is
//! common, because a member that stopped early has missed a compaction.

use base::error::ShownError;
use cluster::data::StoredData;
use etcd_files::contents::Depth;
use etcd_files::{Comparison, DatabaseSummary};

use crate::member_files::files::Part;
use crate::recover::Recovery;

/// A result, which holds for as long as both databases stay the same.
pub(crate) struct FullComparison {
    databases: [(String, DatabaseSummary); 2],
    result: Comparison,
}

impl Recovery {
    /// Compares each pair of databases that the survey has no result for.
    pub(super) async fn compare_remaining_records(&mut self) {
        // The members may have stopped writing since.
        self.full_comparisons
            .retain(|it| !matches!(it.result, Comparison::NotCompared(_)));
        for pair in self.survey().uncompared_pairs() {
            let Some(databases) = self.databases_at(pair) else {
                continue;
            };
            let _progress = self.context.progress("comparing every record", None);
            let result = Box::pin(self.compare_records(pair))
                .await
                .unwrap_or_else(|error| Comparison::not_compared(error.one_line()));
            self.full_comparisons
                .push(FullComparison { databases, result });
        }
    }

    /// The results that apply to the files as they were last read, by the positions of the two members.
    pub(super) fn full_comparisons(&self) -> Vec<([usize; 2], Comparison)> {
        let mut results = Vec::new();
        for second in 0..self.members.len() {
            for first in 0..second {
                let databases = self.databases_at([first, second]);
                let mut known = self.full_comparisons.iter();
                if let Some(found) = known.find(|it| Some(&it.databases) == databases.as_ref()) {
                    results.push(([first, second], found.result.clone()));
                }
            }
        }
        results
    }

    fn databases_at(&self, pair: [usize; 2]) -> Option<[(String, DatabaseSummary); 2]> {
        let [first, second] = pair.map(|at| {
            let member = &self.members[at];
            Some((member.data_name(), member.files.database()?.clone()))
        });
        Some([first?, second?])
    }

    async fn compare_records(&self, pair: [usize; 2]) -> Result<Comparison, ShownError> {
        let [first, second] = pair.map(|at| {
            let member = &self.members[at];
            let workspace = member.workspace.as_ref();
            let workspace = workspace.ok_or_else(|| member.unreachable_error())?;
            let name = member.data_name();
            Ok::<_, ShownError>(member.files.data(&name, workspace, Part::Database))
        });
        let (first, second) = (first?, second?);
        // Only the side that has a record can notice that the other lacks it.
        let (there, back) = tokio::try_join!(look_up(&first, &second), look_up(&second, &first))?;
        Ok(there.and(back))
    }
}

async fn look_up(data: &StoredData, other: &StoredData) -> Result<Comparison, ShownError> {
    let outline = data.outline(Depth::All).await?;
    Ok(other.overlap(&outline).await?.compare_records(&outline))
}
