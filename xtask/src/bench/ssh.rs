// SPDX-License-Identifier: Apache-2.0

use std::process::{Command, ExitCode};
use std::time::Instant;

use base::error::ShownError;
use cli::output::Printer;
use lab::{Lab, LabSpec, PATIENCE, until};

use super::health::{Programs, met};
use super::times::{Times, line, row, seconds};

const RUNS: u32 = 15;
const DEAD_RUNS: u32 = 5;
const TARGET_RATIO: f64 = 2.0;
/// 1.25 times the default dial timeout.
const DEAD_EXTRA_SECONDS: f64 = 2.5;

/// Measures a check of three nodes over ssh beside one etcdctl call over ssh, both with sudo.
pub fn run(printer: Printer) -> Result<ExitCode, ShownError> {
    let programs = Programs::built();
    let binary = programs.plugin("health")?;
    let lab = Lab::shared(LabSpec::named("ssh"))?;
    let (node, bin) = (lab.node(0), lab.ssh().wrapper_folder);
    let health = |destination: &str| {
        let mut command = lab::user_command(&binary, &lab.folder().join("bench-home"));
        command
            .env("PATH", &bin)
            .env("KUBECONFIG", lab.kubeconfig());
        command.args(["--fail-on=degraded", "--ssh", destination]);
        command
    };
    let first = format!("ubuntu@{}", node.address);
    let mut etcdctl = Command::new(bin.join("ssh"));
    etcdctl
        .args([&first, "sudo"])
        .arg(&lab.binaries().etcdctl)
        .args(["endpoint", "status", "--endpoints", &node.client_url()])
        .arg("--cacert=/etc/kubernetes/ssl/kube-ca.pem")
        .args([
            "--cert",
            &node.certificate(""),
            "--key",
            &node.certificate("-key"),
        ]);
    let mut cases = [
        ("--ssh ubuntu@{address}", health("ubuntu@{address}")),
        ("--ssh ubuntu@ONE-NODE", health(&first)),
        ("ssh NODE sudo etcdctl", etcdctl),
    ]
    .map(|(name, command)| (name, command, Times::default()));
    // The first round fills the caches and does not count.
    for round in 0..=RUNS {
        for (name, command, times) in &mut cases {
            let start = Instant::now();
            super::by_hand::done(command).map_err(|error| error.with_prefix(name))?;
            times.add((round > 0).then(|| start.elapsed()));
        }
    }
    programs.announce(printer);
    printer.data(&line(["seconds", "median", "min", "max"]));
    let [all, one, peer] = cases.map(|(name, _, times)| {
        printer.data(&row(name, &times, seconds));
        times.median().as_secs_f64()
    });
    let is_met = all / peer <= TARGET_RATIO;
    printer.data(&format!(
        "ratio to etcdctl: {:.2} (target {TARGET_RATIO}: {}); starting from one node: {:.2}",
        all / peer,
        met(is_met),
        one / peer
    ));
    // A machine that drops packets is the slowest case, because nothing reports that it is gone.
    lab.node(2)
        .in_network(["iptables", "-w", "-I", "INPUT", "-j", "DROP"])
        .ok()?;
    let check = || {
        let start = Instant::now();
        match health("ubuntu@{address}").output() {
            Ok(output) if output.status.code() == Some(4) => Ok(start.elapsed()),
            _ => Err(ShownError::failed("the dead machine was not reported")),
        }
    };
    printer.data(&line(["as the machine dies", &seconds(check()?)]));
    // Until the API server has closed its connections to that member, some of its requests hang.
    until("the API server to answer promptly", 2 * PATIENCE, || {
        let list = ["get", "nodes,pods", "--request-timeout=1s"];
        let answers = (0..10).try_for_each(|_| lab.kubectl()?.args(list).ok().map(drop));
        answers.map_err(|error| error.to_string())
    })?;
    let mut dead = Times::default();
    for _ in 0..DEAD_RUNS {
        dead.add(Some(check()?));
    }
    printer.data(&row("one machine is dead", &dead, seconds));
    let limit = all + DEAD_EXTRA_SECONDS;
    let is_prompt = dead.median().as_secs_f64() <= limit;
    printer.data(&format!("target {limit:.2} s: {}", met(is_prompt)));
    Ok(programs.exit_code(is_met && is_prompt))
}
