// SPDX-License-Identifier: Apache-2.0

//! Holds etcd's own file lock on the database, so that no etcd can open the data during a repair. The
//! lock belongs to the *lock holder*, a node helper process that keeps running if this program dies.

use node_helper::{Command, Outcome};
use planner::{Refusal, RefusalId};

use super::layout::DataPaths;
use crate::NodeError;
use crate::transport::{HelperRunner, ensure_success};

/// Starts a lock holder unless one is running or the database is missing. Refuses if another
/// process has locked the database.
pub async fn lock_database(runner: &dyn HelperRunner, paths: &DataPaths) -> Result<(), NodeError> {
    if runner.is_database_locked_by_us().await? {
        return Ok(());
    }
    acquire_lock(runner, &paths.database()).await
}

/// Whether the database is missing or unlocked, so that no running etcd can be using it.
pub async fn is_database_unused(
    runner: &dyn HelperRunner,
    paths: &DataPaths,
) -> Result<bool, NodeError> {
    let database = paths.database();
    let lines = runner.send(Command::test_lock(&database)).await?;
    match lines.first() {
        Some(Outcome::Lock { .. }) => Ok(true),
        Some(Outcome::Failed {
            held_by_another: true,
            ..
        }) => Ok(false),
        _ if runner.is_missing(&database).await? => Ok(true),
        _ => ensure_success(runner.description(), lines).map(|_| false),
    }
}

/// Starts a lock holder for `database`. A missing database needs no lock.
pub(super) async fn acquire_lock(
    runner: &dyn HelperRunner,
    database: &str,
) -> Result<(), NodeError> {
    if runner.is_missing(database).await? {
        return Ok(());
    }
    let output = runner.start_lock_holder(database).await?;
    let member_label = runner.description();
    match output.first() {
        Some(Outcome::Lock { .. }) => Ok(()),
        Some(Outcome::Failed {
            held_by_another: true,
            ..
        }) => {
            runner.stop_lock_holder().await?;
            let sentence =
                format!("another process holds the database \"{database}\" of {member_label}");
            let remedy = "find it on the node with `fuser` or `lsof` on that file and stop it; then check again, because the member may not need replacing";
            Err(Refusal::new(RefusalId::DataInUse, sentence, remedy).into())
        }
        _ => {
            // Stop the holder in any case, and prefer the helper's own error to the general one.
            runner.stop_lock_holder().await?;
            ensure_success(member_label, output)?;
            let why = "the lock on the database could not be taken";
            Err(NodeError::unexpected(member_label, why))
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::fs::{self, File};
    use std::sync::Arc;

    use super::*;
    use crate::transport::MachineRunner;

    #[tokio::test]
    async fn the_lock_is_held_in_a_process_of_its_own_until_it_is_ended() {
        let machine = Arc::new(machine::LocalMachine::new(Default::default()));
        let runner = MachineRunner::new("here", machine);
        let folder = tempfile::tempdir().unwrap();
        let paths = DataPaths {
            data_dir: folder.path().display().to_string(),
            ..DataPaths::default()
        };
        let database = folder.path().join("member/snap/db");
        fs::create_dir_all(database.parent().unwrap()).unwrap();
        assert!(is_database_unused(&runner, &paths).await.unwrap());
        let held = File::create(&database).unwrap();
        assert!(is_database_unused(&runner, &paths).await.unwrap());
        held.try_lock().unwrap();
        assert!(!is_database_unused(&runner, &paths).await.unwrap());
        let Err(NodeError::Refused(mut refusal)) = lock_database(&runner, &paths).await else {
            panic!("a locked database was not refused");
        };
        refusal.sentence = refusal.sentence.replace(&paths.data_dir, "/d");
        diagnosis::testing::recorded::assert_refusal(&refusal);
        held.unlock().unwrap();
        lock_database(&runner, &paths).await.unwrap();
        assert!(held.try_lock().is_err());
        runner.stop_lock_holder().await.unwrap();
        held.try_lock().unwrap();

        // Shorter content replaces longer content completely.
        let file = folder.path().join("f").display().to_string();
        for content in ["a longer text", "short"] {
            runner
                .execute(Command::write(&file, content))
                .await
                .unwrap();
            assert_eq!(fs::read_to_string(&file).unwrap(), content);
        }
    }
}
