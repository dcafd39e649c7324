// SPDX-License-Identifier: Apache-2.0

//! Manual procedures that were interrupted or done wrongly, and then finished by following health.
//!
//! A case has a name such as `systemd/replace/after-wipe`. `ETCD_MANUAL_CASES` selects the cases
//! whose names contain one of its comma-separated words, and `all` selects every case. Transcripts
//! are saved in `target/tmp/etcd_manual`.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod cases;
mod operator;
mod site;
mod steps;
mod writes;

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Instant;

use cases::Case;
use operator::Operator;
use site::{Platform, Site};
use writes::Writes;

const IN_CI: &str = "systemd/replace/after-remove,systemd/add/after-start,systemd/host/owner";

#[test]
fn following_the_report_finishes_the_procedure() {
    let selection = std::env::var("ETCD_MANUAL_CASES").unwrap_or_else(|_| IN_CI.to_owned());
    let is_selected = |name: &str| {
        selection
            .split(',')
            .any(|it| it == "all" || name.contains(it))
    };
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("etcd_manual");
    fs::create_dir_all(&directory).unwrap();
    let (mut passed, mut failed) = (0, Vec::new());
    for (prefix, platform) in [("systemd", Platform::Systemd), ("docker", Platform::Docker)] {
        let mut site = None;
        for case in cases::all() {
            let name = format!("{prefix}/{}", case.name);
            if !is_selected(&name) {
                continue;
            }
            let site = site.get_or_insert_with(|| Site::up(platform));
            let transcript = directory.join(format!("{}.txt", name.replace('/', "-")));
            let began = Instant::now();
            let result = catch_unwind(AssertUnwindSafe(|| run(site, &case, &transcript)));
            let seconds = began.elapsed().as_secs();
            if let Ok(summary) = result {
                println!("passed after {seconds} s: {name}: {summary}");
                passed += 1;
            } else {
                println!(
                    "FAILED after {seconds} s: {name}: see {}",
                    transcript.display()
                );
                if selection == IN_CI {
                    println!("{}", fs::read_to_string(&transcript).unwrap());
                }
                failed.push(name);
                site.end_leftovers();
            }
        }
    }
    println!("{passed} cases passed, {} failed", failed.len());
    assert!(passed > 0 && failed.is_empty(), "{}", failed.join(","));
}

fn run(site: &Site, case: &Case, transcript: &Path) -> String {
    let mut operator = Operator::new(site, case.named, transcript);
    // One of these cases leads to `node`, and the other to `recover`.
    site.is_detached.set(!case.name.contains("/only-data-dir"));
    site.reset(case.members, case.has_small_disk());
    let mut writes = Writes::around_a_snapshot(site);
    for step in &case.steps {
        operator.note(&format!("# {step:?}"));
        // An operator who sees an error stops there.
        if let Err(error) = step.run(site) {
            operator.note(&format!("# The step failed: {error}"));
            let is_expected =
                case.name.contains("/without-") && !error.to_string().contains("deadline exceeded");
            assert!(is_expected, "the case was not set up: {error}");
            break;
        }
        writes.record(step);
    }
    let rounds = operator.follow_reports(|| writes.write_to_each_node(site));
    assert!(
        !rounds.is_empty() || !case.name.starts_with("host/"),
        "the fault was not reported"
    );
    let lost = writes.check(site, operator.has_accepted_loss);
    format!("followed {rounds:?}, gave up {lost:?}")
}
