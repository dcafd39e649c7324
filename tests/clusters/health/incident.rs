// SPDX-License-Identifier: Apache-2.0

//! The incident: one member of three crash-loops on a page that is referenced twice.

use lab::{Lab, Output, assert_contains};

use crate::health::support::{PLUGIN, Run, break_second, findings, lab};

/// The member that is broken: the second node's.
const BROKEN: &str = "etcd-n2";

fn break_it(lab: &Lab) {
    break_second(lab, "multiref");
}

/// What every way must say where it can read the container.
fn says_the_incident(answer: &Output, lab: &Lab) {
    answer.assert_exit(4, &[]);
    let report = answer.json();
    assert_eq!(report["verdict"], "degraded");
    assert_eq!(report["quorum"]["tolerance"], 0);
    let top = &report["findings"][0];
    assert_eq!(top["id"], "db-multiref", "{:?}", findings(&report));
    assert_eq!(top["subject"]["name"], BROKEN);
    let evidence = top["evidence"].to_string();
    assert_contains(
        &evidence,
        "panic: freepages: failed to get all reachable pages",
    );
    assert_contains(&evidence, "multiple references");
    let commands = top["remedy"]["commands"].to_string();
    assert_contains(&commands, &format!("kubectl etcd-replace node {BROKEN}"));
    let healthy: Vec<&str> = lab::items(&report["members"])
        .filter(|m| m["health"]["state"] == "healthy")
        .filter_map(|m| m["label"].as_str())
        .collect();
    assert_eq!(healthy, ["etcd-n1", "etcd-n3"]);
    assert_eq!(lab.members().len(), 3);
}

#[test]
fn it_is_named_from_docker_alone() {
    let lab = lab();
    break_it(&lab);
    let answer = Run::check(lab.docker_flags(), &["-o", "json"]);
    says_the_incident(&answer, &lab);
    let evidence = answer.json()["findings"][0]["evidence"].to_string();
    assert_contains(&evidence, "the page is referenced more than once");
    let commands = answer.json()["findings"][0]["remedy"]["commands"].to_string();
    assert!(
        commands.contains("--docker-host"),
        "the access flags in use are repeated: {commands}"
    );
}

#[test]
fn it_is_named_from_flags_and_engines() {
    let lab = lab();
    break_it(&lab);
    let flags = lab.endpoint_flags().into_iter().chain(lab.docker_flags());
    let answer = Run::new().args(flags).args(["-o", "json"]).run();
    says_the_incident(&answer, &lab);
    assert_eq!(answer.json()["observation"]["access"]["via"], "endpoints");
}

#[test]
fn from_flags_alone_the_member_is_down_and_the_verdict_degraded() {
    let lab = lab();
    break_it(&lab);
    // From outside a crash loop looks like this, but for the moments in which it starts.
    lab.node(1).stop_etcd().expect("it stops");
    let answer = Run::check(lab.endpoint_flags(), &["-o", "json"]);
    answer.assert_exit(4, &[]);
    let report = answer.json();
    let (id, _, subject) = findings(&report).into_iter().next().expect("a finding");
    assert_eq!((id.as_str(), subject.as_str()), ("member-refused", BROKEN));
}

#[test]
fn it_is_named_over_ssh_with_the_nodes_from_kubernetes() {
    let lab = lab();
    break_it(&lab);
    let answer = Run::new()
        .path_first(&lab.ssh().wrapper_folder)
        .args(["--kubeconfig", &lab.kubeconfig().display().to_string()])
        .args(["--docker-host", "ssh://root@{address}", "-o", "json"])
        .run();
    says_the_incident(&answer, &lab);
    let report = answer.json();
    assert_eq!(report["observation"]["access"]["via"], "docker");
    assert_eq!(report["observation"]["members"][0]["node"]["name"], "n1");
}

#[test]
fn it_is_named_with_the_api_server_stopped() {
    let lab = lab();
    // While all is well a run learns where the members are.
    let kube = [
        "--kubeconfig".to_owned(),
        lab.kubeconfig().display().to_string(),
    ];
    let pattern = ["--docker-host", "ssh://root@{address}", "-o", "json"];
    let first = Run::new()
        .path_first(&lab.ssh().wrapper_folder)
        .args(&kube)
        .args(pattern)
        .args(["--fail-on", "degraded"]);
    let kept = tempfile::tempdir().expect("a folder");
    first.at_home(kept.path()).run().good();

    break_it(&lab);
    lab.stop_api().expect("the API server stops");
    let answer = Run::new()
        .at_home(kept.path())
        .path_first(&lab.ssh().wrapper_folder)
        .args(&kube)
        .args(pattern)
        .run();
    lab.start_api().expect("the API server starts");
    says_the_incident(&answer, &lab);
    let report = answer.json();
    let notes = report["observation"]["access"]["notes"].to_string();
    assert!(
        notes.contains("an earlier run cached"),
        "it says that it used the cache: {notes}"
    );
    let ids = findings(&report);
    assert!(
        ids.iter().any(|(id, ..)| id.contains("api")),
        "it says that the API is down: {ids:?}"
    );
}

#[test]
fn kubectl_runs_it_and_the_table_can_be_read() {
    let lab = lab();
    break_it(&lab);
    // kubectl removes the `..` from this path, after which the plugin does not find itself in PATH.
    let plugin = std::fs::canonicalize(PLUGIN).unwrap();
    let kubectl = lab::setup::kubectl().expect("kubectl is set up");
    let answer = Run::with(kubectl)
        .path_first(plugin.parent().expect("a folder"))
        .args(["etcd-health"])
        .args(lab.docker_flags())
        .run();
    answer.assert_exit(4, &[]);
    let first = answer.stdout.lines().next().unwrap_or_default();
    assert_eq!(
        first,
        "DEGRADED  etcd-n2: a page of the database is referenced twice"
    );
    answer.assert_stdout("1 of 3 members is down (etcd-n2)");
    let row = answer
        .stdout
        .lines()
        .find(|line| line.starts_with(BROKEN))
        .unwrap_or_default();
    assert!(row.contains("CRASH LOOP"), "{}", answer.stdout);
    answer.assert_stdout("[db-multiref]");
    let last = answer.stdout.lines().last().unwrap_or_default();
    assert!(
        last.starts_with("   $ kubectl etcd-replace repair "),
        "{last}"
    );
    assert!(
        !answer.stdout.contains('\u{1b}'),
        "no colour without a terminal"
    );
    fits_a_narrow_terminal(&lab);
}

/// On 80 columns nothing but what has no blank (and what is copied) runs over the edge.
fn fits_a_narrow_terminal(lab: &Lab) {
    let plugin = format!(
        "stty cols 80 rows 24; exec {PLUGIN} {} 2>/dev/null",
        lab.docker_flags().join(" ")
    );
    let answer = Run::with("script")
        .args(["--quiet", "--return", "--command", &plugin, "/dev/null"])
        .run();
    answer.assert_exit(4, &[]);
    let text = &answer.stdout;
    assert_contains(&text, "[db-multiref]");
    for line in text.lines().map(str::trim_end) {
        let said = line.trim_start();
        let breakable = said.split_once(' ').is_some() && !said.starts_with("$ ");
        let words = line.split(' ').map(|word| word.chars().count());
        let longest = words.max().unwrap_or_default();
        assert!(
            line.chars().count() <= 80 || !breakable || longest > 60,
            "{line:?} in {text}"
        );
    }
}
