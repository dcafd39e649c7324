// SPDX-License-Identifier: Apache-2.0
//! kill -9 around each request to the API server that changes something there or on the node: before it is
//! got, and after it was done and before its answer, and so before the journal hears of it.
//!
//! Then `resume` ends healthy with all data, or `rollback`, where that is still possible, ends as before.
//! CI takes some of them; `cargo xtask soak kubeadm-requests` every one.

use std::fs;

use lab::{Killer, Output, Running, Scenarios};

use crate::api_proxy::{ApiProxy, When, Which};
use crate::stand::{REPLACE, Stand};

const TARGET: usize = 1;

/// What a run with a kill came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Came {
    /// It ended before that point.
    NotSoFar,
    /// Resumed and whole.
    Resumed,
    /// Rolled back, as before.
    RolledBack,
}

fn killed_around(which: Which, when: When, prefers_rollback: bool) -> (Stand, Came) {
    let stand = Stand::broken(TARGET);
    let point = format!("{when:?} {which:?}");
    let written = point.clone();
    stand.lab.put("before", &written).unwrap();
    let manifest = fs::read_to_string(stand.manifest(TARGET)).unwrap();
    let members = stand.members();

    let (ended, requests) = kill_at(&stand, which, when);
    let name = stand.name(TARGET);
    let words = ["node", &name, "--yes"];
    let point = format!("{point}: {:?}", requests.last());
    eprintln!("{point}");
    if ended.code == Some(0) {
        eprintln!("all requests: {requests:#?}");
        return (stand, Came::NotSoFar);
    }
    assert_eq!(ended.code, None, "it was killed: {point}: {ended:?}");

    let journal = stand.user.journal();
    let mut came = Came::Resumed;
    if !journal.contains("\"event\":\"begun\"") {
        // Nothing was begun: there is nothing to resume, and it begins anew.
        stand.remove_helpers();
        let output = stand.replace(&words);
        assert_eq!(output.code, Some(0), "{point}: {output:?}");
    } else if prefers_rollback && stand.members() == members {
        let output = stand.replace(&["rollback", "--yes"]);
        assert_eq!(output.code, Some(0), "{point}: {output:?}");
        let now = fs::read_to_string(stand.manifest(TARGET)).unwrap();
        assert_eq!(now, manifest, "{point}");
        assert_eq!(stand.members(), members, "{point}");
        stand.assert_no_helpers();
        came = Came::RolledBack;
        // As before: it can be replaced.
        let output = stand.replace(&words);
        assert_eq!(output.code, Some(0), "{point}: {output:?}");
    } else if journal.contains("\"event\":\"finished\"") {
        // It was about to take its helper away.
        stand.remove_helpers();
    } else {
        let output = stand.replace(&["resume"]);
        assert_eq!(output.code, Some(0), "{point}: {output:?}");
    }
    assert_eq!(stand.lab.value(TARGET, "before"), written, "{point}");
    stand.assert_whole();
    (stand, came)
}

/// Every request, one after the other, and every second one rolled back where that is still possible.
fn every_request(when: When) {
    let mut scenarios = Scenarios::default();
    for number in 0.. {
        let name = format!("{when:?} request {number}");
        let ran = scenarios.run(&name, || {
            killed_around(Which::Number(number), when, number % 2 == 1)
        });
        let Some((stand, came)) = ran else {
            continue;
        };
        eprintln!("{name}: {came:?}");
        stand.whole_again();
        if came == Came::NotSoFar {
            break;
        }
    }
    scenarios.end();
}

pub fn all() {
    every_request(When::Before);
    every_request(When::After);
}

/// Starts a replacement and kills it at a request. Returns its output and its requests.
pub fn kill_at(stand: &Stand, which: Which, when: When) -> (Output, Vec<String>) {
    let killer = Killer::default();
    let hand = killer.clone();
    let proxy = ApiProxy::start(stand, which, when, move || hand.kill());
    let name = stand.name(TARGET);
    let words = ["node", &name, "--yes"];
    let mut command = stand.command(REPLACE, &proxy.kubeconfig, &words);
    let running = Running::start(&mut command);
    killer.aim(&running.child);
    let ended = running.end();
    let requests = proxy.requests();
    drop(proxy);
    (ended, requests)
}
