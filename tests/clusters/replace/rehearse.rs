// SPDX-License-Identifier: Apache-2.0

//! `rehearse`: on the engine of a node, in that node's network, where 127.0.0.1 is the engine's.

use std::process::Command;

use lab::{Output, Running};
use serde_json::Value;

use crate::replace::stand::{PLUGIN, Stand};

/// The engine that rehearsals are held on.
const ON: usize = 0;

fn command(stand: &Stand, words: &[&str]) -> Command {
    let node = stand.lab.node(ON);
    let namespace = stand.lab.network().namespace(ON);
    let mut command = stand.user.command("nsenter");
    command
        .arg(format!("--net=/run/netns/{namespace}"))
        .arg("--")
        .arg(PLUGIN)
        .arg("rehearse")
        .args(["--on", &node.docker_host()])
        .args(words);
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
        let said = node.docker(words).succeed();
        all.extend(said.lines().map(str::to_owned));
    }
    all.sort();
    all
}

/// Starts one and waits until the engine has `mark` among its containers' names.
fn begun(stand: &Stand, words: &[&str], mark: &str) -> Running {
    Running::start(&mut command(stand, words)).until(mark, || {
        std::thread::sleep(std::time::Duration::from_millis(50));
        belongings(stand).iter().any(|name| name.contains(mark))
    })
}

#[test]
fn with_no_cluster_at_all_it_shows_the_whole_replacement_and_leaves_nothing() {
    let mut stand = Stand::new();
    let before = belongings(&stand);
    let image = stand.lab.image().to_owned();
    let output = rehearse(&stand, &["--image", &image]);
    output.assert_exit(0, &[]);
    for words in ["rehearsed", "set aside", "re-create", "verify"] {
        assert!(output.stdout.contains(words), "{words}: {output:?}");
    }
    output.assert_stdout("multiple references");
    assert_eq!(before, belongings(&stand));

    // It is no replacement of the user's.
    let history = stand.plain(&["history"]);
    history.assert_stderr("no run");
    let folders = stand.user.file("state/kubectl-etcd/rehearsals");
    assert_eq!(std::fs::read_dir(folders).unwrap().count(), 0);
    stand.lab.only_looked();
}

#[test]
fn it_is_like_the_real_cluster_with_its_data_and_can_be_kept() {
    let stand = Stand::new();
    let before = belongings(&stand);
    let list = stand.lab.etcdctl(&["member", "list"]).unwrap().stdout;
    stand.lab.put("of-the-real-one", "yes").unwrap();
    let snapshot = stand.user.file("snapshot.db");
    let snapshot = snapshot.to_str().unwrap();
    stand.lab.etcdctl_at(1).call(["snapshot", "save", snapshot]);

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
    output.assert_exit(0, &[]);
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
    assert_eq!(read.succeed().trim(), "yes");
    only_its_own_certificates_are_served(&stand, &inspect);
    assert_eq!(list, stand.lab.etcdctl(&["member", "list"]).unwrap().stdout);

    // What was kept stays until it is named.
    let id = report["id"].as_str().unwrap();
    output.assert_stderr(&format!("--remove {id}"));
    let missing = rehearse(&stand, &["--image", "nowhere:1"]);
    missing.assert_stderr(&format!("{id} was kept"));
    assert_ne!(before, belongings(&stand));
    rehearse(&stand, &["--remove", id]).good();
    assert_eq!(before, belongings(&stand));
    rehearse(&stand, &["--remove", id]).assert_exit(2, &[]);
}

/// Another user of the engine's machine can connect to the client and the peer port, and gets no answer.
fn only_its_own_certificates_are_served(stand: &Stand, member: &Value) {
    let settings = &member["NetworkSettings"];
    let network = settings["Networks"].as_object().unwrap().values().next();
    let address = network.unwrap()["IPAddress"].as_str().unwrap();
    let published = settings["Ports"]["2379/tcp"][0]["HostPort"]
        .as_str()
        .unwrap();
    let id = member["Config"]["Labels"]["io.kubectl-etcd.rehearsal"]
        .as_str()
        .unwrap();
    let directory = stand
        .user
        .file(&format!("state/kubectl-etcd/rehearsals/{id}"));
    let answers = |url: String, flags: &[&str]| {
        let mut curl = Command::new("nsenter");
        curl.arg(format!(
            "--net=/run/netns/{}",
            stand.lab.network().namespace(ON)
        ));
        curl.args([
            "curl",
            "--insecure",
            // The peer port hands HTTP/2 to its gRPC server.
            "--http1.1",
            "--noproxy",
            "*",
            "--max-time",
            "20",
            &url,
        ]);
        Output::of(curl.args(flags).current_dir(&directory))
            .stdout
            .contains("etcdserver")
    };
    for port in [
        format!("127.0.0.1:{published}"),
        format!("{address}:2379"),
        format!("{address}:2380"),
    ] {
        let url = |scheme| format!("{scheme}://{port}/version");
        assert!(
            answers(url("https"), &["--cert", "etcd.crt", "--key", "etcd.key"]),
            "{port}"
        );
        assert!(
            !answers(url("https"), &[]) && !answers(url("http"), &[]),
            "{port}"
        );
    }
}

#[test]
fn ctrl_c_in_the_middle_leaves_nothing() {
    let mut stand = Stand::new();
    let before = belongings(&stand);
    let image = stand.lab.image().to_owned();
    // While the cluster comes up; and in the middle of the replacement.
    for mark in ["rehearsal-", "-kubectl-etcd-lock"] {
        let child = begun(&stand, &["--image", &image], mark);
        child.signal("INT");
        let ended = child.end();
        let (code, said) = (ended.code, ended.text());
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
    let child = begun(&stand, &["--image", &image], "rehearsal-");
    // Another one now leaves it alone.
    let other = rehearse(&stand, &["--image", "nowhere:1"]);
    other.assert_exit(3, &[]);
    assert!(!other.stderr.contains("was killed"), "{other:?}");
    assert_ne!(before, belongings(&stand));
    child.kill();
    let next = rehearse(&stand, &["--image", "nowhere:1"]);
    next.assert_stderr("was killed");
    assert_eq!(before, belongings(&stand), "{next:?}");
    stand.lab.only_looked();
}

#[test]
fn a_missing_image_is_one_refusal_that_names_it_and_the_command() {
    let mut stand = Stand::new();
    let before = belongings(&stand);
    let output = rehearse(&stand, &["--image", "registry.invalid/etcd:v9"]);
    output.assert_exit(3, &["docker pull registry.invalid/etcd:v9"]);
    assert_eq!(output.stderr.matches("error:").count(), 1, "{output:?}");
    assert_eq!(before, belongings(&stand));

    let remote = Stand::command(&stand, &["rehearse", "--on", "ssh://root@far.invalid"])
        .output()
        .unwrap();
    assert_eq!(remote.status.code(), Some(3), "{remote:?}");
    stand.lab.only_looked();
}
