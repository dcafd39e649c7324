// SPDX-License-Identifier: Apache-2.0

//! What fails beside the target while it is replaced: a survivor, the network.
//!
//! CI takes one step of each; `ETCD_REPLACE_OUTAGES=all` takes every one (`cargo xtask soak`), and a list with
//! commas some.

use std::process::Command;
use std::time::Duration;

use lab::{LabSpec, Scenarios, eventually};

use crate::stand::Stand;

const TARGET: usize = 1;
const SURVIVOR: usize = 2;

/// The scenario in one step, or in each where all are asked for.
fn in_steps(one: &'static str, scenario: impl Fn(&str)) {
    let Ok(which) = std::env::var("ETCD_REPLACE_OUTAGES") else {
        return scenario(one);
    };
    let mut scenarios = Scenarios::default();
    let is_wanted = |step: &&&str| which == "all" || which.split(',').any(|one| one == **step);
    for step in lab::STEPS.iter().filter(is_wanted) {
        scenarios.run(step, || scenario(step));
    }
    scenarios.end();
}

/// With three members nothing can go on without the other survivor: it stops, names the member to
/// bring back, and once that is back `resume` ends healthy.
#[test]
fn a_survivor_of_three_dies() {
    in_steps("set-aside", |step| {
        let stand = Stand::broken("multiref", TARGET);
        let (code, said) = survivor_dies(&stand, step);
        let name = stand.lab.node(SURVIVOR).member_name();
        // The last step may be over before that one is dead.
        assert!(code != Some(0) || step == "verify", "{step}: {said}");
        if code != Some(0) {
            // Before it the plan names all of them.
            let (_, error) = said.rsplit_once("error: ").unwrap();
            assert!(error.contains(&name), "{step}: names {name}: {said}");
        }
        comes_back(&stand, step, code);
    });
}

/// Five have a quorum without the target and one more, and keep it at every step: etcd takes
/// writes all the while.
#[test]
fn a_survivor_of_five_dies() {
    in_steps("add", |step| {
        let spec = LabSpec::named("replace-five").without_api().members(5);
        let stand = Stand::of(spec);
        stand.lab.inject("multiref", TARGET);
        let (code, said) = survivor_dies(&stand, step);
        let alive = stand.lab.etcdctl_on([0, 3, 4].map(|n| stand.lab.node(n)));
        // Longer than an election, should the dead one have led.
        let put = alive.args(["--command-timeout=30s", "put", "after", step]);
        assert!(put.try_it(), "{step}: quorum was lost: {said}");
        comes_back(&stand, step, code);
    });
}

/// What the tool came to when a survivor is stopped in the middle of `step`.
fn survivor_dies(stand: &Stand, step: &str) -> (Option<i32>, String) {
    stand.lab.put("before", step).unwrap();
    let mark = format!("\"event\":\"step\",\"step\":\"{step}\"");
    let running = stand.run_until(&["node", &stand.name(TARGET), "--yes"], &mark);
    stand.lab.node(SURVIVOR).stop_etcd().unwrap();
    let ended = running.end();
    let (code, said) = (ended.code, ended.text());
    println!("survivor dead at {step}: {code:?}");
    (code, said)
}

/// The survivor is back, and the replacement is brought to its end.
fn comes_back(stand: &Stand, step: &str, code: Option<i32>) {
    stand.lab.node(SURVIVOR).start_etcd().unwrap();
    let others = stand.lab.members().iter();
    let others: Vec<_> = others.filter(|node| node.index != TARGET).collect();
    eventually("health of all but the target", || {
        let health = stand.lab.etcdctl_on(others.iter().copied());
        let done = health.args(["endpoint", "health"]).ok();
        done.map_err(|error| error.to_string())
    });
    goes_on(stand, step, code);
}

/// What was begun is brought to its end.
fn goes_on(stand: &Stand, step: &str, code: Option<i32>) {
    let name = stand.name(TARGET);
    let words: &[&str] = match code {
        Some(0) => &[],
        // Refused before anything that lasts: then it is as before, and begins anew.
        Some(3) => &["node", &name, "--yes"],
        _ => &["resume", &name],
    };
    if !words.is_empty() {
        let output = stand.replace(words);
        assert_eq!(output.code, Some(0), "{step}: {output:?}");
    }
    stand.assert_whole();
}

/// The node loses its network in the middle, its engine with it, and gets it back: what was under way goes
/// on, or is resumed.
#[test]
fn the_targets_network_is_cut() {
    in_steps("wait", |step| {
        let stand = Stand::broken("multiref", TARGET);
        let mark = format!("\"event\":\"step\",\"step\":\"{step}\"");
        let mut command = stand.over_ssh(&["node", &stand.name(TARGET), "--yes"]);
        let running = stand.start_until(&mut command, &mark);
        link(&stand, "down");
        std::thread::sleep(Duration::from_secs(8));
        link(&stand, "up");
        let ended = running.end();
        let (code, said) = (ended.code, ended.text());
        println!("network cut at {step}: {code:?}");
        assert!(matches!(code, Some(0 | 1 | 3)), "{step}: {said}");
        goes_on(&stand, step, code);
    });
}

fn link(stand: &Stand, state: &str) {
    let cable = &stand.lab.node(TARGET).cable;
    let status = Command::new("ip")
        .args(["link", "set", cable, state])
        .status();
    assert!(status.unwrap().success());
}
