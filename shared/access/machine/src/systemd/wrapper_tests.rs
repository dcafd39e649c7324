// SPDX-License-Identifier: Apache-2.0

//! Wrapper scripts, the start lines that etcd logs, and the paths of a dynamic user.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::last_start::from_journal;
use super::tests::node;
use super::*;

const SETTINGS: &str = "# it's a comment\nETCD_NAME=a\nexport ETCD_DATA_DIR=\"/d/${ETCD_NAME}\"\nOPTS='--x=1  --y=2'\n";

async fn load(script: &str, settings: &str) -> Result<EtcdService, UnitError> {
    let files = [("start", script), ("settings", settings)];
    let (machine, unit, root) = node("/start --z", "/start --z", &files);
    std::fs::set_permissions(
        root.path().join("etcd"),
        std::fs::Permissions::from_mode(0o755),
    )
    .unwrap();
    EtcdService::load(&machine, &unit).await
}

/// What a real shell passes on. Its `/etcd` is a stand-in that prints its arguments and variables.
fn run_in_shell(shell: &str, script: &str) -> String {
    let root = tempfile::tempdir().unwrap();
    let [etcd, settings] = ["etcd", "settings"].map(|name| root.path().join(name));
    let printer = "printf '[%s]' \"$@\"; env | grep ^ETCD_ | sort | tr '\\n' ' '";
    std::fs::write(&etcd, printer).unwrap();
    std::fs::write(&settings, SETTINGS).unwrap();
    let script = script
        .replace("/etcd", &format!("/bin/sh {}", etcd.display()))
        .replace("/settings", settings.to_str().unwrap());
    let output = std::process::Command::new(shell)
        .env_clear()
        .envs([("NAME", "a"), ("FLAGS", "--name a")])
        .args(["-c", &script, "start", "--z"])
        .output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

#[tokio::test]
async fn a_script_gives_the_command_that_a_shell_would_run() {
    for script in [
        "set -a\n. /settings\nset +a\nETCD_LATER=1\nexec /etcd",
        ". /settings; exec /etcd $OPTS \"$OPTS\" \"$@\" 2>&1",
        "set -eu\nulimit -c 0\n[ -f /settings ] && . /settings\nexport ETCD_NAME\nexec /etcd \\\n  --a=$NAME # b\nexit 1",
        "if [ -f /settings ]; then\n  . /settings\nfi\nunset ETCD_DATA_DIR\nexec /etcd $FLAGS $UNSET \"\"",
        "if [ -f /absent ]\nthen . /absent\nfi\nexec /etcd --a=${UNSET:-b} --c=${NAME:-d}",
        "A=1 B=$A\nexport ETCD_A=$B ETCD_B=$ETCD_A\nexec /etcd '--a=$A'\\''' \"\\$A \\n\" x$FLAGS\"y\" a#b",
        "exec /etcd --listen-peer-urls=https://[::]:2380",
    ] {
        let service = load(&format!("#!/bin/sh\n{script}"), SETTINGS)
            .await
            .unwrap();
        let mut seen = String::from_iter(service.arguments.iter().map(|it| format!("[{it}]")));
        if seen.is_empty() {
            seen += "[]";
        }
        let variables = service
            .environment
            .iter()
            .filter(|it| it.starts_with("ETCD_"));
        seen.extend(variables.map(|pair| format!("{pair} ")));
        for shell in ["/bin/sh", "/bin/bash"] {
            assert_eq!(seen, run_in_shell(shell, script), "{shell}: {script}");
        }
    }
}

#[tokio::test]
async fn the_shell_and_the_binary_are_found_as_the_node_would() {
    let script = "#!/usr/bin/env bash\nPATH=/none:/\nsource /settings\nexec etcd";
    let service = load(script, SETTINGS).await.unwrap();
    assert_eq!(service.binary, "/etcd");
    assert_eq!(
        Vec::from_iter(service.wrapper_files()),
        ["/start", "/settings"]
    );
    let service = load("#!/bin/sh -a\n. /settings\nexec /etcd", SETTINGS).await;
    assert_eq!(service.unwrap().config.name(), "a");
}

#[tokio::test]
async fn an_uncertain_script_is_an_error_that_quotes_nothing() {
    for (script, settings, reason) in [
        (
            "exec /etcd --name=$(cat /hunter2)",
            "",
            "line 2 of \"/start\"",
        ),
        ("exec /etcd --name=`hostname`", "", "line 2"),
        ("exec /etcd --name=$HOSTNAME", "", "line 2"),
        ("exec /etcd --data-dir=/d/*", "", "line 2"),
        ("set -u; exec /etcd $UNSET", "", "line 2"),
        ("exec /etcd >/log", "", "line 2"),
        ("rm -r /d/member\nexec /etcd", "", "line 2"),
        ("cd /d\nexec /etcd", "", "line 2"),
        ("ETCD_NAME=a exec /etcd", "", "line 2"),
        (": ${A:=hunter2}\nexec /etcd", "", "line 2"),
        ("[ -f /d/db ] && . /settings\nexec /etcd", "", "line 2"),
        (
            "if [ -f /f ]; then export ETCD_FORCE_NEW_CLUSTER=1; fi\nexec /etcd",
            "",
            "line 2",
        ),
        ("source /settings\nexec /etcd", "", "line 2"),
        ("exec /etcd 'a", "", "line 2"),
        ("/etcd", "", "line 2"),
        ("A=1", "", "does not end in `exec`"),
        (
            ". /settings\nexec /etcd",
            "\nPASSWORD=hunter2 b",
            "line 2 of \"/settings\"",
        ),
        (". /settings\nexec /etcd", "A=1\r\n", "Windows line endings"),
        (
            ". /settings\nexec /etcd",
            ". /settings",
            "more than 16 files",
        ),
        (". /absent\nexec /etcd", "", "\"/absent\" cannot be read"),
        ("exec /bin/podman run etcd", "", "instead of etcd"),
    ] {
        let error = load(&format!("#!/bin/sh\n{script}"), settings).await;
        let error = error.err().unwrap();
        let text = error.to_string();
        assert!(
            error.is_in_wrapper() && text.contains(reason),
            "{script}: {text}"
        );
        assert!(!text.contains("hunter2"));
    }
}

#[test]
fn only_a_complete_last_start_is_taken_from_the_journal() {
    let variable = |value| json!({"msg": "recognized and used environment variable", "variable-name": "ETCD_NAME", "variable-value": value});
    let running = json!({"msg": "Running: ", "args": ["etcd", "--a"]});
    let entries = [
        ("7", variable("old")),
        ("7", running.clone()),
        ("8", variable("new")),
        ("8", running),
        ("9", variable("failed")),
    ];
    let read = |count: usize, first_number: usize| {
        let lines = (first_number..)
            .zip(&entries[..count])
            .map(|(number, (pid, record))| {
                format!(
                    "{number}:{}\n",
                    json!({"_PID": pid, "MESSAGE": record.to_string()})
                )
            });
        from_journal(&String::from_iter(lines))
            .map(|it| [it.environment, it.arguments].concat().join(" "))
    };
    assert_eq!(read(4, 1).as_deref(), Some("ETCD_NAME=new --a"));
    assert_eq!(read(2, 2).as_deref(), Some("ETCD_NAME=old --a"));
    assert_eq!([read(5, 2), read(2, 1), read(0, 1)], [None, None, None]);
}

#[test]
fn a_dynamic_user_has_private_paths_only_in_its_state_directories() {
    let unit = Unit("DynamicUser=yes\nStateDirectory=other etcd:alias".to_owned());
    let private = |path| unit.private_path(path).map(|found| found.path);
    for path in ["/var/lib/etcd/a", "/var/lib/private/etcd/a/"] {
        assert_eq!(private(path).as_deref(), Some("/var/lib/private/etcd/a"));
    }
    for path in ["/var/lib/etcd2", "/var/lib/etcd/../b", "/srv/etcd"] {
        assert_eq!(private(path), None);
    }
    let unit = Unit("DynamicUser=no\nStateDirectory=etcd".to_owned());
    assert_eq!(unit.private_path("/var/lib/etcd"), None);
}
