// SPDX-License-Identifier: Apache-2.0

//! Completes a health report with what fills the database.

use std::time::Duration;

use diagnosis::report::Assessment;
use diagnosis::view::ClusterView;

use crate::access::Settings;

/// Reads the keys of a database that fills its quota, because the advice for NOSPACE depends on them.
pub async fn add_database_contents(assessment: &mut Assessment, settings: Settings) {
    const TIMEOUT: Duration = Duration::from_secs(30);
    if !ClusterView::new(&assessment.observation).needs_contents() {
        return;
    }
    // Only the keys are needed, so this samples no writes and shows no progress.
    let read = super::read_cluster(settings, Duration::ZERO, &|_| {});
    if let Ok(Ok(report)) = tokio::time::timeout(TIMEOUT, read).await {
        let mut observation = assessment.observation.clone();
        observation.contents = Some(report.contents(&observation.access.flags));
        *assessment = diagnosis::rules::assess(observation);
    }
}
