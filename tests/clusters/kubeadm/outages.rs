// SPDX-License-Identifier: Apache-2.0
//! What fails beside the target while its static pod is replaced: a survivor's etcd, and every API server with
//! it; the network of the target's node.

use std::process::Command;
use std::thread;
use std::time::Duration;

use lab::{eventually, health_binary};

use crate::kubeadm::Scenario;
use crate::kubeadm::stand::{Stand, wait_until};

const TARGET: usize = 1;
const SURVIVOR: usize = 2;

/// Three members have no quorum without the target and one more, and no API server serves then: the tool ends by
/// itself and names whom to bring back, and once that is back it goes on.
pub fn all() -> Vec<Scenario> {
    // The earlier steps change nothing on the node.
    let all = lab::STEPS[4..].iter().flat_map(|step| -> [Scenario; 2] {
        [
            (
                format!("a survivor dies in {step}"),
                Box::new(|| survivor_dies(step)),
            ),
            (
                format!("the network is cut in {step}"),
                Box::new(|| network_is_cut(step)),
            ),
        ]
    });
    all.collect()
}

fn survivor_dies(step: &str) -> Stand {
    let stand = Stand::broken(TARGET);
    let (code, said) = beside(&stand, step, || {
        stand.lab.node(SURVIVOR).stop_etcd().unwrap()
    });
    if code != Some(0) {
        let name = stand.name(SURVIVOR);
        // Before it the plan names all of them.
        let (_, error) = said.rsplit_once("error: ").unwrap();
        assert!(error.contains(&name), "{step}: names {name}: {said}");
    }
    if step == "set-aside" {
        health_blames_etcd(&stand);
    }
    // Without a quorum, the kubelet tries for minutes to delete the mirror pod, and starts no pod meanwhile.
    let survivor = stand.lab.node(SURVIVOR);
    survivor.kill_service("kubelet", "KILL").unwrap();
    survivor.start_etcd().unwrap();
    goes_on(&stand, step, code);
    stand
}

/// An API server that lives without its etcd answers nothing for a long time: it says why when it is asked that.
pub fn health_blames_etcd(stand: &Stand) {
    let alive = stand.lab.kubeconfig_of(0).unwrap();
    let new = tempfile::tempdir().unwrap();
    let mut command = stand.command(health_binary(), &alive, &[]);
    // Nothing is remembered of an earlier run.
    let output = lab::Output::of(command.env("HOME", new.path()));
    output.assert_exit(1, &[]);
    let why = "is running, but cannot reach etcd";
    output.assert_stderr(why);
    output.assert_stderr("--via local");
}

fn network_is_cut(step: &str) -> Stand {
    let stand = Stand::broken(TARGET);
    let (code, _) = beside(&stand, step, || {
        link(&stand, "down");
        thread::sleep(Duration::from_secs(8));
        link(&stand, "up");
    });
    goes_on(&stand, step, code);
    stand
}

/// What a replacement came to beside which this happens in the middle of a step.
fn beside(stand: &Stand, step: &str, happens: impl FnOnce()) -> (Option<i32>, String) {
    stand.lab.put("before", step).unwrap();
    let mark = format!("\"event\":\"step\",\"step\":\"{step}\"");
    let child = stand.run_until(&["node", &stand.name(TARGET), "--yes"], &mark);
    happens();
    let ended = child.end();
    let (code, said) = (ended.code, ended.stderr);
    eprintln!("{step}: {code:?}\n{said}");
    assert!(matches!(code, Some(0 | 1 | 3)), "{step}: {code:?}: {said}");
    (code, said)
}

/// What was begun is brought to its end.
fn goes_on(stand: &Stand, step: &str, code: Option<i32>) {
    eventually("health of all but the target", || {
        let others = [0, SURVIVOR].map(|node| stand.lab.node(node));
        let health = stand.lab.etcdctl_on(others);
        let done = health.args(["endpoint", "health"]).ok();
        done.map_err(|error| error.to_string())
    });
    stand.wait_served();
    let name = stand.name(TARGET);
    let words: &[&str] = match code {
        Some(0) => &[],
        // Refused before anything that lasts: then it is as before, and begins anew.
        Some(3) => &["node", &name, "--yes"],
        _ => &["resume", &name],
    };
    if !words.is_empty() {
        // The node can turn NotReady for a moment after the API servers are back.
        wait_until("a run that is not told to try again", || {
            let output = stand.replace(words);
            let is_early = output.stderr.contains("has just regained its quorum");
            assert!(output.code == Some(0) || is_early, "{step}: {output:?}");
            output.code == Some(0)
        });
    }
    assert_eq!(stand.lab.value(TARGET, "before"), step);
    stand.assert_whole();
}

fn link(stand: &Stand, state: &str) {
    let cable = &stand.lab.node(TARGET).cable;
    let status = Command::new("ip")
        .args(["link", "set", cable, state])
        .status();
    assert!(status.unwrap().success());
}
