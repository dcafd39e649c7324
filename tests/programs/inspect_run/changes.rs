// SPDX-License-Identifier: Apache-2.0

//! Changes on the way, comparison, redaction, saved files.

use lab::assert_contains;

use crate::inspect_run::lab::{Engine, run_in_shell, sid, system, tool, tool_with_input};

/// A member of a cluster as people start it.
fn etcd(engine: &Engine, name: &str) -> String {
    let name = format!("{}{name}", engine.prefix);
    engine.docker(&[
        "create",
        "--name",
        &name,
        "-e",
        "ETCD_INITIAL_CLUSTER_STATE=new",
        "-e",
        "DB_PASSWORD=hunter2",
        "-l",
        "app=etcd",
        "-v",
        "/anon",
        &engine.image("plain"),
        "/bin/etcd",
        "--name",
        "n1",
        "--initial-cluster-state=new",
        "--data-dir",
        "/data",
        "--enable-v2",
    ]);
    name
}

#[test]
fn one_argument_is_changed_and_said() {
    for engine in [system(), sid()] {
        let name = etcd(engine, "change");
        let copy = format!("{name}-copy");
        let out = tool(
            engine,
            &[
                "--create",
                "--name",
                &copy,
                "--set-arg",
                "initial-cluster-state=existing",
                "--set-arg",
                "--data-dir=/other",
                "--unset-arg",
                "enable-v2",
                "--set-env",
                "NEW=a b",
                "--set-label",
                "app=two",
                "--image",
                &engine.image("cmd"),
                &name,
            ],
        );
        out.assert_exit(0, &[]);
        for said in [
            "--initial-cluster-state=new -> --initial-cluster-state=existing",
            "ETCD_INITIAL_CLUSTER_STATE=new -> ETCD_INITIAL_CLUSTER_STATE=existing",
            "--data-dir /data -> --data-dir /other",
            "removed --enable-v2",
            "added NEW=a b",
            "app=etcd -> app=two",
        ] {
            assert!(out.stderr.contains(said), "{said}\n{}", out.stderr);
        }
        let ran = run_in_shell(engine, &out.stdout);
        assert_eq!(ran.code, Some(0), "{}\n{}", out.stdout, ran.stderr);
        let config = engine.inspect(&copy)["Config"].clone();
        assert_eq!(
            config["Cmd"],
            serde_json::json!([
                "/bin/etcd",
                "--name",
                "n1",
                "--initial-cluster-state=existing",
                "--data-dir",
                "/other"
            ])
        );
        let env = config["Env"].to_string();
        assert_contains(&env, "STATE=existing");
        assert_contains(&env, "NEW=a b");
        assert_eq!(config["Labels"]["app"], "two");
        assert_eq!(config["Image"], engine.image("cmd"));
        // The new image's own default is there, not the old one's.
        assert_contains(&env, "PATH=/bin\"");

        let diff = tool(engine, &["--diff", &copy, &name]).ok();
        for field in [
            "Config.Cmd",
            "Config.Env[NEW]: (absent) -> \"a b\"",
            "Config.Labels[app]: \"etcd\" -> \"two\"",
            "Image: ",
        ] {
            assert!(diff.contains(field), "{field}\n{diff}");
        }
        assert!(!diff.contains("HostConfig.Memory"), "{diff}");
        let same = tool(engine, &["--diff", &name, &name]);
        assert_eq!((same.code, same.stdout.as_str()), (Some(0), ""));
        let own = tool(engine, &[&name, "--set-env", "A=1", "--diff"]).ok();
        assert_contains(&own, "Config.Env[A]: (absent) -> \"1\"");
        assert_contains(&own, "Mounts[/anon]");
        // The new image's part is in it.
        let image = engine.image("cmd");
        let own = tool(engine, &[&name, "--image", &image, "--diff"]).ok();
        assert!(
            own.contains("Config.Env[PATH]: (absent) -> \"/bin\"")
                && own.matches("Config.Image").count() == 1,
            "{own}"
        );
        engine.remove(&name);
        engine.remove(&copy);
    }
}

#[test]
fn a_change_that_matches_nothing_is_an_error() {
    let engine = sid();
    let name = etcd(engine, "nomatch");
    for change in [["--unset-arg", "no-such"], ["--unset-env", "NO_SUCH"]] {
        let out = tool(engine, &[&change[..], &[&name]].concat());
        assert_eq!(
            (out.code, out.stdout.as_str()),
            (Some(1), ""),
            "{}",
            out.stderr
        );
        out.assert_stderr("nothing to change");
    }
    // The README's example adds a flag that the member does not have.
    let added = tool(engine, &["--set-arg", "log-level=debug", &name]).ok();
    assert_contains(&added, "--log-level=debug");
    engine.remove(&name);
}

#[test]
fn a_value_that_begins_with_a_dash_and_one_that_is_not_set() {
    let engine = sid();
    let [name, other] = ["dash", "dash-other"].map(|name| format!("{}{name}", engine.prefix));
    let image = engine.image("plain");
    for (name, variable) in [(&name, "BARE"), (&other, "BARE=")] {
        engine.docker(&[
            "create", "--name", name, "-e", variable, &image, "/bin/p", "--offset", "-5", "--on",
        ]);
    }
    let set = tool(engine, &["-o", "argv", "--set-arg", "offset=7", &name]).ok();
    assert!(set.ends_with("\"--offset\",\"7\",\"--on\"]\n"), "{set}");
    let unset = tool(engine, &["-o", "argv", "--unset-arg", "offset", &name]).ok();
    assert!(unset.ends_with("\"/bin/p\",\"--on\"]\n"), "{unset}");
    let diff = tool(engine, &[&name, "--diff", &other]).ok();
    assert_contains(&diff, "Config.Env[BARE]: null -> \"\"");
    for one in [&name, &other] {
        engine.remove(one);
    }
}

