// SPDX-License-Identifier: Apache-2.0

//! `rehearse`: on the engine of a node, in that node's network, where 127.0.0.1 is the engine's.

use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use lab::{Leash, PATIENCE};
use serde_json::Value;

use crate::stand::{Output, Stand, collect};

/// The engine that rehearsals are held on.
const ON: usize = 0;

fn command(stand: &Stand, words: &[&str]) -> Command {
    let node = stand.lab.node(ON);
    let plugin = stand.command(&[]);
    let namespace = stand.lab.network().namespace(ON);
    let mut command = Command::new("nsenter");
    command
        .arg(format!("--net=/run/netns/{namespace}"))
        .arg("--")
        .arg(plugin.get_program())
        .arg("rehearse")
        .args(["--on", &node.docker_host()])
        .args(words)
        .stdin(Stdio::null());
    for (name, value) in plugin.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command
}

fn rehearse(stand: &Stand, words: &[&str]) -> Output {
    Output::of(&mut command(stand, words))
}

/// Everything on the engine: containers, networks, volumes.
fn belongings(stand: &Stand) -> Vec<String> {
    let node = stand.lab.node(ON);
    let mut all = Vec::new();
    for words in [
        ["ps", "--all", "--no-trunc", "--format={{.ID}} {{.Names}}"].as_slice(),
        ["network", "ls", "--format={{.ID}} {{.Name}}"].as_slice(),
        ["volume", "ls", "--format={{.Name}}"].as_slice(),
    ] {
        let said = node.docker(words).ok().unwrap();
        all.extend(said.lines().map(str::to_owned));
    }
    all.sort();
    all
}

/// Starts one and waits until the engine has `mark` among its containers' names.
fn begun(stand: &Stand, words: &[&str], mark: &str) -> (Leash, thread::JoinHandle<String>) {
    let mut child = command(stand, words)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let said = collect(&mut child);
    let mut child = Leash::from(child);
    let deadline = Instant::now() + 2 * PATIENCE;
    while !belongings(stand).iter().any(|name| name.contains(mark)) {
        if child.try_wait().unwrap().is_some() {
            panic!("it ended before {mark}: {}", said.join().unwrap());
        }
        assert!(Instant::now() < deadline, "no {mark}");
        thread::sleep(Duration::from_millis(50));
    }
    (child, said)
}

fn interrupt(child: &Child) {
    let id = child.id().to_string();
    let sent = Command::new("kill").args(["-INT", &id]).status().unwrap();
    assert!(sent.success());
}

#[test]
fn with_no_cluster_at_all_it_shows_the_whole_replacement_and_leaves_nothing() {
    let mut stand = Stand::new();
    let before = belongings(&stand);
    let image = stand.lab.image().to_owned();
    let output = rehearse(&stand, &["--image", &image]);
    assert_eq!(output.code, Some(0), "{output:?}");
    for words in ["rehearsed", "set aside", "re-create", "verify"] {
        assert!(output.stdout.contains(words), "{words}: {output:?}");
    }
    assert!(output.stdout.contains("multiple references"), "{output:?}");
    assert_eq!(before, belongings(&stand));

    // It is no replacement of the user's.
    let history = stand.plain(&["history"]);
    assert!(history.stderr.contains("no run"), "{history:?}");
    let folders = stand.state.path().join("state/kubectl-etcd/rehearsals");
    assert_eq!(std::fs::read_dir(folders).unwrap().count(), 0);
    stand.lab.only_looked();
}

