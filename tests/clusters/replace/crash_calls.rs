// SPDX-License-Identifier: Apache-2.0

//! kill -9 after each call that changes something on the target's engine, before its answer. These points lie inside
//! the steps, where no script can pause a real run.

use lab::Killer;

use crate::replace::crash::{Came, Scene, TARGET};
use crate::replace::proxy::{Proxy, When};

fn killed_around(call: usize, prefers_rollback: bool) -> Came {
    let scene = Scene::new();
    let killer = Killer::default();
    let hand = killer.clone();
    let engine = scene.stand.lab.node(TARGET).docker_socket();
    let proxy = Proxy::start(&engine, call, When::After, move || {
        hand.kill();
        // Nothing of the call at hand goes on after it.
        false
    });
    let mut access = Vec::new();
    for (number, node) in scene.stand.lab.members().iter().enumerate() {
        let host = if number == TARGET {
            format!("unix://{}", proxy.socket.display())
        } else {
            node.docker_host()
        };
        access.extend(["--docker-host".to_owned(), format!("{}={host}", node.name)]);
    }
    let name = scene.stand.name(TARGET);
    let mut words = vec!["node", &name, "--yes"];
    words.extend(access.iter().map(String::as_str));
    let mut child = scene.start(&words);
    killer.aim(&child);
    let status = child.wait().unwrap();
    if status.code() == Some(0) {
        return Came::NotSoFar;
    }
    assert_eq!(status.code(), None, "it was killed");
    scene.after_kill(&words, prefers_rollback, &format!("call {call}"))
}

#[test]
fn sample() {
    /// More than a replacement makes.
    const CALLS: usize = 35;
    let mut scenarios = lab::Scenarios::default();
    for call in lab::sample(0..CALLS, |it| format!("call {it}")) {
        let prefers_rollback = call % 2 == 1;
        let came = scenarios.run(&format!("call {call}"), || {
            killed_around(call, prefers_rollback)
        });
        if came == Some(Came::NotSoFar) {
            break;
        }
        assert!(call < CALLS - 1, "a replacement makes more calls");
    }
    scenarios.end();
}
