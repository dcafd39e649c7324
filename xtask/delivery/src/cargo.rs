// SPDX-License-Identifier: Apache-2.0

use std::process::Command;

/// What `cargo run` tells this program about itself.
const OWN: &[&str] = &["CARGO_MANIFEST_", "CARGO_PKG_"];

/// The cargo that runs this program, as a person would call it.
///
/// Without what it told us about ourselves: ring's build script asks to be run again when
/// `CARGO_MANIFEST_DIR` or `CARGO_PKG_NAME` changes, and all that speaks TLS would be built twice.
pub fn cargo() -> Command {
    tool(env!("CARGO"))
}

/// A program that calls cargo, with the same environment as [`cargo`].
pub fn tool(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        let is_own = |name: &str| OWN.iter().any(|prefix| name.starts_with(prefix));
        if name.to_str().is_some_and(is_own) {
            command.env_remove(name);
        }
    }
    command
}
