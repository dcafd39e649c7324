// SPDX-License-Identifier: Apache-2.0

//! kill -9 around the calls that change something in etcd: before etcd gets it, and after etcd did
//! it and before its answer. And an answer that is lost while the tool lives on.
//!
//! The simulation in `operations` covers every call, so CI takes only two on real etcd.
//! `ETCD_REPLACE_CRASHES=all` takes every call.

use lab::Killer;

use crate::crash::{Came, Scene, TARGET, all_are_asked_for, every_point};
use crate::etcd_proxy::{EtcdProxy, Which};
use crate::proxy::When;

fn killed_around(which: &Which, when: When, prefers_rollback: bool) -> Came {
    let scene = Scene::new();
    let killer = Killer::default();
    let hand = killer.clone();
    let lab = &scene.stand.lab;
    let proxy = EtcdProxy::start(lab, which.clone(), when, move || {
        hand.kill();
        // Nothing of the call at hand goes on after it.
        false
    });
    let access = scene.stand.sockets();
    let name = scene.stand.name(TARGET);
    let mut words = vec!["node", &name, "--yes"];
    words.extend(access.iter().map(String::as_str));
    let mut child = scene.start(&words);
    killer.aim(&child);
    let status = child.wait().unwrap();
    let point = format!("{which:?} {when:?} of {:?}", proxy.names());
    println!("{point}");
    let was_hit = proxy.has_hit();
    drop(proxy);
    if status.code() == Some(0) && !was_hit {
        return Came::NotSoFar;
    }
    assert_eq!(status.code(), None, "it was killed: {point}");
    scene.after_kill(&words, prefers_rollback, &point)
}

fn some_calls(when: When, few: &[(&'static str, bool)]) {
    if all_are_asked_for() {
        every_point(&format!("etcd call {when:?}"), |call, rollback| {
            killed_around(&Which::Number(call), when, rollback)
        });
    }
    for (name, prefers_rollback) in few {
        let came = killed_around(&Which::Named(name), when, *prefers_rollback);
        assert_ne!(came, Came::NotSoFar, "there is no {name}");
    }
}

#[test]
fn killed_before_a_call_to_etcd() {
    some_calls(When::Before, &[("MemberRemove", true)]);
}

#[test]
fn killed_after_a_call_to_etcd_and_before_its_answer() {
    some_calls(When::After, &[("MemberAdd", false)]);
}

/// etcd removed the member, and its answer never comes: what counts is the list.
#[test]
fn an_answer_that_is_lost_is_no_failure() {
    for name in ["MemberRemove", "MemberAdd"] {
        let scene = Scene::new();
        let stand = &scene.stand;
        let proxy = EtcdProxy::start(&stand.lab, Which::Named(name), When::After, || false);
        let output = stand.replace(&["node", &stand.name(TARGET), "--yes"]);
        assert!(proxy.has_hit());
        assert_eq!(output.code, Some(0), "{name}: {output:?}");
        let calls = proxy.names().iter().filter(|call| *call == name).count();
        drop(proxy);
        println!("{name}: {calls} calls");
        stand.assert_whole();
    }
}