#[test]
fn secrets_are_masked_in_every_format() {
    let engine = sid();
    let name = etcd(engine, "secret");
    for format in ["shell", "argv", "compose", "json"] {
        let out = tool(engine, &["--redact", "-o", format, &name]);
        out.assert_exit(0, &[]);
        lab::assert_lacks(&out.stdout, "hunter2");
        lab::assert_lacks(&out.stderr, "hunter2");
        out.assert_stdout("REDACTED");
        out.assert_stderr("1 value is redacted");
    }
    engine.remove(&name);
}

#[test]
fn what_is_said_beside_the_command_shows_no_secret_either() {
    let engine = sid();
    let (name, other) = (etcd(engine, "aside"), etcd(engine, "aside-other"));
    let out = tool(engine, &["--set-env", "DB_PASSWORD=swordfish", &name]);
    out.assert_exit(0, &["DB_PASSWORD=REDACTED -> DB_PASSWORD=REDACTED"]);
    out.assert_stdout("swordfish");
    let words = [
        "--redact",
        "--set-env",
        "DB_PASSWORD=swordfish",
        "--diff",
        &other,
        &name,
    ];
    let out = tool(engine, &words);
    out.assert_stdout("Config.Env[DB_PASSWORD]: \"REDACTED\" -> \"REDACTED\"");
    for text in [&out.stdout, &out.stderr] {
        lab::assert_lacks(&text, "hunter2");
        lab::assert_lacks(&text, "swordfish");
    }
    for one in [&name, &other] {
        engine.remove(one);
    }
}

#[test]
fn two_containers_of_one_file_are_compared() {
    let engine = sid();
    let (name, other) = (etcd(engine, "left"), format!("{}other", engine.prefix));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("both.json");
    let both = engine.docker(&["inspect", &name, &other, &engine.image("plain")]);
    // As some shells write it.
    std::fs::write(&file, format!("\u{feff}{both}")).unwrap();
    let file = file.to_str().unwrap();
    let saved = tool_with_input(&["--file", file, &name, "--diff", &other], "").ok();
    assert_eq!(saved, tool(engine, &[&name, "--diff", &other]).ok());
    // The image beside them is taken too.
    let out = tool_with_input(&["--file", file, &name], "");
    assert_eq!(out.warnings(), Vec::<&str>::new());
    engine.remove(&name);
}

#[test]
fn anonymous_volumes_keep_their_data_unless_fresh() {
    let engine = sid();
    let name = etcd(engine, "volume");
    let volume = engine.inspect(&name)["Mounts"][0]["Name"]
        .as_str()
        .unwrap()
        .to_owned();
    let kept = tool(engine, &[&name]).ok();
    assert_contains(&kept, &format!("--volume {volume}:/anon"));
    let fresh = tool(engine, &["--fresh-volumes", &name]).ok();
    assert!(
        !fresh.contains(&volume) && fresh.contains("--volume /anon"),
        "{fresh}"
    );
    engine.remove(&name);
}

#[test]
fn a_bundle_from_a_node_gives_the_same_command() {
    for engine in [system(), sid()] {
        let name = format!("{}bundle", engine.prefix);
        engine.docker(&[
            "create",
            "--name",
            &name,
            "-e",
            "A=$x",
            "-m",
            "64m",
            "--network",
            &format!("{}net", engine.prefix),
            &engine.image("full"),
            "sleep",
            "5",
        ]);
        let asked = tool(engine, &["--fresh-volumes", &name]).ok();
        let dir = tempfile::tempdir().unwrap();
        let (container, image) = (dir.path().join("c.json"), dir.path().join("i.json"));
        std::fs::write(&container, engine.docker(&["inspect", &name])).unwrap();
        std::fs::write(
            &image,
            engine.docker(&["image", "inspect", &engine.image("full")]),
        )
        .unwrap();
        let image = image.to_str().unwrap();
        let saved = tool_with_input(
            &[
                "--fresh-volumes",
                "--file",
                container.to_str().unwrap(),
                "--image-file",
                image,
            ],
            "",
        );
        // Only the engine's own defaults are unknown to a file.
        let without = |text: &str| {
            let lines = text.lines().filter(|line| {
                !["--runtime", "--cgroupns"]
                    .iter()
                    .any(|word| line.contains(word))
            });
            lines.map(str::to_owned).collect::<Vec<_>>()
        };
        assert_eq!(without(&saved.ok()), without(&asked));
        let alone = tool_with_input(&["-"], &std::fs::read_to_string(&container).unwrap());
        assert!(
            alone
                .warnings()
                .iter()
                .any(|line| line.contains("--image-file")),
            "{}",
            alone.stderr
        );
        engine.remove(&name);
    }
}

#[test]
fn all_containers_at_once() {
    let engine = sid();
    let name = etcd(engine, "all");
    let shell = tool(engine, &["--all", "--oneline"]).ok();
    assert!(
        shell
            .lines()
            .any(|line| line.contains(&format!("--name {name} "))),
        "{shell}"
    );
    let argv = tool(engine, &["--all", "-o", "argv"]).ok();
    let list: Vec<Vec<String>> = serde_json::from_str(&argv).unwrap();
    assert!(list.iter().any(|words| words.contains(&name)));
    engine.remove(&name);
}
