// SPDX-License-Identifier: Apache-2.0

use std::path::PathBuf;
use std::process::{Command, Stdio};

use super::{Engine, Output};

pub fn program() -> PathBuf {
    PathBuf::from(lab::program!("docker-inspect-run"))
}

/// The tool without an engine in its environment.
pub fn command() -> Command {
    let mut command = Command::new(program());
    for name in [
        "DOCKER_HOST",
        "DOCKER_CONTEXT",
        "DOCKER_TLS_VERIFY",
        "DOCKER_CERT_PATH",
    ] {
        command.env_remove(name);
    }
    command.stdin(Stdio::null());
    command
}

/// Runs the tool on an engine.
pub fn tool<S: AsRef<str>>(engine: &Engine, words: &[S]) -> Output {
    let words = words.iter().map(AsRef::as_ref);
    Output::of(command().arg("--host").arg(engine.host()).args(words))
}

/// Recreates a container with the argument that makes it exit.
pub fn recreate_to_fail(engine: &Engine, name: &str) -> Output {
    let flags = "--recreate --yes --stay-up 1 --set-arg mode=fail";
    tool(engine, &Vec::from_iter(flags.split(' ').chain([name])))
}

/// Runs the tool with text on its stdin and no engine.
pub fn tool_with_input(words: &[&str], input: &str) -> Output {
    let mut command = command();
    command.args(words);
    Output::with_input(command, input)
}

/// Runs printed text in a real shell whose `docker` is the engine's.
pub fn run_in_shell(engine: &Engine, text: &str) -> Output {
    // Process substitution is the one thing that needs more than a POSIX shell.
    let shell = if text.contains("<(printf") {
        "bash"
    } else {
        "sh"
    };
    let path = std::env::var("PATH").unwrap();
    let mut command = Command::new(shell);
    command.arg("-c").arg(text);
    command.env("PATH", format!("{}:{path}", engine.client_dir.display()));
    command
        .env("DOCKER_HOST", engine.host())
        .env("DOCKER_CONFIG", &engine.client_dir);
    command
        .env("BARE", "must not be taken")
        .stdin(Stdio::null());
    Output::of(&mut command)
}
