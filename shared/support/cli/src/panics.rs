// SPDX-License-Identifier: Apache-2.0
//! The panic hook of all programs.

use std::io::IsTerminal as _;
use std::panic::Location;

use base::error::ShownError;

use crate::output::Printer;

/// The exit code that means "unknown" or "failed" in all our binaries.
const EXIT_CODE: i32 = 1;

/// Reports a panic on any thread as an ordinary error with exit code 1, instead of a trace and an
/// abort. Call it first in `main`.
#[expect(clippy::exit, reason = "after a panic there is nothing to return to")]
pub fn report_panics() {
    std::panic::set_hook(Box::new(|info| {
        let printer = Printer::new(/* quiet */ false, /* plain */ false);
        if std::io::stderr().is_terminal() {
            // Clear any progress line.
            printer.prompt("\r\x1b[2K");
        }
        printer.error(&internal_error(info.location()));
        std::process::exit(EXIT_CODE);
    }));
}

/// Reports only the location, because a panic message could contain a password.
fn internal_error(location: Option<&Location<'_>>) -> ShownError {
    let position = location.map_or_else(
        || "unknown location".to_owned(),
        |source| {
            let file = strip_registry_directory(source.file());
            format!("{file}:{}", source.line())
        },
    );
    ShownError::failed(format!(
        "internal error (version {}, {position})",
        env!("CARGO_PKG_VERSION")
    ))
    .with_hint("this is a bug; please report this message and the command that you ran")
}

/// Strips the build machine's registry directory from a dependency's source path.
fn strip_registry_directory(file: &str) -> &str {
    let Some((_, registry)) = file.split_once("/registry/src/") else {
        return file;
    };
    registry.split_once('/').map_or(registry, |(_, file)| file)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Set in the process that is to panic.
    const CHILD_VARIABLE: &str = "KUBECTL_ETCD_TEST_OF_PANICS";

    #[test]
    fn a_panic_is_one_sentence_and_exit_code_1() {
        if std::env::var_os(CHILD_VARIABLE).is_some() {
            report_panics();
            panic!("hunter2");
        }
        let (_, module) = module_path!().split_once("::").unwrap();
        let name = format!("{module}::a_panic_is_one_sentence_and_exit_code_1");
        let output = Command::new(std::env::current_exe().unwrap())
            .args([name.as_str(), "--exact", "--nocapture"])
            .env(CHILD_VARIABLE, "1")
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        assert!(stderr.starts_with("error: internal error"), "{stderr}");
        assert!(
            stderr.contains("panics.rs:") && stderr.contains("please report"),
            "{stderr}"
        );
        for forbidden in ["panicked at", "RUST_BACKTRACE", "hunter2"] {
            assert!(!stderr.contains(forbidden), "{stderr}");
        }
    }

    #[test]
    fn the_cargo_registry_directory_is_stripped() {
        for (file, want) in [
            ("shared/src/lib.rs", "shared/src/lib.rs"),
            (
                "/home/me/.cargo/registry/src/index.crates.io-1949cf8c/url-2.5.8/src/lib.rs",
                "url-2.5.8/src/lib.rs",
            ),
        ] {
            assert_eq!(strip_registry_directory(file), want);
        }
    }
}
