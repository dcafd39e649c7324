// SPDX-License-Identifier: Apache-2.0

//! kill -9 after the answer to a call and before the journal has it lastingly: at the sync of each
//! of its lines. What a machine that lost its power would not have on its disk is taken away, too.
//!
//! CI takes one line; `ETCD_REPLACE_CRASHES=all` takes every one (`cargo xtask soak`).

use std::process::{Command, Stdio};

use lab::User;

use crate::crash::{Came, Scene, TARGET, all_are_asked_for, every_point};

/// Lines that CI takes: number, from 0, what is in it, and whether to roll back after it.
const FEW: &[(usize, &str, bool)] = &[(15, "\"event\":\"done\",\"step\":\"remove\"", false)];

/// Kills the tool at the sync of journal line `line` (from 0), and takes the line away.
fn killed_at_sync(line: usize, mark: &str, prefers_rollback: bool) -> Came {
    let scene = Scene::new();
    let access = scene.stand.sockets();
    let name = scene.stand.name(TARGET);
    let mut words = vec!["node", &name, "--yes"];
    words.extend(access.iter().map(String::as_str));
    let status = under_strace(&scene.stand.user, &words, line).status();
    let status = status.unwrap();
    if status.code() == Some(0) {
        return Came::NotSoFar;
    }
    assert_eq!(status.code(), None, "strace ends as its program did");
    let last = scene.stand.lose_last_journal_line();
    let point = format!("line {line}: {last}");
    println!("{point}");
    assert!(last.contains(mark), "no {mark}: {point}");
    scene.after_kill(&words, prefers_rollback, &point)
}

/// The plugin, killed when it begins its sync number `line`.
fn under_strace(user: &User, words: &[&str], line: usize) -> Command {
    let mut strace = user.command("strace");
    strace
        .args(["--follow-forks", "--quiet=all", "--output=/dev/null"])
        .arg("--trace=fdatasync")
        .arg(format!(
            "--inject=fdatasync:signal=SIGKILL:when={}",
            line + 1
        ))
        .arg(crate::stand::PLUGIN)
        .args(words)
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    strace
}

#[test]
fn killed_before_the_journal_has_it() {
    if all_are_asked_for() {
        every_point("journal line", |line, rollback| {
            killed_at_sync(line, "", rollback)
        });
    }
    for (line, mark, prefers_rollback) in FEW {
        let came = killed_at_sync(*line, mark, *prefers_rollback);
        assert_ne!(came, Came::NotSoFar, "{mark}");
    }
}
