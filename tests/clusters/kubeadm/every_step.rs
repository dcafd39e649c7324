// SPDX-License-Identifier: Apache-2.0
//! Stopped in every step, by kill -9 and by Ctrl-C, through the API and on the node; then resumed.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use lab::{Node, Output};

use crate::kubeadm::stand::{REPLACE, Stand};

/// Where the tool runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum From {
    Kubeconfig,
    TheNode,
}

/// Where a process runs, and the signal that stops it.
type Stop = (From, &'static str);

/// The processes of one replacement take turns in these, so that each resumes the other's run.
const STOPS: [Stop; 2] = [(From::Kubeconfig, "-INT"), (From::TheNode, "-KILL")];

/// Each `resume` has to reach the next step. The shares differ in which process begins.
#[test]
fn chain() {
    let what = "the chain";
    let stand = Stand::broken(1);
    stand.lab.put("before", what).unwrap();
    let name = stand.name(1);
    let mut words: &[&str] = &["node", &name, "--yes"];
    let mut turns = STOPS.into_iter().cycle().skip(lab::share());
    let mut code = None;
    for (step, (from, signal)) in lab::STEPS.iter().zip(&mut turns) {
        let mark = format!(r#""event":"step","step":"{step}""#);
        let child = stand
            .user
            .start_until(&mut command(&stand, from, words), &mark);
        let id = tool(&child.child, from).to_string();
        // The last step can end before the signal arrives.
        let _ = Command::new("kill").args([signal, &id]).status().unwrap();
        code = child.end().code;
        eprintln!("{from:?} {signal} in {step}: {code:?}");
        words = &["resume"];
    }
    let is_finished = stand.user.journal().contains("\"finished\"");
    let resumed = Output::of(&mut command(&stand, turns.next().unwrap().0, words));
    assert_resumed(what, code, is_finished, &resumed);
    assert_eq!(stand.lab.value(1, "before"), what);
    stand.assert_whole();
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
        From::Kubeconfig => stand.command(REPLACE, &stand.lab.kubeconfig(), words),
        From::TheNode => on_node(stand, stand.lab.node(1), words),
    }
}

/// The plugin in the namespaces of a node.
fn on_node(stand: &Stand, node: &Node, words: &[&str]) -> Command {
    let home = stand.user.home.path().display();
    let mut command = Command::new("nsenter");
    command
        .args(node.nsenter_flags().unwrap())
        .args(["env", "-i", "NO_COLOR=1"])
        .args([format!("HOME={home}"), "USER=root".to_owned()])
        .arg(REPLACE)
        .args(words)
        .arg("--local")
        .stdin(Stdio::null());
    command
}

/// The tool's own process: `nsenter` waits for it in another namespace of processes.
pub fn tool(child: &Child, from: From) -> u32 {
    let id = child.id();
    if from == From::Kubeconfig {
        return id;
    }
    let children = PathBuf::from(format!("/proc/{id}/task/{id}/children"));
    let children = fs::read_to_string(children).unwrap();
    children.trim().parse().unwrap_or(id)
}
