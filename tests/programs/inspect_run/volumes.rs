// SPDX-License-Identifier: Apache-2.0

//! Volumes keep their data: the printed command and `--recreate` mount the same ones, however
//! their paths were typed.

use std::collections::BTreeMap;

use serde_json::json;

use crate::inspect_run::lab::{Engine, run_in_shell, sid, system, tool};

/// Where the volume's data lies and whether it can be written to, by where it is mounted.
fn mounted(engine: &Engine, container: &str) -> BTreeMap<String, (String, bool)> {
    let inspect = engine.inspect(container);
    let mounts = inspect["Mounts"].as_array().unwrap().iter();
    mounts
        .map(|mount| {
            let text = |key: &str| mount[key].as_str().unwrap_or_default().to_owned();
            let entry = (text("Source"), mount["RW"].as_bool().unwrap());
            (text("Destination"), entry)
        })
        .collect()
}

/// The command makes a container with the same volumes, and so does making it anew.
fn keeps_its_volumes(engine: &Engine, name: &str) {
    let copy = format!("{name}-copy");
    let old = mounted(engine, name);
    assert!(!old.is_empty());
    let out = tool(engine, &["--create", "--name", &copy, name]);
    assert_eq!((out.code, out.warnings()), (Some(0), vec![]));
    let ran = run_in_shell(engine, &out.stdout);
    assert_eq!(ran.code, Some(0), "{}\n{}", out.stdout, ran.stderr);
    assert_eq!(mounted(engine, &copy), old, "{}", out.stdout);
    engine.remove(&copy);
    let out = tool(
        engine,
        &[
            "--recreate",
            "--yes",
            "--stay-up",
            "1",
            "--remove-old",
            name,
        ],
    );
    out.assert_exit(0, &[]);
    assert_eq!(mounted(engine, name), old);
    engine.remove(name);
}

#[test]
fn paths_may_be_typed_in_any_way() {
    for engine in [system(), sid()] {
        let named = format!("{}vol:/data/", engine.prefix);
        let other = format!("{}other:ro", engine.prefix);
        let cases: [&[&str]; 7] = [
            &["-v", "/anon/"],
            &["-v", "//anon/./deep/../x"],
            // The image has a volume at this place.
            &["-v", &named],
            &["--mount", "type=volume,dst=/x/"],
            &["--mount", "type=volume,dst=/data/"],
            &["--mount", "type=volume,dst=/y/../z", "-v", "/y/"],
            &["--volumes-from", &other, "-v", "/from/"],
        ];
        for (index, options) in cases.iter().enumerate() {
            let name = format!("{}typed-{index}", engine.prefix);
            let mut words = vec!["run", "-d", "--name", &name];
            words.extend(*options);
            // `sleep` as process 1 does not hear SIGTERM.
            words.extend(["--stop-timeout", "1", "--entrypoint", "/bin/sleep"]);
            let image = engine.image("service");
            words.extend([image.as_str(), "1000"]);
            engine.docker(&words);
            keeps_its_volumes(engine, &name);
        }
    }
}

#[test]
fn a_path_alone_among_the_binds_is_a_volume() {
    for engine in [system(), sid()] {
        let name = format!("{}alone", engine.prefix);
        let body = json!({
            "Image": engine.image("plain"),
            "Cmd": ["/bin/sleep", "1000"],
            "HostConfig": { "Binds": ["/alone"] },
        });
        engine
            .post(&format!("/containers/create?name={name}"), &body)
            .unwrap();
        let fresh = tool(engine, &["--fresh-volumes", &name]);
        fresh.assert_stdout("--volume /alone ");
        fresh.assert_stderr("HostConfig.Binds");
        engine.start(&name).unwrap();
        keeps_its_volumes(engine, &name);
    }
}
