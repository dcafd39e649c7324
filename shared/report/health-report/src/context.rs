// SPDX-License-Identifier: Apache-2.0

//! The result for one kubeconfig context, as the multi-cluster report and the metrics show it.

use base::error::ShownError;
use base::wrap::one_line;
use cli::invocation::with_invoked_names;
use cli::output::Style;
use diagnosis::report::{Assessment, Severity, Verdict};
use jiff::Timestamp;

use crate::json::redacted;
use crate::text::verdict_style;

#[derive(Debug)]
pub struct ContextReport {
    pub(crate) context: String,
    pub(crate) command: String,
    pub(crate) checked_at: Timestamp,
    outcome: Outcome,
}

#[derive(Debug)]
pub enum Outcome {
    Assessed(Box<Assessment>),
    /// A cloud provider runs the control plane. The sentence names the provider.
    Managed(String),
    Failed(ShownError),
}

/// Every verdict with its name in JSON and metrics, worst first. An unknown cluster may be down, so
/// it ranks above one with a warning.
pub(crate) const VERDICTS: [(Option<Verdict>, &str); 6] = [
    (Some(Verdict::QuorumLost), "quorum-lost"),
    (Some(Verdict::Degraded), "degraded"),
    (Some(Verdict::Unknown), "unknown"),
    (Some(Verdict::Warning), "warning"),
    (Some(Verdict::Healthy), "healthy"),
    (None, "managed"),
];

impl ContextReport {
    /// Records a check that has just ended. `command` checks this context alone.
    pub fn new(context: String, command: String, outcome: Outcome) -> Self {
        // Redact now, so that hundreds of reports do not keep their members' logs in memory.
        let outcome = match outcome {
            Outcome::Assessed(report) => Outcome::Assessed(Box::new(redacted(*report))),
            other => other,
        };
        Self {
            context,
            command,
            checked_at: Timestamp::now(),
            outcome,
        }
    }

    /// The verdict, or `None` for a managed control plane.
    pub fn verdict(&self) -> Option<Verdict> {
        match &self.outcome {
            Outcome::Assessed(report) => Some(report.verdict),
            Outcome::Managed(_) => None,
            Outcome::Failed(_) => Some(Verdict::Unknown),
        }
    }

    pub(crate) fn assessment(&self) -> Option<&Assessment> {
        match &self.outcome {
            Outcome::Assessed(report) => Some(report),
            _ => None,
        }
    }

    pub(crate) fn error(&self) -> Option<&ShownError> {
        match &self.outcome {
            Outcome::Failed(error) => Some(error),
            _ => None,
        }
    }

    /// The index into [`VERDICTS`].
    pub(crate) fn rank(&self) -> usize {
        VERDICTS
            .iter()
            .position(|(verdict, _)| *verdict == self.verdict())
            .unwrap_or_default()
    }

    pub(crate) fn verdict_name(&self) -> &'static str {
        let (_, name) = VERDICTS[self.rank()];
        name
    }

    pub(crate) fn summary(&self) -> &str {
        match &self.outcome {
            Outcome::Assessed(report) => &report.summary,
            Outcome::Managed(sentence) => sentence,
            Outcome::Failed(error) => error.message(),
        }
    }

    pub(crate) fn top_finding_id(&self) -> Option<String> {
        if let Some(error) = self.error() {
            return Some(error.id().unwrap_or("check-failed").to_owned());
        }
        let top = self.assessment()?.findings.first()?;
        (top.severity > Severity::Info).then(|| top.id.to_string())
    }

    /// Returns the cells for the context, verdict, healthy members, top finding and command.
    pub(crate) fn row(&self, wide: bool) -> Vec<String> {
        let members = self.assessment().map(|report| {
            let members = report.members.iter();
            let healthy = members.filter(|member| member.health.is_healthy());
            format!("{}/{}", healthy.count(), report.members.len())
        });
        // A managed control plane has no verdict, and no details that a command could show.
        let command = self
            .verdict()
            .map(|_| with_invoked_names(&self.command).into_owned());
        let mut row = vec![
            one_line(&self.context),
            self.verdict()
                .map_or(Style::Dim, verdict_style)
                .paint(self.verdict_name()),
        ];
        row.extend(
            [members, self.top_finding_id(), command]
                .map(|cell| cell.unwrap_or_else(|| "-".to_owned())),
        );
        row.extend(wide.then(|| one_line(self.summary())));
        row
    }
}
