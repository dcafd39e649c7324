// SPDX-License-Identifier: Apache-2.0

//! What a person types to replace a member on a Docker node, one command after the other, without
//! any check: `bench replace` measures it beside the plugin.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use base::error::ShownError;
use lab::{Lab, Node, initial_cluster};
use serde_json::Value;

use super::recover::RecoveryTimes;
use super::replace::TARGET;

/// Between two tries of what has to be waited for.
const PAUSE: Duration = Duration::from_millis(500);
const PATIENCE: Duration = Duration::from_secs(300);

/// Snapshot, stop, remove, set aside, add as a learner, make the container again, promote, see that
/// all is well.
pub fn replace(lab: &Lab) -> Result<(), ShownError> {
    let node = lab.node(TARGET);
    let survivors: Vec<&Node> = lab
        .members()
        .iter()
        .filter(|other| other.index != TARGET)
        .collect();
    let (Some(first), name) = (survivors.first(), node.member_name()) else {
        return Err(ShownError::failed("there is no other member"));
    };
    let id = member_id(lab, first, &name)?;
    let snapshot = lab.folder().join("bench-by-hand.db");
    let snapshot = snapshot.display().to_string();
    etcdctl(lab, &survivors[..1], &["snapshot", "save", &snapshot])?;

    let text = node.docker(["inspect", "etcd"]).ok()?;
    node.docker(["update", "--restart=no", "etcd"]).ok()?;
    node.docker(["stop", "etcd"]).ok()?;
    etcdctl(lab, &survivors, &["member", "remove", &id])?;
    rename(node, "member", "member.by-hand")?;
    join(lab, &survivors, node, run_again(&text, lab.members())?)?;
    let all: Vec<&Node> = lab.members().iter().collect();
    until(|| etcdctl(lab, &all, &["endpoint", "health"]))?;
    etcdctl(lab, &all, &["endpoint", "hashkv"])?;
    Ok(())
}

/// Adds the node as a learner, starts it with the docker arguments `run`, and promotes it.
fn join(lab: &Lab, voters: &[&Node], node: &Node, run: Vec<String>) -> Result<(), ShownError> {
    let (name, peer) = (node.member_name(), node.peer_url());
    let add = ["member", "add", &name, "--learner", "--peer-urls", &peer];
    until(|| etcdctl(lab, voters, &add))?;
    node.docker(["rename", "etcd", "etcd-before-by-hand"])
        .ok()?;
    node.docker(run).ok()?;
    let id = until(|| member_id(lab, voters[0], &name))?;
    until(|| etcdctl(lab, voters, &["member", "promote", &id])).map(drop)
}

fn rename(node: &Node, from: &str, to: &str) -> Result<(), ShownError> {
    std::fs::rename(node.data_dir().join(from), node.data_dir().join(to))
        .map_err(|error| ShownError::failed("cannot rename the data").caused_by(error))
}

/// Returns to the outage that [`restore`] has ended.
pub(super) fn undo_restore(lab: &Lab) -> Result<(), ShownError> {
    lab.node(0).stop_etcd()?;
    // The plugin would refuse to recover while it finds the restored history beside the old one.
    std::fs::remove_dir_all(lab.node(0).data_dir().join("member"))
        .map_err(|error| ShownError::failed("cannot remove the restored data").caused_by(error))?;
    lab.members()
        .iter()
        .try_for_each(|node| rename(node, "old", "member"))
}

/// Restores the first member's database while all are stopped. Returns the time until writes work.
pub(super) fn restore(lab: &Lab) -> Result<Duration, ShownError> {
    let (first, began) = (lab.node(0), Instant::now());
    for node in lab.members() {
        rename(node, "member", "old")?;
    }
    let mut restore = Command::new(
        lab.binaries()
            .etcdutl
            .as_ref()
            .unwrap_or(&lab.binaries().etcdctl),
    );
    restore
        .current_dir(first.data_dir())
        .args([
            "snapshot",
            "restore",
            "old/snap/db",
            "--skip-hash-check",
            "--data-dir=new",
        ])
        .args([
            "--bump-revision=1000000000",
            "--mark-compacted",
            "--initial-cluster-token=new",
        ])
        .args([
            "--name",
            &first.member_name(),
            "--initial-cluster",
            &initial_cluster(&lab.members()[..1]),
        ])
        .args(["--initial-advertise-peer-urls", &first.peer_url()]);
    done(&mut restore)?;
    rename(first, "new/member", "member")?;
    first.start_etcd()?;
    until(|| etcdctl(lab, &[first], &["put", "recovered", "yes"]))?;
    Ok(began.elapsed())
}