#[test]
fn it_is_like_the_real_cluster_with_its_data_and_can_be_kept() {
    let stand = Stand::new();
    let before = belongings(&stand);
    let list = stand.lab.etcdctl(&["member", "list"]).unwrap().stdout;
    stand.lab.put("of-the-real-one", "yes").unwrap();
    let snapshot = stand.state.path().join("snapshot.db");
    let snapshot = snapshot.to_str().unwrap();
    stand
        .lab
        .etcdctl_on([stand.lab.node(1)])
        .args(["snapshot", "save", snapshot])
        .ok()
        .unwrap();

    let name = stand.name(2);
    let access = stand.sockets();
    let mut words = vec![
        name.as_str(),
        "--snapshot",
        snapshot,
        "--keep",
        "-o",
        "json",
    ];
    words.extend(access.iter().map(String::as_str));
    let output = rehearse(&stand, &words);
    assert_eq!(output.code, Some(0), "{output:?}");
    let report: Value = serde_json::from_str(&output.stdout).unwrap();
    let members = stand.lab.members();
    assert_eq!(report["schema"], "kubectl-etcd/rehearsal/v1");
    assert_eq!(report["members"], members.len());
    assert_eq!(report["etcd_version"], stand.lab.etcd_version());
    assert_eq!(report["image"], stand.lab.image());
    assert_eq!(report["stands_for"], members[2].member_name());
    assert_eq!(report["snapshot"], snapshot);
    assert_eq!(report["kept"], true);
    assert_ne!(report["old_id"], report["new_id"]);
    let steps = report["steps"].as_array().unwrap();
    assert!(
        steps.iter().any(|step| step["step"] == "verify"),
        "{report}"
    );

    // The new member has the flags and the data of the real ones.
    let member = report["member"].as_str().unwrap();
    let inspect = stand.inspect(ON, member);
    let flags = inspect["Config"]["Cmd"].to_string();
    assert!(flags.contains("--election-timeout=5000"), "{flags}");
    let read = stand
        .lab
        .node(ON)
        .docker(["exec", "--env", "ETCDCTL_API=3", member]);
    let read = read.args(["etcdctl", "get", "of-the-real-one", "--print-value-only"]);
    assert_eq!(read.ok().unwrap().trim(), "yes");
    assert_eq!(list, stand.lab.etcdctl(&["member", "list"]).unwrap().stdout);

    // What was kept stays until it is named.
    let id = report["id"].as_str().unwrap();
    assert!(
        output.stderr.contains(&format!("--remove {id}")),
        "{output:?}"
    );
    let missing = rehearse(&stand, &["--image", "nowhere:1"]);
    assert!(
        missing.stderr.contains(&format!("{id} was kept")),
        "{missing:?}"
    );
    assert_ne!(before, belongings(&stand));
    let removed = rehearse(&stand, &["--remove", id]);
    assert_eq!(removed.code, Some(0), "{removed:?}");
    assert_eq!(before, belongings(&stand));
    let again = rehearse(&stand, &["--remove", id]);
    assert_eq!(again.code, Some(2), "{again:?}");
}

#[test]
fn ctrl_c_in_the_middle_leaves_nothing() {
    let mut stand = Stand::new();
    let before = belongings(&stand);
    let image = stand.lab.image().to_owned();
    // While the cluster comes up; and in the middle of the replacement.
    for mark in ["rehearsal-", "-kubectl-etcd-lock"] {
        let (mut child, said) = begun(&stand, &["--image", &image], mark);
        interrupt(&child);
        let code = child.wait().unwrap().code();
        let said = said.join().unwrap();
        assert_eq!(code, Some(5), "{said}");
        assert!(said.contains("removing the rehearsal's cluster"), "{said}");
        assert_eq!(before, belongings(&stand), "{said}");
    }
    stand.lab.only_looked();
}

#[test]
fn what_a_killed_rehearsal_left_is_removed_by_the_next_and_a_running_one_is_not() {
    let mut stand = Stand::new();
    let before = belongings(&stand);
    let image = stand.lab.image().to_owned();
    let (mut child, said) = begun(&stand, &["--image", &image], "rehearsal-");
    // Another one now leaves it alone.
    let other = rehearse(&stand, &["--image", "nowhere:1"]);
    assert_eq!(other.code, Some(3), "{other:?}");
    assert!(!other.stderr.contains("was killed"), "{other:?}");
    assert_ne!(before, belongings(&stand));
    child.kill().unwrap();
    child.wait().unwrap();
    said.join().unwrap();
    let next = rehearse(&stand, &["--image", "nowhere:1"]);
    assert!(next.stderr.contains("was killed"), "{next:?}");
    assert_eq!(before, belongings(&stand), "{next:?}");
    stand.lab.only_looked();
}

#[test]
fn a_missing_image_is_one_refusal_that_names_it_and_the_command() {
    let mut stand = Stand::new();
    let before = belongings(&stand);
    let output = rehearse(&stand, &["--image", "registry.invalid/etcd:v9"]);
    assert_eq!(output.code, Some(3), "{output:?}");
    assert!(
        output
            .stderr
            .contains("docker pull registry.invalid/etcd:v9"),
        "{output:?}"
    );
    assert_eq!(output.stderr.matches("error:").count(), 1, "{output:?}");
    assert_eq!(before, belongings(&stand));

    let remote = Stand::command(&stand, &["rehearse", "--on", "ssh://root@far.invalid"])
        .output()
        .unwrap();
    assert_eq!(remote.status.code(), Some(3), "{remote:?}");
    stand.lab.only_looked();
}
