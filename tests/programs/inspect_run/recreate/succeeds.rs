// SPDX-License-Identifier: Apache-2.0

//! The new one takes the old one's place.

use serde_json::json;

use super::service::{GO, assert_as_before, assert_made_anew, go, names, service, starts};
use crate::inspect_run::lab::{differences, podman, recreate_to_fail, sid, system, tool, trixie};

#[test]
fn it_takes_the_old_ones_place_on_every_engine() {
    for engine in [system(), trixie(), sid()] {
        let name = service(engine, "plain", &["--restart", "always", "-e", "A=$x"]);
        let old = engine.inspect(&name);
        let out = go(engine, &name);
        out.assert_exit(0, &[]);
        assert_eq!(out.stdout, format!("container/{name} recreated\n"));
        let new = engine.inspect(&name);
        assert_ne!(new["Id"], old["Id"]);
        // All is the same but the argument and how the volume is named.
        let found = differences(&old, &new);
        let unexpected: Vec<_> = found
            .iter()
            .filter(|line| {
                !["/Config/Cmd", "/Args", "/HostConfig/Binds", "/Mounts"]
                    .iter()
                    .any(|at| line.starts_with(at))
            })
            .collect();
        assert!(unexpected.is_empty(), "{unexpected:?}");
        assert_made_anew(engine, &name, "always", 1);
        engine.remove(&name);
    }
}

#[test]
fn it_does_so_behind_podmans_socket_too() {
    let engine = podman();
    let name = service(engine, "plain", &["-e", "A=$x"]);
    go(engine, &name).good();
    assert_made_anew(engine, &name, "no", 1);
    let before = engine.inspect(&name);
    let out = recreate_to_fail(engine, &name);
    out.assert_exit(1, &[]);
    assert_as_before(engine, &name, &before);
    engine.remove(&name);
}

#[test]
fn a_policy_that_podman_cannot_change_is_refused_with_nothing_touched() {
    let engine = podman();
    let name = service(engine, "always", &["--restart", "always"]);
    let before = engine.inspect(&name);
    go(engine, &name).assert_exit(3, &["restart policy"]);
    assert_as_before(engine, &name, &before);
    let started = |one: &serde_json::Value| one["State"]["StartedAt"].clone();
    assert_eq!(started(&engine.inspect(&name)), started(&before));

    // Stranded halfway, it is put back without such a call.
    let stranded = format!("{name}-before-20261122T100000Z.always.0.up.0123456789ab.00000000");
    engine.docker(&["rename", &name, &stranded]);
    engine.docker(&["stop", &stranded]);
    let out = tool(engine, &[&GO[..], &["--take-over", &name]].concat());
    out.assert_exit(3, &[]);
    assert_as_before(engine, &name, &before);
    engine.remove(&name);
}

#[test]
fn one_that_crashes_again_and_again_is_replaced() {
    for engine in [system(), sid()] {
        let name = format!("{}crashing", engine.prefix);
        let image = engine.image("service");
        engine.docker(&[
            "run",
            "-d",
            "--name",
            &name,
            "--network=none",
            "--restart=always",
            &image,
            "--mode=fail",
        ]);
        go(engine, &name).good();
        assert_made_anew(engine, &name, "always", 0);
        engine.remove(&name);
    }
}

#[test]
fn networks_aliases_and_addresses_survive() {
    for engine in [system(), sid()] {
        let (net, other) = (
            format!("{}net", engine.prefix),
            format!("{}netb", engine.prefix),
        );
        let name = format!("{}networks", engine.prefix);
        let ip = format!("{}.99", engine.subnet(&net));
        let image = engine.image("service");
        engine.docker(&[
            "create",
            "--name",
            &name,
            "--network",
            &net,
            "--network-alias",
            "one",
            "--ip",
            &ip,
            &image,
            "--mode=one",
        ]);
        engine.docker(&["network", "connect", "--alias", "Two", &other, &name]);
        engine.docker(&["start", &name]);
        go(engine, &name).good();
        let networks = engine.inspect(&name)["NetworkSettings"]["Networks"].clone();
        assert_eq!(networks[&net]["IPAddress"], json!(ip));
        let has =
            |net: &str, alias: &str| lab::items(&networks[net]["Aliases"]).any(|one| one == alias);
        assert!(has(&net, "one") && has(&other, "Two"), "{networks}");
        for one in names(engine, &name) {
            engine.remove(&one);
        }
    }
}

