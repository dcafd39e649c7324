// SPDX-License-Identifier: Apache-2.0

//! Records one rendering of each finding and refusal, and the shape of the JSON reports, so that a change to what a
//! user sees shows in review. To accept a change, run the tests with `INSTA_UPDATE=always` and read the diff.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod cases;
mod refusals;

use base::error::ShownError;
use diagnosis::rules::{assess, catalogue};
use diagnosis::testing::recorded::json_shape;
use diagnosis::upgrade::check_cluster;
use health_report::{ContextReport, FleetReport, Outcome, OutputFormat, ReportOptions, render};
use serde_json::{Value, json};

use cases::Cases;

/// The objects whose keys are the names of flags or metrics.
const MAPS: &[&str] = &["flags", "values"];

fn options(format: OutputFormat) -> ReportOptions {
    ReportOptions {
        format,
        columns: Some(120),
        ..ReportOptions::default()
    }
}

#[test]
fn every_rule_has_a_rendering() {
    let cases = Cases::load();
    let mut ids = Vec::from_iter(catalogue().map(|(_, rule)| rule.id));
    ids.sort_unstable();
    let (mut snapshot, mut missing) = (String::new(), Vec::new());
    for id in ids {
        // Only the wide format shows every finding with all its evidence and commands.
        let text = render(&assess(cases.observation(id)), options(OutputFormat::Wide));
        let text = anstream::adapter::strip_str(&text).to_string();
        if !text.contains(&format!("[{id}]")) {
            missing.push(id);
        }
        // `messages.rs` has the table of members.
        let paragraphs = text.split("\n\n").filter(|it| !it.starts_with("MEMBER "));
        snapshot += &format!("=== {id}\n{}\n", Vec::from_iter(paragraphs).join("\n\n"));
    }
    assert!(
        missing.is_empty(),
        "these cases do not show their finding: {missing:?}"
    );
    insta::assert_snapshot!("findings", snapshot);
}

#[test]
fn the_json_reports_keep_their_fields() {
    let cases = Cases::load();
    let parse = |text: String| serde_json::from_str::<Value>(&text).unwrap();
    // Between them, the cases fill the optional fields.
    let (mut reports, mut upgrades) = (Vec::new(), Vec::new());
    for name in catalogue()
        .map(|(_, rule)| rule.id)
        .chain(["optional-fields", "untested-procedure"])
    {
        let assessment = assess(cases.observation(name));
        reports.push(parse(render(&assessment, options(OutputFormat::Json))));
        upgrades.push(json!(check_cluster(&assessment, "3.6".parse().unwrap())));
    }
    insta::assert_snapshot!("report-json", json_shape(&reports, MAPS));
    insta::assert_snapshot!("upgrade-json", json_shape(&upgrades, MAPS));

    let error = ShownError::unknown("no access")
        .caused_by("a timeout")
        .with_hint("log in");
    let contexts = [
        Outcome::Assessed(Box::new(assess(diagnosis::testing::cluster(3)))),
        Outcome::Managed("EKS".to_owned()),
        Outcome::Failed(error),
    ];
    let contexts = contexts.map(|it| ContextReport::new("a".to_owned(), "check".to_owned(), it));
    let fleet = parse(FleetReport::new(contexts.into()).render(options(OutputFormat::Json)));
    let shape = json_shape(&[fleet], MAPS);
    // A context's report has the shape above.
    let lines = shape
        .lines()
        .filter(|it| !it.contains(".report.") || it.contains(".schema"));
    insta::assert_snapshot!("fleet-json", Vec::from_iter(lines).join("\n"));
}
