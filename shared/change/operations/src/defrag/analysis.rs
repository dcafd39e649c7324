// SPDX-License-Identifier: Apache-2.0

//! Reports what fills the database, before a compaction discards the history that shows it.

use std::time::Duration;

use async_trait::async_trait;
use base::error::ShownError;
use base::plugin::Plugin;
use diagnosis::view::MemberView;
use engine::{Failure, Step, StepId, StepText};

use super::Defrag;

/// The repair must not wait long for an explanation.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Analyze;

#[async_trait(?Send)]
impl Step<Defrag> for Analyze {
    fn id(&self) -> StepId {
        StepId::Analyze
    }

    fn is_reversible(&self) -> bool {
        true
    }

    fn is_done(&self, defrag: &Defrag) -> bool {
        defrag.contents.is_some()
    }

    fn describe(&self, defrag: &Defrag) -> StepText {
        let command = Plugin::Health.line_with("top", &defrag.context.options.access_flags);
        StepText::new("Report what fills the database.", [command])
    }

    async fn run(&self, defrag: &mut Defrag) -> Result<(), Failure> {
        let context = &defrag.context;
        let report = tokio::select! {
            report = read_usage(defrag) => report,
            stopped = context.until_stopped() => return Err(stopped.into()),
        };
        match report {
            Ok(mut report) => {
                // A snapshot does not tell where it came from.
                let settings = context.cluster.settings();
                let via = defrag.context.observation.access.via;
                report.context = cluster::top::context_that_was_read(settings, via);
                let contents = report.contents(&context.options.access_flags);
                // Print this now, because there is no final report if a later step fails.
                context.note(&format!("cause: {}", contents.text));
                defrag.contents = Some(contents);
            }
            Err(error) => context.warn(&format!(
                "what fills the database is unknown: {}",
                error.message()
            )),
        }
        Ok(())
    }
}

/// Analyzes the run's snapshot or, if there is none, the live cluster.
async fn read_usage(defrag: &Defrag) -> Result<top::Report, ShownError> {
    let Some(path) = defrag.context.run().snapshot else {
        let settings = defrag.context.cluster.settings().clone();
        let (rate_sample, ignore_progress) = (Duration::ZERO, |_: u64| {});
        let read = cluster::top::read_cluster(settings, rate_sample, &ignore_progress);
        let report = tokio::time::timeout(CLUSTER_TIMEOUT, read).await;
        return report
            .map_err(|_| ShownError::failed("reading the keys took more than a minute"))?;
    };
    // Use the smallest quota. A resumed run may have raised some since the snapshot, so include the old ones.
    let old_quotas = defrag.quota.changes.iter().map(|change| change.old_bytes);
    let view = defrag.context.view();
    let quotas = view.voters().filter_map(MemberView::quota_bytes);
    let quota = quotas.chain(old_quotas).min();
    let report = tokio::task::spawn_blocking(move || top::read_file(&path, quota)).await;
    report.map_err(|error| ShownError::failed(format!("the analysis was aborted: {error}")))?
}
