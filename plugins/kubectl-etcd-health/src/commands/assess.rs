// SPDX-License-Identifier: Apache-2.0

//! Runs one health assessment and maps its verdict to an exit code. The single check, `--watch`,
//! `--upgrade-to` and the check of many contexts share this code.

use std::sync::Arc;

use base::error::ShownError;
use cli::output::Printer;
use cluster::access::{Settings, TopologyCache, open};
use cluster::observe::{ObserveOptions, SampleCache, observe};
use diagnosis::report::{Assessment, Verdict};
use diagnosis::rules::recheck;
use health_report::{OutputFormat, ReportOptions};
use kubernetes::helper_pod::remove_all;
use tokio::sync::Notify;

use super::check_args::{CheckArgs, FailOn};
use crate::exit;

/// Connects to the cluster, observes it and assesses it. A thorough check also compares the members'
/// hashes and checks the files of those that do not serve.
pub async fn assess_cluster(
    args: &CheckArgs,
    settings: Settings,
    is_thorough: bool,
) -> Result<Assessment, ShownError> {
    let printer = settings.progress;
    let start_spinner = |message: &str| printer.map(|it| it.progress(message, None));
    // A spinner would erase the password prompts of ssh and sudo. It is cleared when it is dropped.
    let mut spinner = None;
    if settings.ssh.is_empty() {
        spinner = start_spinner("checking the members");
    }
    // `observe` notifies this when it begins to sample the members' metrics over a period of time.
    let measuring = Arc::new(Notify::new());
    let settings = Settings {
        may_copy_files: args.read_db.is_some(),
        ..settings
    };
    let access = open(settings.clone()).await?;
    let copy_bytes = args.read_db.map(|mib| u64::from(mib) * 1024 * 1024);
    let cache_keys = access.cache_keys.clone();
    let options = ObserveOptions {
        without_hash: !is_thorough,
        copy_bytes,
        sample: args.sample,
        samples: SampleCache::in_home(),
        // This lets signs of slowness start a measurement, which an upgrade check does not need.
        investigate: args.upgrade_to.is_none().then(|| Arc::clone(&measuring)),
        ..ObserveOptions::default()
    };
    let mut observing = std::pin::pin!(observe(access, &options));
    let mut observation = loop {
        tokio::select! {
            observation = &mut observing => break observation?,
            () = measuring.notified() => {
                drop(spinner.take());
                spinner = start_spinner("measuring the members");
            }
        }
    };
    // Observe again if an election may be in progress, or if a member may have stopped, started or
    // lost its leader while the metrics were sampled.
    let election_wait = recheck::election_wait(&observation);
    if election_wait.is_some() || recheck::is_needed(&observation) {
        tokio::time::sleep(election_wait.unwrap_or_default()).await;
        let options = ObserveOptions {
            without_hash: !is_thorough,
            copy_bytes,
            ..ObserveOptions::default()
        };
        let second_observation = observe(open(settings).await?, &options).await?;
        // Anything that was measured during an election is discarded.
        observation = match election_wait {
            Some(_) => second_observation,
            None => recheck::combine(&observation, second_observation),
        };
    }
    TopologyCache::remember(&observation, &cache_keys);
    observation.unfinished_runs = journal::unfinished_runs(&observation);
    // The other formats have promised the URL.
    if matches!(args.output, OutputFormat::Table | OutputFormat::Wide) {
        observation.name_unstarted_members();
    }
    Ok(cluster::assess(observation))
}

pub fn runtime() -> Result<tokio::runtime::Runtime, ShownError> {
    machine::runtime()
        .map_err(|error| ShownError::failed("cannot start the async runtime").caused_by(error))
}

/// Removes the helper pods and containers that the current thread created.
pub async fn remove_helpers(printer: Printer) {
    for (object, error) in machine::container::cleanup::remove_all().await {
        printer.warning(&format!("{object} could not be removed: {error}"));
    }
    for (object, error) in remove_all().await {
        printer.warning(&format!("{object} could not be removed: {error}"));
    }
}

pub fn report_options(args: &CheckArgs, printer: Printer) -> ReportOptions {
    ReportOptions {
        format: args.output,
        no_headers: args.no_headers,
        columns: printer.stdout_columns(),
        plain: printer.is_plain(),
        // `--read-db` shows the evidence in full, as `-o wide` does.
        all_evidence: args.read_db.is_some(),
    }
}

/// Returns the exit code of a verdict under `--fail-on`. An unknown verdict never counts as healthy.
pub fn exit_code(verdict: Verdict, fail_on: FailOn) -> u8 {
    let lowest_failing_code = match fail_on {
        FailOn::Warning => exit::WARNING,
        FailOn::Degraded => exit::DEGRADED,
        FailOn::QuorumLost => exit::QUORUM_LOST,
    };
    let code = exit::code_for_verdict(verdict);
    if verdict != Verdict::Unknown && code < lowest_failing_code {
        exit::HEALTHY
    } else {
        code
    }
}
