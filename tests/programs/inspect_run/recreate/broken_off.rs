// SPDX-License-Identifier: Apache-2.0

//! A run that is killed, stopped or loses its engine at any step.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lab::PATIENCE;

use super::service::{
    assert_as_before, assert_made_anew, go, names, running, service, starts, words,
};
use super::steps::{at_each_step, signalled, through};
use crate::inspect_run::lab::{Output, Proxy, When, private, sid, system, trixie};

#[test]
fn killed_at_any_step_a_second_run_finishes() {
    for (engine, policy) in [(sid(), "always"), (system(), "no")] {
        let steps = at_each_step(|at, when| {
            let name = service(
                engine,
                &format!("killed-{at}-{when:?}"),
                &["--restart", policy],
            );
            let ended = signalled(engine, &name, "-KILL", at, when).is_some();
            if ended {
                let out = go(engine, &name);
                assert_eq!(out.code, Some(0), "at {at} {when:?}: {}", out.stderr);
            }
            assert_made_anew(engine, &name, policy, 1);
            engine.remove(&name);
            ended
        });
        // create, rename, (policy,) stop, rename, start, (policy,) rename
        assert_eq!(steps, if policy == "always" { 8 } else { 6 });
    }
}

#[test]
fn what_serves_since_a_run_broke_off_is_never_removed() {
    let engine = sid();
    let name = service(engine, "served", &["--restart", "always"]);
    // create, rename, policy, stop, rename, start.
    assert!(signalled(engine, &name, "-KILL", 5, When::After).is_some());
    let served = engine.inspect(&name)["Id"].clone();
    assert!(running(engine, &name));
    let out = go(engine, &name);
    out.assert_exit(0, &["the current container is left running"]);
    let all = names(engine, &name);
    assert_eq!(all.len(), 3, "{all:?}");
    assert!(all.iter().any(|one| engine.inspect(one)["Id"] == served));
    assert_made_anew(engine, &name, "always", 2);

    // It has served, and is down: only a person can tell which one goes on.
    assert!(signalled(engine, &name, "-KILL", 5, When::After).is_some());
    engine.docker(&["stop", &name]);
    let before = names(engine, &name);
    go(engine, &name).assert_exit(3, &["docker rename"]);
    assert_eq!(names(engine, &name), before);
    engine.docker(&["rename", &name, &format!("{name}-aside")]);
    go(engine, &name).good();
    assert!(engine.has(&format!("{name}-aside")));
    for one in names(engine, &name) {
        engine.remove(&one);
    }
}

#[test]
fn stopped_by_the_user_at_any_step_the_old_one_is_back() {
    let engine = trixie();
    let steps = at_each_step(|at, when| {
        let name = service(
            engine,
            &format!("stopped-{at}-{when:?}"),
            &["--restart", "on-failure:3"],
        );
        let before = engine.inspect(&name);
        let out = signalled(engine, &name, ["-INT", "-TERM", "-HUP"][at % 3], at, when);
        match &out {
            // The last step was done already.
            Some(out) if out.code == Some(0) => assert_made_anew(engine, &name, "on-failure", 1),
            Some(out) => {
                assert_eq!(out.code, Some(5), "at {at} {when:?}: {}", out.stderr);
                assert_as_before(engine, &name, &before);
            }
            None => {}
        }
        for one in names(engine, &name) {
            engine.remove(&one);
        }
        out.is_some_and(|out| out.code == Some(5))
    });
    assert!(steps >= 6, "{steps}");
}

#[test]
fn a_vanishing_container_survives_a_kill_at_any_step() {
    let engine = trixie();
    let steps = at_each_step(|at, when| {
        let name = service(engine, &format!("rmkilled-{at}-{when:?}"), &["--rm"]);
        let ended = signalled(engine, &name, "-KILL", at, when).is_some();
        if ended {
            let out = go(engine, &name);
            assert_eq!(out.code, Some(0), "at {at} {when:?}: {}", out.stderr);
        }
        assert_made_anew(engine, &name, "no", 1);
        engine.remove(&name);
        ended
    });
    assert_eq!(steps, 6);
}

#[test]
fn an_engine_that_restarts_halfway_does_not_lose_the_service() {
    let engine = Arc::new(private("sid", "restart"));
    for at in 0..8 {
        let name = service(&engine, &format!("restart-{at}"), &["--restart", "always"]);
        let restarted = Arc::clone(&engine);
        let proxy = Proxy::start(&engine.socket, at, When::Before, move || {
            restarted.daemon.restart();
            true
        });
        let out = through(&proxy, &name)
            .wait_with_output()
            .map(Output::from)
            .unwrap();
        engine.wait();
        let start = Instant::now();
        while !running(&engine, &name) {
            assert!(
                start.elapsed() < PATIENCE,
                "at {at}: {:?} {}",
                names(&engine, &name),
                out.stderr
            );
            std::thread::sleep(Duration::from_millis(100));
        }
        if out.code != Some(0) {
            // The old one is back, or another run brings it back first.
            assert_eq!(
                words(&engine.inspect(&name)),
                ["--mode=one"],
                "at {at}: {}",
                out.stderr
            );
            let again = go(&engine, &name);
            assert_eq!(
                again.code,
                Some(0),
                "at {at}: {}\n{}",
                out.stderr,
                again.stderr
            );
        }
        assert_made_anew(&engine, &name, "always", 1);
        engine.remove(&name);
    }
}

#[test]
fn one_that_vanishes_with_its_engine_comes_back() {
    let engine = Arc::new(private("sid", "vanish"));
    // Before anything is made, before there is a copy of it, and when only the copy is left.
    for at in [0, 1, 3] {
        let name = service(&engine, &format!("vanish-{at}"), &["--rm"]);
        let restarted = Arc::clone(&engine);
        let proxy = Proxy::start(&engine.socket, at, When::Before, move || {
            restarted.daemon.restart();
            true
        });
        let out = Output::from(through(&proxy, &name).wait_with_output().unwrap());
        assert_eq!(out.code, Some(1), "at {at}: {}", out.stderr);
        let back = engine.inspect(&name);
        assert_eq!(words(&back), ["--mode=one"], "at {at}");
        assert_eq!(back["HostConfig"]["AutoRemove"], true);
        assert_eq!(names(&engine, &name), [name.as_str()]);
        // Once something holds them, the volumes outlive it.
        starts(&engine, &name, if at == 0 { 1 } else { 2 });
        engine.remove(&name);
    }
}
