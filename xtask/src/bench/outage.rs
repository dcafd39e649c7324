// SPDX-License-Identifier: Apache-2.0

//! The health check during an outage, beside the same check of the healthy cluster.

use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use base::error::ShownError;
use cli::output::Printer;
use lab::{PATIENCE, Run, ServiceLab, Style, until};

use super::health::{Programs, met};
use super::times::{Times, line, row, seconds};

const RUNS: u32 = 5;
/// 1.25 times the default dial timeout.
const DEAD_EXTRA: Duration = Duration::from_millis(2500);
/// A busy machine can cause a warning.
pub(super) const WORKING: &[&str] = &["healthy", "warning"];
pub(super) const NO_QUORUM: &[&str] = &["quorum-lost"];

/// Measures three systemd members, with two of them stopped and with one dead machine.
pub fn run(printer: Printer) -> Result<ExitCode, ShownError> {
    let programs = Programs::built();
    let binary = programs.plugin("health")?;
    programs.announce(printer);
    let lab = ServiceLab::up("bench", &[Style::Etcdadm; 3])?;
    let health = |flags: &[String]| {
        let mut command = lab::user_command(&binary, &lab.directory().join("home"));
        command
            .env("PATH", lab.search_path())
            .arg("-ojson")
            .args(flags);
        command
    };
    let mut direct = health(&[format!("--endpoints={}", lab.node(0).client_url())]);
    for (flag, file) in ["--cacert", "--cert", "--key"]
        .into_iter()
        .zip(lab.client_files())
    {
        direct.arg(flag).arg(file);
    }
    let nodes = Vec::from_iter(
        lab.nodes()
            .iter()
            .map(|node| format!("--ssh=root@{}", node.address)),
    );
    let (mut one, mut all) = (health(&nodes[..1]), health(&nodes));

    printer.data(&line(["seconds", "median", "min", "max"]));
    let healthy_one = measure("ssh, one named, healthy", &mut one, WORKING, printer)?;
    let healthy_all = measure("ssh, all named, healthy", &mut all, WORKING, printer)?;
    let healthy = measure("direct, healthy", &mut direct, WORKING, printer)?;
    let on_others = |script| {
        [1, 2]
            .into_iter()
            .try_for_each(|node| lab.shell(node, script).map(drop))
    };
    on_others("systemctl stop etcd")?;
    wait_for_no_leader(|| lab.etcdctl(0))?;
    let stopped = measure("direct, two stopped", &mut direct, NO_QUORUM, printer)?;
    let mut is_met = is_within(stopped, 2 * healthy, printer);

    on_others("systemctl start --no-block etcd")?;
    lab.wait_healthy()?;
    is_met &= super::outage_repairs::measure(&lab, &programs.plugin("replace")?, printer)?;
    firewall(&lab, "-I")?;
    for (name, command, healthy) in [
        ("ssh, one named, one dead", &mut one, healthy_one),
        ("ssh, all named, one dead", &mut all, healthy_all),
    ] {
        let dead = measure(name, command, &["degraded"], printer)?;
        is_met &= is_within(dead, healthy + DEAD_EXTRA, printer);
    }
    Ok(programs.exit_code(is_met))
}

/// Prints the times of a check with JSON output, and returns their median.
pub(super) fn measure(
    name: &str,
    check: &mut Command,
    verdicts: &[&str],
    printer: Printer,
) -> Result<Duration, ShownError> {
    if verdicts == WORKING {
        wait_for_calm(check, printer);
    }
    let (mut times, mut windows) = (Times::default(), 0);
    for _ in 0..RUNS {
        let start = Instant::now();
        let output = lab::Output::of(check);
        times.add(Some(start.elapsed()));
        windows += u32::from(has_window(&output));
        let report: serde_json::Value = serde_json::from_str(&output.stdout).unwrap_or_default();
        let verdict = &report["verdict"];
        if !verdicts.iter().any(|expected| verdict == expected) {
            return Err(ShownError::failed(format!(
                "the check \"{name}\" has the verdict {verdict}"
            ))
            .caused_by(output.stderr));
        }
    }
    printer.data(&row(name, &times, seconds));
    if windows > 0 {
        printer.warning(&format!(
            "{windows} of these {RUNS} checks saw a sign of slowness, and measured it for seconds"
        ));
    }
    Ok(times.median())
}

fn has_window(output: &lab::Output) -> bool {
    output.stdout.contains("\"measurement\":")
}

/// The start of a lab leaves slow requests in the logs, which make a check measure for a few seconds.
pub(super) fn wait_for_calm(check: &mut Command, printer: Printer) {
    if (0..RUNS).all(|_| has_window(&lab::Output::of(check))) {
        printer.warning(
            "the healthy cluster still shows signs of slowness, so the next times are too high",
        );
    }
}

pub(super) fn is_within(time: Duration, limit: Duration, printer: Printer) -> bool {
    printer.data(&format!(
        "target at most {} s: {}",
        seconds(limit),
        met(time <= limit)
    ));
    time <= limit
}

/// The last member takes an election timeout to notice that it is alone.
pub(super) fn wait_for_no_leader(etcdctl: impl Fn() -> Run) -> lab::Result<()> {
    until("the loss of the leader", PATIENCE, || {
        let status = etcdctl().args(["endpoint", "status", "-wjson"]).ok();
        let status = status.map_err(|error| error.to_string())?;
        status.contains("no leader").then_some(()).ok_or(status)
    })
}

/// Inserts (`-I`) or deletes (`-D`) the rules with which the third node drops all packets.
pub(super) fn firewall(lab: &ServiceLab, action: &str) -> lab::Result<()> {
    for chain in ["INPUT", "OUTPUT"] {
        lab.node(2)
            .in_network(["iptables", "-w", action, chain, "-j", "DROP"])
            .ok()?;
    }
    Ok(())
}
