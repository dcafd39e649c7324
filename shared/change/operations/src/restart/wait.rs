// SPDX-License-Identifier: Apache-2.0

//! Watches the node of a member that was just started.

use std::time::{Duration, Instant};

use diagnosis::view::ClusterView;
use engine::{Context, Failure};
use member_manager::WaitFor;
use member_manager::view::RuntimeState;

use crate::nodes::ReachedNode;

const CRASH_CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// RKE2 starts etcd only after its container runtime, and k3s can exit until its peers have started.
const SERVER_START_TIME: Duration = Duration::from_secs(120);

/// Checks the node for a crash from time to time, while the member is not healthy yet.
pub(crate) struct CrashWatch {
    began: Instant,
    checked_at: Instant,
}

impl CrashWatch {
    pub fn new() -> Self {
        Self {
            began: Instant::now(),
            checked_at: Instant::now(),
        }
    }

    /// Returns why the member has failed to start, if it has.
    pub async fn check(&mut self, node: &ReachedNode) -> Option<String> {
        if self.checked_at.elapsed() < CRASH_CHECK_INTERVAL {
            return None;
        }
        self.checked_at = Instant::now();
        let view = node.manager.observe().await.ok()?;
        if view.joins_itself
            && (self.began.elapsed() < SERVER_START_TIME
                || node.manager.pending_start().await.ok()?.is_some())
        {
            return None;
        }
        // A kubelet can take a while to start a pod at all.
        let may_start_later =
            view.restarts_by_itself && node.manager.pod_image().await.ok()?.is_some();
        let has_failed = view.runtime == RuntimeState::CrashLooping
            || (view.runtime == RuntimeState::Stopped && !may_start_later);
        has_failed.then(|| view.exit_log_line.unwrap_or(view.runtime_text))
    }
}

/// What is known about a node's API server from before the restart of its member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ApiServerBefore {
    Working,
    /// It was down, or the node has none.
    NotWorking,
    /// An interrupted process made the restart.
    Unknown,
}

impl ApiServerBefore {
    pub async fn observe(node: &ReachedNode) -> Self {
        if node.manager.has_working_api_server().await {
            Self::Working
        } else {
            Self::NotWorking
        }
    }
}

/// Without this wait, the next restart could take down the last API server that works.
pub(crate) async fn wait_for_api_server(
    context: &Context,
    view: &ClusterView<'_>,
    node: &ReachedNode,
    before: ApiServerBefore,
) -> Result<(), Failure> {
    let _progress = context.progress("waiting for the node's API server", None);
    let goal = match view.has_nospace_alarm() || view.voters().any(|it| it.is_at_quota()) {
        true => WaitFor::ApiServer,
        false => WaitFor::Node,
    };
    if let Some(Err(warning)) = node.manager.wait_ready(goal, &context.stop).await {
        context.check_stop()?;
        // API servers often fail while the database is full, and only the remaining restarts end that.
        let must_return = before == ApiServerBefore::Working
            || (before == ApiServerBefore::Unknown
                && goal == WaitFor::Node
                && view.observation.stateful_set().is_none());
        if must_return && !node.manager.has_working_api_server().await {
            let error = base::error::ShownError::failed(
                "the API server has not come back, so no further member was restarted",
            );
            return Err(error
                .caused_by(warning)
                .with_hint("Repair that API server before you resume.")
                .into());
        }
        context.warn(&warning);
    }
    Ok(())
}
