// SPDX-License-Identifier: Apache-2.0

//! Checks an entry's test filters, because `cargo test` succeeds when a filter matches nothing.

use std::process::Stdio;

use base::error::ShownError;

use super::entries::Entry;

/// Fails unless the entry selects a test with each of its filters.
pub fn check(entry: &Entry) -> Result<(), ShownError> {
    let arguments = entry.arguments();
    if arguments.first() != Some(&"test") {
        return Ok(());
    }
    let failed = || ShownError::failed(format!("cannot list the tests of \"{}\"", entry.name));
    let output = crate::cargo::cargo()
        .args(&arguments)
        .args((!arguments.contains(&"--")).then_some("--"))
        .arg("--list")
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| failed().caused_by(error))?;
    if !output.status.success() {
        return Err(failed());
    }
    match unmatched(&arguments, &String::from_utf8_lossy(&output.stdout)) {
        None => Ok(()),
        Some(filter) => Err(ShownError::failed(format!(
            "the filter \"{filter}\" of the soak entry \"{}\" matches no test",
            entry.name
        ))
        .with_hint("correct the entry in xtask/src/soak/entries.rs")),
    }
}

/// Returns the first filter among cargo's arguments that matches none of the listed tests.
fn unmatched<'a>(arguments: &[&'a str], listing: &str) -> Option<&'a str> {
    let tests = || listing.lines().filter_map(|it| it.strip_suffix(": test"));
    arguments
        .windows(2)
        .filter(|pair| pair[0] != "--test" && !pair[1].starts_with('-'))
        .map(|pair| pair[1])
        // An entry without a filter must select a test too.
        .chain([""])
        .find(|filter| !tests().any(|test| test.contains(filter)))
}

#[cfg(test)]
mod tests {
    use super::unmatched;

    #[test]
    fn every_filter_must_match_a_test() {
        let arguments = [
            "test",
            "--test",
            "suite",
            "cells::",
            "--",
            "renamed",
            "--nocapture",
        ];
        assert_eq!(
            unmatched(&arguments, "cells::a: test\nrenamed: test\n"),
            None
        );
        assert_eq!(unmatched(&arguments, "cells::a: test\n"), Some("renamed"));
        assert_eq!(
            unmatched(&arguments[..3], "0 tests, 0 benchmarks\n"),
            Some("")
        );
    }
}
