// SPDX-License-Identifier: Apache-2.0

use diagnosis::model::{Refusal, RefusalId};
use node_helper::{Kind, Outcome};

use super::places::Places;
use crate::NodeError;
use crate::transport::{HelperRunner, check};

/// Takes etcd's exclusive lock on the database, if there is one, in a process that outlives this one. A
/// lock held by another process causes a refusal.
pub async fn lock_database(runner: &dyn HelperRunner, places: &Places) -> Result<(), NodeError> {
    if runner.holder_runs().await? {
        return Ok(());
    }
    take(runner, &places.database()).await
}

/// Locks a database that was set aside. The current holder is ended first, because it may have locked a
/// different file.
pub(super) async fn lock_aside_database(
    runner: &dyn HelperRunner,
    database: &str,
) -> Result<(), NodeError> {
    runner.end_holder().await?;
    take(runner, database).await
}

async fn take(runner: &dyn HelperRunner, database: &str) -> Result<(), NodeError> {
    let lines = runner.run(&["stat", database], None).await?;
    let is_absent =
        |line: &Outcome| matches!(line, Outcome::Stat(stat) if stat.kind == Kind::Absent);
    if lines.iter().any(is_absent) {
        return Ok(());
    }
    let said = runner.start_holder(&["lock", database]).await?;
    match said.first() {
        Some(Outcome::Lock { .. }) => Ok(()),
        Some(Outcome::Failed {
            held_by_another: true,
            ..
        }) => {
            runner.end_holder().await?;
            Err(NodeError::Refused(Box::new(Refusal::new(
                RefusalId::DataInUse,
                format!(
                    "another process holds the database \"{database}\" of {}",
                    runner.place()
                ),
                "find it on the node with `fuser` or `lsof` on that file and stop it; then check again, because the member may not need replacing",
            ))))
        }
        _ => {
            let failed = check(runner.place(), said);
            runner.end_holder().await?;
            failed?;
            Err(NodeError::Unexpected {
                place: runner.place().to_owned(),
                why: "the lock on the database could not be taken".to_owned(),
            })
        }
    }
}
