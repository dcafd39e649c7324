// SPDX-License-Identifier: Apache-2.0

//! Shortens the wait for a new member that has received the leader's snapshot.
//!
//! A member serves clients only after it has applied the raft entry that publishes its name. If that entry
//! arrives inside the snapshot, the member does not notice it, and tries again after 5 s and two election
//! timeouts (`publishV3` in etcd). A restart makes it publish again at once.

use std::time::Duration;

use engine::Failure;
use etcd_files::format::{is_raft_snapshot, snapshot_database_index};

use super::Replacement;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Lets a member that did get its entry begin to serve.
const SERVE_DELAY: Duration = Duration::from_millis(300);
/// After this time, etcd's own next attempt is about as near as the end of a restart.
const TOO_LATE: Duration = Duration::from_secs(4);

/// Restarts the new member once, if it has stored a snapshot and does not serve. Only a learner is restarted,
/// because the quorum does not depend on it.
pub(super) async fn restart_if_stalled(replacement: &Replacement) -> Result<(), Failure> {
    let Replacement {
        context,
        node,
        state,
        ..
    } = replacement;
    let (Some(learner), Some(definition)) = (
        state.entry().filter(|entry| entry.is_learner),
        &replacement.definition,
    ) else {
        return Ok(());
    };
    if !state.node.restarts_quickly || state.target_answers() || !is_stalled(replacement).await {
        return Ok(());
    }
    context.check_before_change().await?;
    let list = context.agreed_member_list().await.unwrap_or_default();
    if !list
        .iter()
        .any(|it| it.id == learner.id && it.is_learner && it.is_started())
    {
        return Ok(());
    }
    base::log::event(format_args!(
        "restarting the new member, which has its snapshot but does not serve"
    ));
    // The restart only saves time, so it is enough that the member runs afterwards.
    if node.restart().await.is_err() {
        node.start(definition).await?;
    }
    node.clear_cache();
    Ok(())
}

async fn is_stalled(replacement: &Replacement) -> bool {
    let Replacement {
        context,
        node,
        state,
        ..
    } = replacement;
    let Some(endpoint) = state.target.client_urls.first() else {
        return false;
    };
    let Ok(Some(files)) = node.stored_data(&state.target.name).await else {
        return false;
    };
    let serves = async {
        let status = async || context.cluster.connect(endpoint).await?.status().await;
        while status()
            .await
            .is_err_and(|it| !it.probe_error_kind().is_rejection())
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let has_snapshot = async {
        while !has_stored_snapshot(&files.snapshot_files().await) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        tokio::time::sleep(SERVE_DELAY).await;
    };
    tokio::select! {
        biased;
        () = serves => false,
        _ = context.until_stopped() => false,
        () = tokio::time::sleep(TOO_LATE) => false,
        () = has_snapshot => true,
    }
}

/// etcd saves the leader's database as `INDEX.snap.db`, then writes the raft snapshot and syncs its log, and
/// only then renames that file to `db`. The rest of the work is in memory.
pub(super) fn has_stored_snapshot(names: &[String]) -> bool {
    let is_in_transit =
        |name: &String| name.starts_with("tmp") || snapshot_database_index(name).is_some();
    names.iter().any(|name| is_raft_snapshot(name)) && !names.iter().any(is_in_transit)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_snapshot_is_stored_only_once_its_database_is_in_place() {
        let (raft, database) = (
            "0000000000000002-0000000000000009.snap",
            "0000000000000009.snap.db",
        );
        for (names, is_stored) in [
            (&["db"][..], false),
            (&["db", "tmp123"], false),
            (&["db", database], false),
            (&["db", database, raft], false),
            (&["db", raft, "tmp456"], false),
            (&["db", raft], true),
        ] {
            let names = Vec::from_iter(names.iter().map(|&it| it.to_owned()));
            assert_eq!(super::has_stored_snapshot(&names), is_stored, "{names:?}");
        }
    }
}
