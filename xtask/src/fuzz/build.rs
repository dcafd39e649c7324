// SPDX-License-Identifier: Apache-2.0

use std::path::{Path, PathBuf};

/// What cargo-fuzz passes as well. All of it is there in a stable compiler; only a sanitizer
/// would need a nightly one, and there is no unsafe code in the readers for it to watch.
const FLAGS: &[&str] = &[
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
    "-Ccodegen-units=1",
    "--cfg=fuzzing",
];

/// Builds the targets and gives the folder they are in.
pub fn build(root: &Path) -> Result<PathBuf, String> {
    let host = delivery::dist::host().map_err(|error| error.one_line())?;
    let target_dir = root.join("target/fuzz/build");
    let built = delivery::cargo::cargo()
        .args(["build", "--release", "--locked", "--manifest-path"])
        .arg(root.join("fuzz/Cargo.toml"))
        // Named, so that what runs while building goes without the flags.
        .args(["--target", &host])
        .env("CARGO_TARGET_DIR", &target_dir)
        .env("CARGO_ENCODED_RUSTFLAGS", FLAGS.join("\u{1f}"))
        .status()
        .map_err(|error| error.to_string())?;
    if !built.success() {
        return Err(
            "the targets in fuzz/ do not build (see cargo's error above; libFuzzer needs a C++ compiler)".to_owned(),
        );
    }
    Ok(target_dir.join(host).join("release"))
}
