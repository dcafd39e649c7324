// SPDX-License-Identifier: Apache-2.0

//! The files outside a container's volumes go only with `--discard-files`.

use super::service::{GO, assert_as_before, go, names, running, service};
use crate::inspect_run::lab::{podman, system, tool};

#[test]
fn they_are_neither_left_behind_nor_removed_without_consent() {
    for engine in [system(), podman()] {
        let name = service(engine, "layer", &[]);
        engine.docker(&[
            "exec",
            &name,
            "sh",
            "-c",
            "echo a >/etc/key; echo b >/tmp/db",
        ]);
        let before = engine.inspect(&name);
        let listed = ["/etc/key, /tmp/db", "--discard-files"];
        go(engine, &name).assert_exit(3, &listed);
        tool(engine, &[&GO[..], &["--remove-old", &name]].concat()).assert_exit(3, &listed);
        assert_as_before(engine, &name, &before);

        tool(engine, &[&GO[..], &["--discard-files", &name]].concat())
            .assert_exit(0, &["only it has /etc/key, /tmp/db"]);
        tool(engine, &["--remove-old", "--yes", &name]).assert_exit(3, &listed);
        assert_eq!(names(engine, &name).len(), 2);
        tool(engine, &["--remove-old", "--yes", "--discard-files", &name]).assert_exit(0, &[]);
        assert_eq!(names(engine, &name), [name.as_str()]);
        engine.remove(&name);
    }
}

#[test]
fn what_the_engine_has_created_needs_no_consent() {
    let engine = system();
    let file = engine.files.dir.join("mounted");
    std::fs::write(&file, "a").unwrap();
    let mount = format!("{}:/new/directory/file", file.display());
    let options = [
        "--tmpfs",
        "/scratch",
        "--workdir",
        "/work/here",
        "-v",
        &mount,
    ];
    let name = service(engine, "ordinary", &options);
    engine.docker(&["exec", &name, "sh", "-c", "echo a >/scratch/a"]);
    tool(engine, &[&GO[..], &["--remove-old", &name]].concat()).assert_exit(0, &[]);
    engine.remove(&name);
}

#[test]
fn a_file_that_is_written_during_the_stop_brings_the_old_one_back() {
    let engine = system();
    let name = format!("{}flushing", engine.prefix);
    let script = "trap 'echo a >/dump; exit' TERM; echo ready; while :; do sleep 0.1; done";
    let image = engine.image("entry");
    engine.docker(&[
        "run",
        "-d",
        "--network=none",
        "--name",
        &name,
        &image,
        script,
    ]);
    lab::eventually("the trap", || {
        lab::require(engine.docker(&["logs", &name]).contains("ready"), "not yet")
    });
    let id = engine.inspect(&name)["Id"].clone();
    tool(engine, &["--recreate", "--remove-old", "--yes", &name]).assert_exit(3, &["/dump"]);
    assert!(engine.inspect(&name)["Id"] == id && running(engine, &name));
    engine.remove(&name);
}