/// Restores the first member's database, then joins the others as learners.
pub(super) fn recover(lab: &Lab) -> Result<RecoveryTimes, ShownError> {
    let (first, began) = (lab.node(0), Instant::now());
    let writable = restore(lab)?;
    for node in &lab.members()[1..] {
        let inspect = node.docker(["inspect", "etcd"]).ok()?;
        let run = run_again(&inspect, &lab.members()[..=node.index])?;
        join(lab, &[first], node, run)?;
        until(|| etcdctl(lab, &[node], &["endpoint", "health"]))?;
    }
    let total = began.elapsed();
    Ok(RecoveryTimes { writable, total })
}

/// `docker run` with what the inspect has, joining the cluster that is there.
fn run_again(inspect: &str, members: &[Node]) -> Result<Vec<String>, ShownError> {
    let list: Value = serde_json::from_str(inspect)
        .map_err(|error| ShownError::failed("docker inspect").caused_by(error))?;
    let of = &list[0];
    let texts = |value: &Value| -> Vec<String> {
        let list = value.as_array().into_iter().flatten();
        list.filter_map(Value::as_str).map(str::to_owned).collect()
    };
    let mut words: Vec<String> = ["run", "--detach", "--name=etcd", "--restart=always"]
        .map(str::to_owned)
        .to_vec();
    words.push("--network=host".to_owned());
    for bind in texts(&of["HostConfig"]["Binds"]) {
        words.push(format!("--volume={bind}"));
    }
    for pair in texts(&of["Config"]["Env"]) {
        words.push(format!("--env={pair}"));
    }
    words.push("--label=io.rancher.rke.container.name=etcd".to_owned());
    words.extend(of["Config"]["Image"].as_str().map(str::to_owned));
    for word in texts(&of["Config"]["Cmd"]) {
        words.push(match word.split_once('=') {
            Some(("--initial-cluster-state", _)) => "--initial-cluster-state=existing".to_owned(),
            Some(("--initial-cluster", _)) => {
                format!("--initial-cluster={}", initial_cluster(members))
            }
            _ => word,
        });
    }
    Ok(words)
}

/// The id of the member of this name, or of the one that has not started yet.
fn member_id(lab: &Lab, asked: &Node, name: &str) -> Result<String, ShownError> {
    let members = lab.member_list(asked.index)?;
    let member = members.iter().find(|member| member.name == name);
    member
        .map(lab::Member::hex)
        .ok_or_else(|| ShownError::failed(format!("there is no member {name:?}")))
}

fn etcdctl(lab: &Lab, on: &[&Node], words: &[&str]) -> Result<String, ShownError> {
    let etcdctl = lab.etcdctl_on(on.iter().copied()).within(PATIENCE);
    Ok(etcdctl.args(words).ok()?)
}

/// Runs a command to its end; returns what it said.
pub fn done(command: &mut Command) -> Result<String, ShownError> {
    let program = ShownError::failed(format!("{} failed", command.get_program().display()));
    let output = command
        .stdin(Stdio::null())
        .output()
        .map_err(|error| program.caused_by(error))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(ShownError::failed(format!(
        "{} ended with {}",
        command.get_program().display(),
        output.status
    ))
    .caused_by(String::from_utf8_lossy(&output.stderr).trim()))
}

fn until<T>(mut attempt: impl FnMut() -> Result<T, ShownError>) -> Result<T, ShownError> {
    let begun = Instant::now();
    loop {
        match attempt() {
            Err(_) if begun.elapsed() < PATIENCE => std::thread::sleep(PAUSE),
            answer => return answer,
        }
    }
}
