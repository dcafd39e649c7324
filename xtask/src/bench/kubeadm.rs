// SPDX-License-Identifier: Apache-2.0

use std::process::ExitCode;
use std::time::{Duration, Instant};

use base::error::ShownError;
use cli::output::Printer;
use lab::fault::Fault;
use lab::{Lab, LabSpec, PATIENCE, Run, until};

use super::health::{Programs, compare};
use super::outage::{NO_QUORUM, WORKING, is_within, measure, wait_for_calm, wait_for_no_leader};
use super::recover::recover;
use super::times::{Times, line, row, seconds};

const MAX_UNTIL_WRITABLE: Duration = Duration::from_secs(10);
const MAX_RECOVERY: Duration = Duration::from_secs(27);

/// Arguments of `bench kubeadm`.
#[derive(Debug, clap::Args)]
pub struct BenchKubeadm {
    /// How many times to measure the health check
    #[arg(long, default_value_t = 10, value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Skip the replacement and its script, which take several minutes
    #[arg(long)]
    no_replacement: bool,
}

/// The manual procedure, run as root on the failed node. Arguments: etcdctl, the URL of a healthy
/// member, and the name and peer URL of the failed one.
const MANUAL_STEPS: &str = r#"
set -eu
etcdctl=$1 name=$3 peer=$4
cd /etc/kubernetes
export ETCDCTL_ENDPOINTS=$2 ETCDCTL_CACERT=pki/etcd/ca.crt
export ETCDCTL_CERT=pki/etcd/healthcheck-client.crt ETCDCTL_KEY=pki/etcd/healthcheck-client.key
"$etcdctl" snapshot save /var/lib/snapshot.db
mv manifests/etcd.yaml .
while pgrep -x etcd; do sleep 0.2; done
"$etcdctl" member remove "$("$etcdctl" member list | grep ", $name, " | cut -d, -f1)"
mv /var/lib/etcd/member /var/lib/etcd/member.old
until added=$("$etcdctl" member add "$name" --peer-urls="$peer"); do sleep 0.5; done
members=$(echo "$added" | grep '^ETCD_INITIAL_CLUSTER=' | cut -d'"' -f2)
sed -i "s|--initial-cluster=.*|--initial-cluster=$members|" etcd.yaml
mv etcd.yaml manifests
"#;

impl BenchKubeadm {
    /// Measures a health check from a kubeconfig, and a replacement and a recovery over ssh.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        let programs = Programs::built();
        programs.announce(printer);
        let lab = Lab::up(LabSpec::kubeadm(format!("bench-{}", std::process::id())))?;
        let measured = self
            .health(&lab, &programs, printer)
            .and_then(|fast| {
                Ok((self.no_replacement || replacement(&lab, &programs, printer)?) && fast)
            })
            .map_err(ShownError::from)
            .and_then(|fast| Ok(outage(&lab, &programs, printer)? && fast));
        lab.down()?;
        Ok(programs.exit_code(measured?))
    }

    fn health(&self, lab: &Lab, programs: &Programs, printer: Printer) -> lab::Result<bool> {
        let files = [
            ("cacert", "ca.crt"),
            ("cert", "server.crt"),
            ("key", "server.key"),
        ];
        let flags = files.map(|(flag, file)| format!("--{flag}=/etc/kubernetes/pki/etcd/{file}"));
        let binary = programs.folder.join("kubectl-etcd_health");
        let mut check = lab::user_command(binary, &lab.folder().join("bench-home"));
        wait_for_calm(
            check.arg("-ojson").env("KUBECONFIG", lab.kubeconfig()),
            printer,
        );
        let (mut ours, mut peer) = (Times::default(), Times::default());
        for _ in 0..self.runs {
            ours.add(Some(time(
                plugin(lab, programs, "health").arg("--fail-on=degraded"),
            )?));
            let exec = lab
                .kubectl()?
                .args(["-n", "kube-system", "exec", "etcd-n1", "--"]);
            peer.add(Some(time(
                exec.args(["etcdctl", "endpoint", "status"]).args(&flags),
            )?));
        }
        printer.data(&line(["seconds", "median", "min", "max"]));
        printer.data(&row("health from a kubeconfig", &ours, seconds));
        printer.data(&row("kubectl exec etcdctl", &peer, seconds));
        Ok(compare(ours.median(), peer.median(), 2.5, printer))
    }
}

