// SPDX-License-Identifier: Apache-2.0

use std::io::IsTerminal as _;
use std::panic::Location;

use base::error::ShownError;

use crate::output::Printer;

/// "Could not tell" or "failed" in every program of ours.
const EXIT_CODE: i32 = 1;

/// Makes a panic on any thread end the program as every other failure does: one sentence, a hint and
/// exit code 1, where Rust would print a trace and abort. For the first line of a `main`.
#[expect(clippy::exit, reason = "after a panic there is nothing to return to")]
pub fn report_panics() {
    std::panic::set_hook(Box::new(|info| {
        let printer = Printer::new(false, false);
        if std::io::stderr().is_terminal() {
            // A progress line may stand there.
            printer.prompt("\r\x1b[2K");
        }
        printer.error(&fault(info.location()));
        std::process::exit(EXIT_CODE);
    }));
}

/// The place alone: a panic's own text may hold anything, a password included.
fn fault(location: Option<&Location<'_>>) -> ShownError {
    let place = location.map_or_else(
        || "unknown location".to_owned(),
        |at| format!("{}:{}", source(at.file()), at.line()),
    );
    ShownError::failed(format!(
        "internal error (version {}, {place})",
        env!("CARGO_PKG_VERSION")
    ))
    .hinted("this is a bug; please report this message and the command that you ran")
}

/// A file of a dependency without the folders of the machine that built the program.
fn source(file: &str) -> &str {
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
    const CHILD: &str = "KUBECTL_ETCD_TEST_OF_PANICS";

    #[test]
    fn a_panic_is_one_sentence_and_exit_code_1() {
        if std::env::var_os(CHILD).is_some() {
            report_panics();
            panic!("hunter2");
        }
        let (_, module) = module_path!().split_once("::").unwrap();
        let name = format!("{module}::a_panic_is_one_sentence_and_exit_code_1");
        let output = Command::new(std::env::current_exe().unwrap())
            .args([name.as_str(), "--exact", "--nocapture"])
            .env(CHILD, "1")
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{said}");
        assert!(said.starts_with("error: internal error"), "{said}");
        assert!(
            said.contains("panics.rs:") && said.contains("please report"),
            "{said}"
        );
        for never in ["panicked at", "RUST_BACKTRACE", "hunter2"] {
            assert!(!said.contains(never), "{said}");
        }
    }

    #[test]
    fn the_building_machines_folders_are_left_out() {
        for (file, want) in [
            ("shared/src/lib.rs", "shared/src/lib.rs"),
            (
                "/home/me/.cargo/registry/src/index.crates.io-1949cf8c/url-2.5.8/src/lib.rs",
                "url-2.5.8/src/lib.rs",
            ),
        ] {
            assert_eq!(source(file), want);
        }
    }
}
