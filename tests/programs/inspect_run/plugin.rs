// SPDX-License-Identifier: Apache-2.0

//! As a docker subcommand: `docker inspectrun`.

use std::process::Command;

use crate::inspect_run::lab::{Engine, Output, Proxy, When, command, program, sid, trixie};

/// docker with the plugin installed in a configuration folder of its own.
fn docker(engine: &Engine, config: &std::path::Path, words: &[&str]) -> Output {
    let out = Command::new(engine.client_dir.join("docker"))
        .args(words)
        .env("DOCKER_CONFIG", config)
        .env("DOCKER_HOST", engine.host())
        .env("XDG_CACHE_HOME", config.join("cache"))
        .output()
        .unwrap();
    Output::from(out)
}

#[test]
fn it_runs_as_dockers_own_subcommand() {
    for engine in [trixie(), sid()] {
        let config = tempfile::tempdir().unwrap();
        let install = Command::new(program())
            .args(["install-plugin", "--dir"])
            .arg(config.path().join("cli-plugins"))
            .output()
            .unwrap();
        assert!(install.status.success());
        let name = format!("{}other", engine.prefix);
        let out = docker(engine, config.path(), &["inspectrun", "--oneline", &name]).ok();
        assert!(
            out.starts_with("docker run") && out.contains(&format!("--name {name} ")),
            "{out}"
        );
        // docker's own options stand before the name.
        let host = engine.host();
        let out = docker(
            engine,
            config.path(),
            &["-H", &host, "inspectrun", &name, "-o", "argv"],
        )
        .ok();
        assert!(out.starts_with("[\"docker\",\"run\""), "{out}");
        let help = docker(engine, config.path(), &["--help"]).ok();
        assert!(help.contains("inspectrun*"), "{help}");
        let own = docker(engine, config.path(), &["inspectrun", "--help"]).ok();
        assert!(own.contains("--set-arg"), "{own}");
        let begun = &name[..name.len() - 2];
        let completed = docker(engine, config.path(), &["__complete", "inspectrun", begun]).ok();
        assert!(
            completed.contains(&name) && completed.trim_end().ends_with(":4"),
            "{completed}"
        );
        let failed = docker(engine, config.path(), &["inspectrun", "no-such"]);
        failed.assert_exit(1, &[]);
    }
}

#[test]
fn names_are_completed_also_when_the_engine_does_not_answer() {
    let engine = sid();
    let cache = tempfile::tempdir().unwrap();
    let proxy = Proxy::start(&engine.socket, usize::MAX, When::Before, || true);
    let host = format!("unix://{}", proxy.socket.display());
    let name = format!("{}other", engine.prefix);
    let completed = || {
        let out = command()
            .args(["__complete", "--host", &host, &name[..name.len() - 2]])
            .env("XDG_CACHE_HOME", cache.path())
            .output();
        Output::from(out.unwrap()).ok().contains(&name)
    };
    // A busy machine may need more than the moment that it has.
    assert!((0..50).any(|_| completed()));
    drop(proxy);
    assert!(completed());
}

#[test]
fn the_metadata_call_is_what_docker_wants() {
    let out = Output::of(Command::new(program()).arg("docker-cli-plugin-metadata")).ok();
    let data: serde_json::Value = serde_json::from_str(&out).unwrap();
    assert_eq!(data["SchemaVersion"], "0.1.0");
    assert!(
        data["Vendor"]
            .as_str()
            .is_some_and(|vendor| !vendor.is_empty())
    );
}
