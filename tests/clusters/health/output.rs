// SPDX-License-Identifier: Apache-2.0

//! What is printed, and where.

use std::process::{Command, Stdio};

use lab::Leash;

use crate::health::support::{PLUGIN, Run, break_second, lab, lab_to_look_at};

#[test]
fn json_and_yaml_are_whole_documents_of_one_schema() {
    let lab = lab_to_look_at();
    let json = Run::check(lab.endpoint_flags(), &["-o", "json"]);
    assert_eq!(json.json()["schema"], "kubectl-etcd/report/v1");
    assert_eq!(
        json.json()["observation"]["schema"],
        "kubectl-etcd/observation/v1"
    );
    assert_eq!(json.stderr, "");
    let id = json.json()["observation"]["cluster_id"]
        .as_str()
        .map(str::to_owned);
    assert!(
        id.is_some_and(|id| u64::from_str_radix(&id, 16).is_ok()),
        "ids are hex text"
    );
    let yaml = Run::check(lab.endpoint_flags(), &["-o", "yaml"]);
    yaml.assert_stdout("schema: kubectl-etcd/report/v1");
}

#[test]
fn the_table_has_kubectls_look() {
    let lab = lab_to_look_at();
    let answer = Run::check(lab.endpoint_flags(), &["--fail-on", "degraded"]);
    answer.assert_exit(0, &[]);
    let header = answer
        .stdout
        .lines()
        .find(|line| line.starts_with("MEMBER"))
        .unwrap_or_default();
    let titles: Vec<&str> = header
        .split("   ")
        .map(str::trim)
        .filter(|t| !t.is_empty())
        .collect();
    assert_eq!(
        titles,
        [
            "MEMBER",
            "STATUS",
            "ROLE",
            "VERSION",
            "DB SIZE",
            "RAFT INDEX",
            "ENDPOINT"
        ]
    );
    assert!(
        answer.stdout.lines().all(|line| line == line.trim_end()),
        "no trailing blanks"
    );
    let bare = Run::check(lab.endpoint_flags(), &["--no-headers"]);
    assert!(
        bare.stdout.starts_with("etcd-n1   healthy"),
        "{}",
        bare.stdout
    );
    let wide = Run::check(lab.endpoint_flags(), &["-o", "wide"]);
    wide.assert_stdout("HASHKV");
}

#[test]
fn help_names_the_command_as_kubectl_runs_it() {
    // kubectl calls a plugin by the very path that a search of PATH finds.
    let plugins = std::path::Path::new(PLUGIN).parent().expect("a folder");
    let plugin = || Run::new().path_first(plugins);
    let answer = plugin().args(["--help"]).run();
    answer.assert_exit(0, &[]);
    answer.assert_stdout("Usage: kubectl etcd-health [OPTIONS]");
    assert!(
        answer.stdout.contains("4 degraded"),
        "the exit codes are listed"
    );
    for command in ["logs", "explain", "db"] {
        assert!(answer.stdout.contains(command), "{command} is not listed");
        let help = plugin().args([command, "--help"]).run();
        let usage = format!("Usage: kubectl etcd-health {command}");
        help.assert_stdout(&usage);
    }
    let version = plugin().args(["--version"]).run();
    assert!(
        version.stdout.starts_with("kubectl etcd-health "),
        "{version:?}"
    );
    let helpers = version.stdout.lines().nth(1).unwrap_or_default();
    let own = if cfg!(target_arch = "aarch64") {
        "arm64"
    } else {
        "amd64"
    };
    assert!(
        helpers.starts_with("node helpers: ") && helpers.contains(own),
        "{version:?}"
    );
    version.assert_stdout("\ncommit: ");
    let head = std::process::Command::new("git")
        .args(["--git-dir", "../../.git", "rev-parse", "HEAD"])
        .output();
    // Unpacked sources have no repository to compare with.
    if let Some(commit) = head.as_ref().ok().and_then(|it| it.stdout.get(..12)) {
        version.assert_stdout(&format!("commit: {}", String::from_utf8_lossy(commit)));
    }
}

#[test]
fn a_wrong_flag_is_a_usage_error() {
    let answer = Run::new().args(["--no-such-flag"]).run();
    answer.assert_exit(2, &[]);
    assert_eq!(answer.stdout, "");
    answer.assert_stderr("--no-such-flag");
}

#[test]
fn a_log_is_diagnosed_without_a_cluster() {
    let log = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/fixtures/logs/3.4.23/multiref.log"
    );
    let answer = Run::new().args(["logs", log]).run();
    answer.assert_exit(4, &[]);
    answer.assert_stdout("db-multiref");
    let json = Run::new().args(["logs", log, "-o", "json"]).run();
    assert_eq!(json.json()["cause"]["id"], "db-multiref");

    let mut child = Command::new(PLUGIN)
        .args(["logs", "-"])
        .stdin(Stdio::from(std::fs::File::open(log).expect("the fixture")))
        .stdout(Stdio::piped())
        .spawn()
        .expect("it runs");
    assert_eq!(child.wait().expect("it ends").code(), Some(4));

    let missing = Run::new().args(["logs", "/nonexistent.log"]).run();
    missing.assert_exit(1, &["/nonexistent.log"]);
    let empty = tempfile::tempdir().expect("a directory");
    let folder = Run::new()
        .args(["logs", &empty.path().to_string_lossy()])
        .run();
    folder.assert_exit(1, &[]);
    Run::new().args(["logs", PLUGIN]).run().assert_exit(1, &[]);
}

#[test]
fn explain_knows_findings_and_signatures() {
    for id in ["db-multiref", "quorum-lost"] {
        let answer = Run::new().args(["explain", id]).run();
        answer.assert_exit(0, &[]);
        assert!(
            answer.stdout.starts_with(&format!("{id}: ")),
            "{}",
            answer.stdout
        );
    }
    let list = Run::new().args(["explain", "--list"]).run();
    assert!(list.stdout.lines().count() > 150, "{}", list.stdout);
    let unknown = Run::new().args(["explain", "multiref"]).run();
    unknown.assert_exit(2, &["db-multiref"]);
}

#[test]
fn watch_redraws_and_marks_what_changed() {
    use std::io::{BufRead as _, BufReader};
    let lab = lab();
    let home = tempfile::tempdir().expect("a folder");
    let child = Command::new(PLUGIN)
        .args(lab.endpoint_flags())
        .args(["--watch=3"])
        .env("HOME", home.path())
        .stdout(Stdio::piped())
        .spawn();
    let mut child = Leash::from(child.expect("it runs"));
    let mut lines = BufReader::new(child.stdout.take().expect("stdout")).lines();
    let mut until = |text: &str| {
        let found = lines
            .by_ref()
            .map_while(Result::ok)
            .take(2000)
            .any(|line| line.contains(text));
        assert!(found, "{text:?} never came");
    };
    until("all 3 voting members are healthy");
    break_second(&lab, "one-down");
    until("changes since the last check:");
    until("+ member etcd-n2: unhealthy");
    // A round in which the others elect a leader has a verdict of its own.
    until("DEGRADED  ");
    // Ctrl-C, as a person ends it, in the pause.
    let pid = child.id().to_string();
    let sent = Command::new("kill")
        .args(["-INT", &pid])
        .status()
        .expect("kill runs");
    assert!(sent.success());
    assert_eq!(
        child.wait().expect("it ends").code(),
        Some(4),
        "the code of the last round"
    );
}