fn replacement(lab: &Lab, programs: &Programs, printer: Printer) -> lab::Result<bool> {
    let ours = repair(
        lab,
        plugin(lab, programs, "replace").args(["node", "n2", "--ssh", "ubuntu@{address}", "--yes"]),
    )?;
    printer.data(&line(["replacement over ssh", &seconds(ours)]));
    lab.heal()?;
    let etcdctl = lab.binaries().etcdctl.display().to_string();
    let script = Run::new(lab.ssh().wrapper_folder.join("ssh"))
        .args([
            "ubuntu@n2",
            "sudo",
            "sh",
            "-s",
            &base::shell::quote(&etcdctl),
        ])
        .args([&lab.node(0).client_url(), "n2", &lab.node(1).peer_url()])
        .input(MANUAL_STEPS);
    let manual = repair(lab, script)?;
    printer.data(&line(["the same steps as a script", &seconds(manual)]));
    Ok(compare(ours, manual, 1.0, printer))
}

/// Corrupts two of the three databases, checks the cluster, and recovers it.
fn outage(lab: &Lab, programs: &Programs, printer: Printer) -> Result<bool, ShownError> {
    let over_ssh = |name: &str, host: &str| {
        let binary = programs.folder.join(format!("kubectl-etcd_{name}"));
        let mut command = lab::user_command(binary, &lab.folder().join("bench-home"));
        command
            .env("PATH", search_path(lab))
            .env("KUBECONFIG", lab.kubeconfig());
        command.args(if name == "health" {
            &["-ojson"][..]
        } else {
            &["recover", "--yes"]
        });
        command.arg(format!("--ssh=ubuntu@{host}"));
        command
    };
    let first = lab.node(0).address.to_string();
    let mut checks = Vec::new();
    for (name, host) in [("one named", first.as_str()), ("{address}", "{address}")] {
        let mut check = over_ssh("health", host);
        let healthy = measure(
            &format!("ssh, {name}, healthy"),
            &mut check,
            WORKING,
            printer,
        )?;
        checks.push((name, check, healthy));
    }
    let fault = Fault::named("multiref")?;
    for node in [1, 2] {
        fault.apply(lab, lab.node(node))?;
    }
    wait_for_no_leader(|| lab.etcdctl_on([lab.node(0)]))?;
    let mut is_met = true;
    for (name, mut check, healthy) in checks {
        let broken = measure(
            &format!("ssh, {name}, two crashing"),
            &mut check,
            NO_QUORUM,
            printer,
        )?;
        is_met &= is_within(broken, 2 * healthy, printer);
    }
    let (times, _) = recover(over_ssh("replace", &first), printer)?;
    printer.data(&format!("recovery over ssh: {times}"));
    is_met &= is_within(times.writable, MAX_UNTIL_WRITABLE, printer);
    Ok(is_within(times.total, MAX_RECOVERY, printer) && is_met)
}

/// Breaks n2 and waits until it is NotReady. Returns the time from the start of `command` until
/// the node is Ready and all members are healthy.
fn repair(lab: &Lab, command: Run) -> lab::Result<Duration> {
    let wait_for = |status: &str| {
        until(&format!("Ready={status} on n2"), 3 * PATIENCE, || {
            let condition = format!("--for=condition=Ready={status}");
            let waited = lab
                .kubectl()
                .and_then(|kubectl| kubectl.args(["wait", "node/n2", &condition]).ok());
            waited.map_err(|error| error.to_string())
        })
    };
    lab.break_(Fault::named("multiref")?, 1)?;
    wait_for("Unknown")?;
    let start = Instant::now();
    command.ok()?;
    wait_for("True")?;
    lab.wait_healthy(PATIENCE)?;
    Ok(start.elapsed())
}

fn plugin(lab: &Lab, programs: &Programs, name: &str) -> Run {
    Run::new(programs.folder.join(format!("kubectl-etcd_{name}")))
        .without_env("")
        .env("PATH", search_path(lab))
        .env("HOME", lab.folder().join("bench-home"))
        .env("KUBECONFIG", lab.kubeconfig())
}

fn search_path(lab: &Lab) -> String {
    format!("{}:/usr/bin:/bin", lab.ssh().wrapper_folder.display())
}

fn time(command: Run) -> lab::Result<Duration> {
    let start = Instant::now();
    command.ok().map(|_| start.elapsed())
}
