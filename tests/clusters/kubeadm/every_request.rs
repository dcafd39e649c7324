// SPDX-License-Identifier: Apache-2.0
//! kill -9 after each request to the API server that changes something there or on the node, before its answer.
//!
//! Then `resume` ends healthy with all data, or `rollback`, where that is still possible, ends as before.

use std::fs;

use lab::{Killer, Output, Running};

use crate::kubeadm::Scenario;
use crate::kubeadm::api_proxy::{ApiProxy, When, Which};
use crate::kubeadm::stand::{REPLACE, Stand};

const TARGET: usize = 1;

/// More than a replacement makes.
const REQUESTS: usize = 24;

fn killed_after(number: usize) -> Stand {
    let (which, when, prefers_rollback) = (Which::Number(number), When::After, number % 2 == 1);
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
        return stand;
    }
    assert!(number < REQUESTS - 1, "a replacement makes more requests");
    assert_eq!(ended.code, None, "it was killed: {point}: {ended:?}");

    let journal = stand.user.journal();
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
    stand
}

pub fn all() -> Vec<Scenario> {
    let scenario = |number| -> Scenario {
        (
            format!("request {number}"),
            Box::new(move || killed_after(number)),
        )
    };
    (0..REQUESTS).map(scenario).collect()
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