#[test]
fn the_image_may_have_lost_its_name() {
    let engine = trixie();
    let tag = format!("{}moved:1", engine.prefix);
    engine.docker(&["tag", &engine.image("service"), &tag]);
    let name = format!("{}moved", engine.prefix);
    engine.docker(&[
        "run",
        "-d",
        "--network",
        "none",
        "--name",
        &name,
        &tag,
        "--mode=one",
    ]);
    let image = engine.inspect(&name)["Image"].clone();
    engine.docker(&["tag", &engine.image("cmd"), &tag]);
    let out = go(engine, &name);
    out.assert_exit(0, &["no longer refers to this container's image"]);
    assert_eq!(engine.inspect(&name)["Image"], image);
    assert_made_anew(engine, &name, "no", 1);
    engine.remove(&name);
}

#[test]
fn the_old_one_goes_when_asked() {
    let engine = trixie();
    let name = service(engine, "cleaned", &[]);
    let out = tool(engine, &[&GO[..], &["--remove-old", &name]].concat());
    out.assert_exit(0, &[]);
    assert_eq!(names(engine, &name), [name.as_str()]);
    assert_eq!(starts(engine, &name, 2), 2);
    let out = tool(engine, &["--recreate", "--yes", "--stay-up", "1", &name]);
    out.assert_exit(0, &[]);
    assert_eq!(names(engine, &name).len(), 2);
    // Without one in its place, the kept one is the last that says how it was made.
    let aside = format!("{name}-aside");
    engine.docker(&["rename", &name, &aside]);
    let out = tool(engine, &["--remove-old", "--yes", &name]);
    out.assert_exit(3, &[]);
    assert_eq!(names(engine, &name).len(), 2);
    engine.docker(&["rename", &aside, &name]);
    tool(engine, &["--remove-old", "--yes", &name]).good();
    assert_eq!(names(engine, &name), [name.as_str()]);
    assert_eq!(starts(engine, &name, 3), 3);
    engine.remove(&name);
}

#[test]
fn one_that_does_not_run_is_not_started_unless_asked() {
    for engine in [system(), sid()] {
        let image = engine.image("service");
        for (case, verb, options) in [
            ("stopped", "run", ["-d", "--restart=always"].as_slice()),
            ("created", "create", ["--restart=on-failure:3"].as_slice()),
            ("vanishes", "create", ["--rm"].as_slice()),
        ] {
            let name = format!("{}{case}", engine.prefix);
            let mut words = vec![verb, "--name", &name, "--network=none"];
            words.extend(options);
            words.extend([image.as_str(), "--mode=one"]);
            engine.docker(&words);
            engine.docker(&["stop", &name]);
            let before = engine.inspect(&name);
            let out = go(engine, &name);
            assert_eq!(out.code, Some(0), "{case}: {}", out.stderr);
            out.assert_stderr("`--start`");
            let new = engine.inspect(&name);
            assert_eq!(new["State"]["Status"], "created", "{case}");
            assert_eq!(super::service::words(&new), ["--mode=two"]);
            for key in ["RestartPolicy", "AutoRemove"] {
                let (new, before) = (&new["HostConfig"][key], &before["HostConfig"][key]);
                assert_eq!(new, before, "{case}");
            }
            // Its data is the old one's: the volume has the same name.
            let volume = |container: &serde_json::Value| container["Mounts"][0]["Name"].clone();
            assert_eq!(volume(&new), volume(&before));

            let out = tool(
                engine,
                &["--recreate", "--start", "--yes", "--stay-up", "1", &name],
            );
            assert_eq!(out.code, Some(0), "{case}: {}", out.stderr);
            assert!(super::service::running(engine, &name));
            for one in names(engine, &name) {
                engine.remove(&one);
            }
        }
    }
}
