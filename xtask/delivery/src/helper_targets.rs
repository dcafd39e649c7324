// SPDX-License-Identifier: Apache-2.0

//! Adds the Rust targets for which the node helper is built.

use std::ffi::OsStr;
use std::io::ErrorKind;
use std::process::Command;

use crate::helper_build::{TARGETS, is_installed};
use cli::output::Printer;

/// Adds a target for each node architecture that has none. A failure only limits the plugins, so the
/// installation continues.
pub fn add_missing(printer: Printer) {
    for (architecture, triples) in TARGETS {
        // The musl targets are the ones that `cargo xtask dist` uses too.
        let musl = triples.iter().find(|triple| triple.ends_with("-musl"));
        let Some(triple) = musl.filter(|_| !triples.iter().any(|triple| is_installed(triple)))
        else {
            continue;
        };
        printer.note(&format!(
            "adding the Rust target for {architecture} nodes: `rustup target add {triple}`"
        ));
        if let Err(cause) = add("rustup".as_ref(), triple, is_installed) {
            printer.warning(&format!(
                "the plugins will have no helper for {architecture} nodes, because {cause}. On such \
                 nodes, `--ssh`, helper pods, replacement and recovery will not work. Health checks \
                 through `--endpoints`, a port-forward or a Docker engine will. To fix this, install \
                 Rust's standard library for {triple} and run this command again."
            ));
        }
    }
}

fn add(rustup: &OsStr, triple: &str, is_installed: impl Fn(&str) -> bool) -> Result<(), String> {
    match Command::new(rustup)
        .args(["target", "add", triple])
        .status()
    {
        Ok(status) if !status.success() => Err(format!("rustup failed ({status})")),
        Ok(_) if !is_installed(triple) => Err("rustup does not manage this compiler".to_owned()),
        Ok(_) => Ok(()),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            Err("rustup is not installed".to_owned())
        }
        Err(error) => Err(format!("rustup could not be started: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `true` and `false` stand in for rustup, so that the developer's toolchain is not changed.
    #[test]
    fn a_target_counts_as_added_only_if_the_compiler_has_it() {
        for (rustup, is_there, cause) in [
            ("true", true, None),
            ("true", false, Some("rustup does not manage this compiler")),
            ("false", false, Some("rustup failed (exit status: 1)")),
            ("/no/rustup", false, Some("rustup is not installed")),
        ] {
            let result = add(rustup.as_ref(), "aarch64-unknown-linux-musl", |_| is_there);
            assert_eq!(result.err().as_deref(), cause);
        }
    }
}
