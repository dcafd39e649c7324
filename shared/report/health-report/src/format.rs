// SPDX-License-Identifier: Apache-2.0

//! Selects the renderer for an output format.

use diagnosis::report::Assessment;

use super::component_status::{component_status_list, component_status_table};
use super::json::{pretty_json, to_json};
use super::plain::render_plain;
use super::text::render_text;
use super::{ContextReport, Outcome, OutputFormat, ReportOptions, metrics};

/// Renders the assessment in the requested format.
pub fn render(assessment: &Assessment, options: ReportOptions) -> String {
    match options.format {
        OutputFormat::Table | OutputFormat::Wide if options.plain => {
            render_plain(assessment, options)
        }
        OutputFormat::Table | OutputFormat::Wide => render_text(assessment, options),
        OutputFormat::Prometheus => {
            let outcome = Outcome::Assessed(Box::new(assessment.clone()));
            // The report of a single cluster needs neither a context name nor a command for details.
            metrics::encode(
                &[ContextReport::new(String::new(), String::new(), outcome)],
                "",
            )
        }
        OutputFormat::Json => pretty_json(&to_json(assessment)),
        OutputFormat::Yaml => yaml(&to_json(assessment)),
        OutputFormat::ComponentStatus => component_status_table(assessment, !options.no_headers),
        OutputFormat::ComponentStatusJson => pretty_json(&component_status_list(assessment)),
        // Unresponsive addresses that match no listed member are left out.
        OutputFormat::Name => {
            let observation = &assessment.observation;
            let has_list = observation.listed().next().is_some();
            let members = observation.members.iter();
            members
                .filter(|member| !has_list || member.id().is_some() || member.process.is_some())
                .map(|member| format!("member/{}\n", member.label))
                .collect()
        }
    }
}

pub fn yaml(value: &serde_json::Value) -> String {
    serde_saphyr::to_string(value).unwrap_or_default()
}
