// SPDX-License-Identifier: Apache-2.0

//! Runs the command that is printed for saved output of `podman inspect`.

use serde_json::Value;

use crate::inspect_run::lab::{differences, podman, run_in_shell, tool_with_input};

#[test]
fn the_printed_command_starts_the_same_container_in_podman() {
    let engine = podman();
    let client = format!(
        "podman() {{ env -u DOCKER_CONFIG podman --url {} \"$@\"; }}",
        engine.host()
    );
    let run = |script: &str| run_in_shell(engine, &format!("{client}\n{script}")).ok();
    let (prefix, image) = (&engine.prefix, engine.image("cmd"));
    let name = format!("{prefix}saved");
    let many = format!(
        "--network {prefix}net --publish 127.0.0.1:18391:80 --volume {prefix}vol:/data:ro \
         --tmpfs /tmp --env 'A=b c' --cap-add NET_RAW --cap-drop CHOWN --stop-signal SIGINT \
         --annotation team=db --log-driver k8s-file --log-opt max-size=1mb"
    );
    for options in ["", &many] {
        let start_and_inspect = |command: &str| {
            run(command);
            let saved = run(&format!("podman inspect {name}"));
            run(&format!("podman rm --force --time 0 {name}"));
            saved
        };
        let saved = start_and_inspect(&format!("podman run -d --name {name} {options} {image}"));
        let input = saved.clone() + &run(&format!("podman image inspect {image}"));
        let command = tool_with_input(&["--strict", "-"], &input).ok();
        assert!(command.starts_with("podman run "), "{command}");
        let [old, new] = [saved, start_and_inspect(&command)].map(|text| comparable(&text));
        assert_eq!(new["State"]["Running"], true);
        assert_eq!(old["BoundingCaps"], new["BoundingCaps"]);
        assert_eq!(differences(&old, &new), [""; 0], "{command}");
    }
}

/// Parses inspect output without the container's ID, creation time and command line.
fn comparable(saved: &str) -> Value {
    let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap()[0].take();
    let id = parse(saved)["Id"].as_str().unwrap().to_owned();
    let placeholder = "000000000000";
    let mut container = parse(
        &saved
            .replace(&id, placeholder)
            .replace(&id[..12], placeholder),
    );
    container["Config"]["CreateCommand"].take();
    container["Config"]["Annotations"]["io.kubernetes.cri-o.Created"].take();
    container
}
