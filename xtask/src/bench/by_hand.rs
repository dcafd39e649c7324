// SPDX-License-Identifier: Apache-2.0

//! What a person types to repair a cluster on Docker nodes, one command after the other and without
//! any check. `bench replace` and `bench recover` measure it beside the plugin.

use std::time::{Duration, Instant};

use lab::{Lab, Node, Run, initial_cluster, items_if_any};
use serde_json::Value;

use super::harness::labs::LARGE_PATIENCE;
use super::harness::{Cost, Outcome};

/// The time between two tries of a command. It is a part of the figures, so it is fixed.
const PAUSE: Duration = Duration::from_millis(500);

/// Saves a snapshot, stops and removes the member, sets its data aside, joins it again, and checks
/// the cluster.
pub fn replace(lab: &Lab, node: &Node) -> Outcome {
    let all = Vec::from_iter(lab.members());
    let others = Vec::from_iter(lab.members().iter().filter(|it| it.index != node.index));
    let id = member_id(lab, others[0], node)?;
    let snapshot = lab.folder().join("by-hand.db").display().to_string();
    etcdctl(lab, &others[..1], &["snapshot", "save", &snapshot])?;

    let run = run_again(node, lab.members())?;
    node.docker(["update", "--restart=no", "etcd"]).ok()?;
    node.docker(["stop", "etcd"]).ok()?;
    etcdctl(lab, &others, &["member", "remove", &id])?;
    rename(node, "member", "member.by-hand")?;
    join(lab, &others, node, run)?;
    retry(|| etcdctl(lab, &all, &["endpoint", "health"]))?;
    etcdctl(lab, &all, &["endpoint", "hashkv"])
}

/// Restores the first member's database while all are stopped, then joins the others. Returns the
/// costs until writes work and until the end.
pub fn recover(lab: &Lab) -> Outcome<[Cost; 2]> {
    let (first, began) = (lab.node(0), Instant::now());
    for node in lab.members() {
        rename(node, "member", "old")?;
    }
    Run::new(
        lab.binaries()
            .etcdutl
            .as_ref()
            .ok_or("there is no etcdutl")?,
    )
    .dir(first.data_dir())
    .args(["snapshot", "restore", "old/snap/db", "--skip-hash-check"])
    .args(["--bump-revision=1000000000", "--mark-compacted"])
    .args(["--data-dir=new", "--initial-cluster-token=new"])
    .args(["--name", &first.member_name()])
    .args(["--initial-cluster", &initial_cluster(&lab.members()[..1])])
    .args(["--initial-advertise-peer-urls", &first.peer_url()])
    .within(LARGE_PATIENCE)
    .ok()?;
    rename(first, "new/member", "member")?;
    first.start_etcd()?;
    retry(|| etcdctl(lab, &[first], &["put", "recovered", "yes"]))?;
    let writable = Cost::since(began);

    for node in &lab.members()[1..] {
        let run = run_again(node, &lab.members()[..=node.index])?;
        join(lab, &[first], node, run)?;
        retry(|| etcdctl(lab, &[node], &["endpoint", "health"]))?;
    }
    Ok([writable, Cost::since(began)])
}

/// Adds the node as a learner, starts it with `run`, and promotes it.
fn join(lab: &Lab, voters: &[&Node], node: &Node, run: Run) -> Outcome {
    let (name, peer) = (node.member_name(), node.peer_url());
    let add = ["member", "add", &name, "--learner", "--peer-urls", &peer];
    retry(|| etcdctl(lab, voters, &add))?;
    node.docker(["rename", "etcd", "etcd-before-by-hand"])
        .ok()?;
    run.ok()?;
    let id = retry(|| member_id(lab, voters[0], node))?;
    retry(|| etcdctl(lab, voters, &["member", "promote", &id]))
}

/// The `docker run` for a copy of the node's container that joins `members`.
fn run_again(node: &Node, members: &[Node]) -> Outcome<Run> {
    let list: Value = node.docker(["inspect", "etcd"]).ok()?.parse()?;
    let (config, host) = (&list[0]["Config"], &list[0]["HostConfig"]);
    let texts = |value| items_if_any(value).filter_map(Value::as_str);
    let command = texts(&config["Cmd"]).map(|word| match word.split_once('=') {
        Some((flag @ "--initial-cluster-state", _)) => format!("{flag}=existing"),
        Some((flag @ "--initial-cluster", _)) => format!("{flag}={}", initial_cluster(members)),
        _ => word.to_owned(),
    });
    Ok(node
        .docker(["run", "--detach", "--name=etcd", "--restart=always"])
        .args([
            "--network=host",
            "--label=io.rancher.rke.container.name=etcd",
        ])
        .args(texts(&host["Binds"]).map(|bind| format!("--volume={bind}")))
        .args(texts(&config["Env"]).map(|pair| format!("--env={pair}")))
        .args(config["Image"].as_str())
        .args(command))
}

fn rename(node: &Node, from: &str, to: &str) -> lab::Result<()> {
    let from = node.data_dir().join(from);
    std::fs::rename(&from, node.data_dir().join(to)).map_err(lab::LabError::file("rename", from))
}

/// A new member has a name only once it has started.
fn member_id(lab: &Lab, asked: &Node, node: &Node) -> Outcome<String> {
    let (members, name) = (lab.member_list(asked.index)?, node.member_name());
    let member = members.iter().find(|member| member.name == name);
    Ok(member.ok_or(format!("there is no member {name}"))?.hex())
}

fn etcdctl(lab: &Lab, nodes: &[&Node], words: &[&str]) -> Outcome {
    let etcdctl = lab.etcdctl_on(nodes.iter().copied()).args(words);
    etcdctl.within(LARGE_PATIENCE).ok()?;
    Ok(())
}

fn retry<T>(attempt: impl Fn() -> Outcome<T>) -> Outcome<T> {
    let began = Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < LARGE_PATIENCE => std::thread::sleep(PAUSE),
            answer => return answer,
        }
    }
}
