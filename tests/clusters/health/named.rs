// SPDX-License-Identifier: Apache-2.0

//! Every endpoint and node that the user names is accounted for in the report.

use lab::fault::Fault;
use lab::loopback::SilentPort;
use lab::{Output, eventually};

use crate::health::support::{Run, findings, lab, lab_to_look_at};

const DEGRADED: i32 = 4;
const REFUSED: i32 = 3;

/// The names of the subjects of the findings about an address that is not listed.
fn not_listed(answer: &Output) -> Vec<String> {
    let findings = findings(&answer.json()).into_iter();
    let findings = findings.filter(|(id, ..)| id == "address-not-listed");
    findings.map(|(_, _, name)| name).collect()
}

/// The first member was wiped and runs alone. The second has the data and was restarted, so it waits
/// for a quorum. The third is stopped.
#[test]
fn a_wiped_member_that_runs_alone_does_not_hide_the_others() {
    let lab = lab();
    let [wiped, restarted, stopped] = [0, 1, 2].map(|index| lab.node(index));
    let fault = Fault::named("foreign-single-member").unwrap();
    fault.apply(&lab, wiped).unwrap();
    stopped.stop_etcd().unwrap();
    restarted.stop_etcd().unwrap();
    restarted.start_etcd().unwrap();
    eventually("the wiped member's first read", || {
        let read = lab.etcdctl_on([wiped]).args(["get", "health"]).ok();
        read.map_err(|error| error.to_string())
    });
    let run = || Run::new().env("ETCDCTL_COMMAND_TIMEOUT", "5s");
    let json = ["-o", "json"];

    let mut endpoints = lab.endpoint_flags();
    endpoints[1] = format!("{},{}", wiped.client_url(), restarted.client_url());
    let text = run().args(&endpoints).run();
    text.assert_exit(DEGRADED, &[]);
    for phrase in [
        &restarted.client_url(),
        "[address-not-listed]",
        "Keep its data",
    ] {
        assert!(text.stdout.contains(phrase), "{phrase}: {text:?}");
    }
    assert!(!text.stdout.contains("etcd-replace"), "{text:?}");
    let exported = run().env("ETCDCTL_ENDPOINTS", &endpoints[1]);
    let answer = exported.args(&endpoints[2..]).args(json).run();
    assert_eq!(not_listed(&answer), [format!("{}:2379", restarted.address)]);

    // A replacement would join the second member to the empty cluster.
    let replace =
        Run::with(lab::program!("kubectl-etcd_replace")).env("ETCDCTL_COMMAND_TIMEOUT", "5s");
    let replace = replace.args(["node", &restarted.member_name(), "--yes"]);
    let answer = replace.args(lab.docker_flags()).run();
    answer.assert_exit(REFUSED, &["more-data-than-here"]);
    assert!(restarted.data_dir().join("member/snap/db").exists());
    assert_eq!(lab.member_list(0).unwrap().len(), 1);

    let unplug = ["link", "set", &lab.network().cable(stopped.index), "down"];
    lab::Run::new("ip").args(unplug).succeed();
    let nodes = [wiped, stopped].map(|node| format!("--ssh=root@{}", node.address));
    let over_ssh = run().path_first(&lab.ssh().wrapper_folder);
    let answer = over_ssh.args(nodes).args(json).run();
    answer.assert_exit(DEGRADED, &[]);
    assert_eq!(
        not_listed(&answer),
        [format!("ssh://root@{}", stopped.address)]
    );
}

#[test]
fn an_address_beside_a_healthy_cluster_is_reported_unless_it_answers_as_a_member() {
    let lab = lab_to_look_at();
    let silent = SilentPort::open().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let engine = format!("unix://{}/docker.sock", directory.path().display());
    let mut flags = lab.endpoint_flags();
    flags[1] += &format!(",{}", silent.url);
    let run = Run::new().args(flags).args(lab.docker_flags());
    let answer = run.args(["--docker-host", &engine, "-o", "json"]).run();
    assert_ne!(answer.code, Some(0), "{answer:?}");
    let port = silent.url.trim_start_matches("https://");
    assert_eq!(not_listed(&answer), [port, &engine]);

    // Over ssh, the loopback address leads to the member on the node.
    let run = Run::new().path_first(&lab.ssh().wrapper_folder);
    let ssh = format!("--ssh=root@{}", lab.node(0).address);
    let flags = [&ssh, "--endpoints=https://127.0.0.1:2379", "-ojson"];
    let answer = run.args(flags).run();
    assert_eq!(answer.json()["quorum"]["healthy_voters"], 3, "{answer:?}");
    assert_eq!(answer.json()["members"].as_array().unwrap().len(), 3);
    assert_eq!(not_listed(&answer), [""; 0]);
}
