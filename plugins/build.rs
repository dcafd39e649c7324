// SPDX-License-Identifier: Apache-2.0

//! The build script of the three binaries. It makes Linux release builds smaller, and unlike
//! settings in `.cargo/config.toml`, it also applies to `cargo install --git`.

use std::process::Command;
use std::{env, fs};

fn main() {
    println!("cargo::rerun-if-changed=../no-unwind-tables.ld");
    if variable("PROFILE") != "release" || variable("CARGO_CFG_TARGET_OS") != "linux" {
        return;
    }
    let script = format!(
        "-T{}/../no-unwind-tables.ld",
        variable("CARGO_MANIFEST_DIR")
    );
    let discard_unwind_tables = ["-Wl,--no-eh-frame-hdr", &script];
    let merge_identical_functions = ["-Wl,--icf=all"];
    // glibc reads these only from 2.36 on, so the probe also has to run.
    let pack_relocations = ["-Wl,-z,pack-relative-relocs"];
    for arguments in [
        &discard_unwind_tables[..],
        &merge_identical_functions,
        &pack_relocations,
    ] {
        if linker_accepts(arguments) && (arguments != pack_relocations || probe_runs()) {
            for argument in arguments {
                println!("cargo::rustc-link-arg-bins={argument}");
            }
        }
    }
}

/// Links an empty program, because GNU ld, lld and mold each accept different options.
fn linker_accepts(arguments: &[&str]) -> bool {
    let directory = variable("OUT_DIR");
    let source = format!("{directory}/probe.rs");
    let mut rustc = Command::new(variable("RUSTC"));
    rustc
        .args([
            &source,
            "-Cpanic=abort",
            "--out-dir",
            &directory,
            "--target",
            &variable("TARGET"),
        ])
        .args(variable("CARGO_ENCODED_RUSTFLAGS").split_terminator('\u{1f}'))
        .args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")))
        .args(
            arguments
                .iter()
                .map(|argument| format!("-Clink-arg={argument}")),
        );
    fs::write(source, "fn main() {}").is_ok() && rustc.status().is_ok_and(|status| status.success())
}

fn probe_runs() -> bool {
    let mut probe = Command::new(format!("{}/probe", variable("OUT_DIR")));
    variable("HOST") == variable("TARGET") && probe.status().is_ok_and(|status| status.success())
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}
