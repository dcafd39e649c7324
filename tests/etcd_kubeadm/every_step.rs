// SPDX-License-Identifier: Apache-2.0
//! Stopped in every step, by kill -9 and by Ctrl-C, through the API and on the node; then resumed.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use lab::Node;

use crate::long_run::{Scenario, run_all};
use crate::stand::{Output, REPLACE, Stand, run};

/// Where the tool runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum From {
    Kubeconfig,
    TheNode,
}

/// How it is stopped, from where it was begun, and from where it is resumed. Through the API a death in every step
/// is one around some request: see `every_request`.
const WAYS: &[(&str, [From; 2])] = &[
    ("-INT", [From::Kubeconfig; 2]),
    ("-INT", [From::TheNode; 2]),
    ("-KILL", [From::TheNode; 2]),
    ("-KILL", [From::TheNode, From::Kubeconfig]),
];

pub fn all() {
    let all = lab::STEPS.iter().flat_map(|step| {
        WAYS.iter().map(move |(signal, ways)| -> Scenario<'_> {
            let name = format!("{ways:?}: {signal} in {step}");
            (name, Box::new(|| stopped(*ways, step, signal)))
        })
    });
    run_all(all.collect());
}

/// Begun one way, and resumed the other or the same.
fn stopped([from, then]: [From; 2], step: &str, signal: &str) -> Stand {
    let what = format!("{from:?} {step} {signal} {then:?}");
    let stand = Stand::broken(1);
    stand.lab.put("before", &what).unwrap();
    let name = stand.name(1);
    let mark = format!("\"step\":\"{step}\"");
    let mut child = stand.start_until(&mut command(&stand, from, &["node", &name, "--yes"]), &mark);
    let id = tool(&child, from).to_string();
    // One that ended just now has nothing left to be stopped in.
    let _ = Command::new("kill").args([signal, &id]).status().unwrap();
    let code = child.wait().unwrap().code();
    let is_finished = stand.journal().contains("\"finished\"");
    let resumed = run(&mut command(&stand, then, &["resume"]));
    assert_resumed(&what, code, is_finished, &resumed);
    let read = stand.lab.etcdctl_on([stand.lab.node(1)]);
    let read = read.args(["get", "before", "--print-value-only"]);
    assert_eq!(read.ok().unwrap().trim(), what);
    stand.assert_whole();
    stand
}

fn assert_resumed(what: &str, code: Option<i32>, is_finished: bool, resumed: &Output) {
    if is_finished {
        assert_eq!(code, Some(0), "{what}: it was done already");
        assert_eq!(resumed.code, Some(2), "{what}: {resumed:?}");
    } else {
        assert_eq!(resumed.code, Some(0), "{what}: {resumed:?}");
    }
}

/// The plugin with its access, from there.
pub fn command(stand: &Stand, from: From, words: &[&str]) -> Command {
    match from {
        From::Kubeconfig => stand.command(Path::new(REPLACE), &stand.lab.kubeconfig(), words),
        From::TheNode => on_node(stand, stand.lab.node(1), words),
    }
}

/// The plugin in the namespaces of a node.
fn on_node(stand: &Stand, node: &Node, words: &[&str]) -> Command {
    let home = stand.home.path().display();
    let mut command = Command::new("nsenter");
    command
        .args(["-t", &node.init_pid().unwrap().to_string()])
        .args([
            "-m",
            "-u",
            "-i",
            "-n",
            "-p",
            "--",
            "env",
            "-i",
            "NO_COLOR=1",
        ])
        .args([format!("HOME={home}"), "USER=root".to_owned()])
        .arg(REPLACE)
        .args(words)
        .arg("--local")
        .stdin(Stdio::null());
    command
}

/// The tool's own process: `nsenter` waits for it in another namespace of processes.
fn tool(child: &Child, from: From) -> u32 {
    let id = child.id();
    if from == From::Kubeconfig {
        return id;
    }
    let children = PathBuf::from(format!("/proc/{id}/task/{id}/children"));
    let children = fs::read_to_string(children).unwrap();
    children.trim().parse().unwrap_or(id)
}
