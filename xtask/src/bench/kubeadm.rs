// SPDX-License-Identifier: Apache-2.0

//! A health check from a kubeconfig, and a replacement and a recovery over ssh, on kubeadm nodes.

use lab::fault::Fault;
use lab::{Lab, LabSpec, PATIENCE, Run, until};

use super::harness::{Cost, Harness, Measure as _, Outcome, labs, time};
use super::outage::{check, healthy, wait_for_calm};
use super::recover::recover;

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

pub fn run(bench: &mut Harness) -> Outcome {
    let lab = labs::start(bench, LabSpec::kubeadm("bench"))?;
    health(bench, &lab)?;
    replacement(bench, &lab)?;
    outage(bench, &lab)
}

fn health(bench: &Harness, lab: &Lab) -> Outcome {
    let pki = "/etc/kubernetes/pki/etcd";
    let exec = format!(
        "-n kube-system exec etcd-n1 -- etcdctl endpoint status \
         --cacert={pki}/ca.crt --cert={pki}/server.crt --key={pki}/server.key"
    );
    wait_for_calm(bench, &mut bench.health("-ojson"))?;
    let names = ["health from a kubeconfig", "kubectl exec etcdctl"];
    let [ours, peer] = bench.medians(10, names, || {
        let ours = bench.health("--fail-on=degraded").timed()?;
        Ok([ours, time(|| Ok(lab.kubectl_with(exec.split(' ')).ok()?))?])
    })?;
    bench.ratio(&ours, &peer, 2.5);
    Ok(())
}

fn replacement(bench: &Harness, lab: &Lab) -> Outcome {
    let mut plugin = bench.replace("node n2 --ssh ubuntu@{address} --yes");
    let ours = repair(lab, || plugin.timed())?;
    bench.figure("replacement over ssh, s", ours.seconds);
    lab.heal()?;
    let etcdctl = lab.binaries().etcdctl.display().to_string();
    let script = Run::new(lab.ssh().wrapper_folder.join("ssh"))
        .args(["ubuntu@n2", "sudo sh -s", &base::shell::quote(&etcdctl)])
        .args([&lab.node(0).client_url(), "n2", &lab.node(1).peer_url()])
        .input(MANUAL_STEPS);
    let manual = repair(lab, || Ok(script.ok()?))?;
    bench.figure("the same steps as a script, s", manual.seconds);
    bench.ratio(&ours, &manual, 1.0);
    Ok(())
}

/// Breaks n2 and waits until it is NotReady. Returns the time from the start of `work` until
/// the node is Ready and all members are healthy.
fn repair<T>(lab: &Lab, work: impl FnOnce() -> Outcome<T>) -> Outcome<Cost> {
    let wait_for = |status: &str| {
        let condition = format!("--for=condition=Ready={status}");
        until(&format!("Ready={status} on n2"), 3 * PATIENCE, || {
            lab.kubectl_with(["wait", "node/n2", &condition]).attempt()
        })
    };
    lab.break_(Fault::named("multiref")?, 1)?;
    wait_for("Unknown")?;
    time(|| {
        work()?;
        wait_for("True")?;
        Ok(lab.wait_healthy(PATIENCE)?)
    })
}

/// Corrupts two of the three databases, checks the cluster, and recovers it.
fn outage(bench: &Harness, lab: &Lab) -> Outcome {
    let first = lab.node(0).address.to_string();
    let mut checks = Vec::new();
    for (name, host) in [("ssh, one named", &*first), ("ssh, {address}", "{address}")] {
        let mut command = bench.health(&format!("-ojson --ssh=ubuntu@{host}"));
        checks.push((name, healthy(bench, name, &mut command)?, command));
    }
    for node in [1, 2] {
        Fault::named("multiref")?.apply(lab, lab.node(node))?;
    }
    labs::wait_for_no_leader(|| lab.etcdctl_at(0))?;
    for (name, healthy, mut command) in checks {
        let name = format!("{name}, two crashing");
        let broken = check(bench, &name, &mut command, &["quorum-lost"])?;
        bench.ratio(&broken, &healthy, 2.0);
    }
    let [writable, done] = recover(bench, &format!("--ssh=ubuntu@{first}"))?;
    bench.target(
        "recovery over ssh until writes work, s",
        writable.seconds,
        10.0,
    );
    bench.target("the whole recovery, s", done.seconds, 27.0);
    Ok(())
}
