// SPDX-License-Identifier: Apache-2.0

//! `--all-contexts` compared with a shell loop over single checks.
//!
//! The responsive contexts share one real three-member etcd cluster and a stand-in API server. In
//! every tenth context, the API server and etcd accept connections and never respond.

use std::path::Path;
use std::process::ExitCode;

use base::error::ShownError;
use cli::output::Printer;
use lab::loopback::{EtcdProcesses, SilentPort, Workstation};
use lab::setup::EtcdRelease;
use serde_json::{Value, json};

use super::health::Programs;

const FEW: usize = 20;
const MANY: usize = 200;
const MIN_SPEEDUP: f64 = 10.0;
const MAX_MEGABYTES: f64 = 200.0;

const AT_ONCE: &str = r#""$0" --all-contexts -o json"#;
const LOOP: &str = r#"for n in $(seq "$1"); do "$0" --context "c$n" -o json; done"#;

/// Runs its arguments and prints their seconds and peak megabytes. `ru_maxrss` is in KiB on Linux.
const MEASURE: &str = "import resource, subprocess, sys, time
start = time.monotonic()
subprocess.run(sys.argv[1:], stdout=open('reports', 'w'))
print([time.monotonic() - start, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss * 1024 / 1e6])";

struct Cost {
    seconds: f64,
    megabytes: f64,
}

/// Measures both, and fails if a release build misses a target.
pub fn run(printer: Printer) -> Result<ExitCode, ShownError> {
    let programs = Programs::built();
    let health = programs.plugin("health")?;
    printer.note(&format!(
        "measuring the {} build; this takes several minutes",
        programs.profile
    ));
    let cluster = EtcdProcesses::start(&EtcdRelease::Sid, 3)?;
    let row = |name: &str, script, contexts| {
        measure(&health, &cluster, script, contexts).inspect(|Cost { seconds, megabytes }| {
            printer.data(&format!(
                "{name:14} {contexts:4} contexts {seconds:7.1} s {megabytes:6.0} MB"
            ));
        })
    };
    let few = row("--all-contexts", AT_ONCE, FEW)?;
    let many = row("--all-contexts", AT_ONCE, MANY)?;
    let speedup = row("shell loop", LOOP, MANY)?.seconds / many.seconds;
    let (time, memory) = (many.seconds / few.seconds, many.megabytes / few.megabytes);
    let linear = (MANY / FEW) as f64;
    printer.data(&format!(
        "{speedup:.1} times as fast as the loop (target: {MIN_SPEEDUP}, in under {MAX_MEGABYTES} MB)\n\
         {linear} times the contexts take {time:.1} times the time and {memory:.1} times the memory"
    ));
    let met =
        speedup >= MIN_SPEEDUP && many.megabytes < MAX_MEGABYTES && time.max(memory) <= linear;
    Ok(programs.exit_code(met))
}

fn measure(
    health: &Path,
    cluster: &EtcdProcesses,
    script: &str,
    contexts: usize,
) -> Result<Cost, ShownError> {
    let mut workstation = Workstation::new()?;
    let mut silent_ports = Vec::new();
    for number in 1..=contexts {
        let (name, mut settings) = (format!("c{number}"), cluster.settings());
        if number % 10 == 0 {
            let port = SilentPort::open()?;
            settings["endpoints"] = json!(port.url);
            workstation.add_context(&name, &port.url, &json!({}))?;
            workstation.store_settings(&name, &settings)?;
            silent_ports.push(port);
        } else {
            workstation.add_cluster(&name, &settings)?;
        }
    }
    let failed =
        |error: std::io::Error| ShownError::failed("cannot measure with python3").caused_by(error);
    let mut python = workstation.command("python3");
    python
        .args(["-c", MEASURE, "sh", "-c", script])
        .arg(health)
        .arg(contexts.to_string());
    let output = python.output().map_err(failed)?;
    let (seconds, megabytes) =
        serde_json::from_slice(&output.stdout).map_err(|error| failed(error.into()))?;

    // A run that is fast because its checks failed does not count.
    let reports = std::fs::read(workstation.path("reports")).map_err(failed)?;
    let documents = serde_json::Deserializer::from_slice(&reports).into_iter::<Value>();
    let healthy: usize = documents
        .map_while(Result::ok)
        .map(|document| count_healthy(&document))
        .sum();
    let expected = contexts - silent_ports.len();
    if healthy != expected {
        return Err(ShownError::failed(format!(
            "{healthy} contexts had three healthy members instead of {expected}"
        ))
        .with_hint("run the benchmark on an idle machine"));
    }
    Ok(Cost { seconds, megabytes })
}

fn count_healthy(document: &Value) -> usize {
    match document["contexts"].as_array() {
        Some(entries) => entries
            .iter()
            .map(|entry| count_healthy(&entry["report"]))
            .sum(),
        None => (document["quorum"]["healthy_voters"] == 3).into(),
    }
}
