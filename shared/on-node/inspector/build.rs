// SPDX-License-Identifier: Apache-2.0

//! Builds `program/` as a static binary for every Linux architecture whose standard library is
//! installed, for the crate to embed. Compression saves each plugin about 1 MB for each architecture.
#![allow(clippy::print_stdout)]

use std::error::Error;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use flate2::{Compression, write::DeflateEncoder};

#[allow(dead_code)]
#[path = "../helper/build.rs"]
mod helper;

fn main() -> Result<(), Box<dyn Error>> {
    for path in [
        "program",
        "../../formats/etcd-files/src",
        "../../formats/kube-objects/src",
        "../../../Cargo.lock",
        "../../../Cargo.toml",
    ] {
        println!("cargo::rerun-if-changed={path}");
    }
    helper::watch_installed_targets();
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    // The build takes a minute, so clippy and the tests share it. OUT_DIR is
    // below TARGET/PROFILE/build, at a depth that cargo does not promise.
    let build_dir = out.ancestors().find(|path| path.ends_with("build"));
    let profile_dir = build_dir.and_then(Path::parent).unwrap_or(&out);
    let target_dir = profile_dir.with_file_name("inspector");
    // Users upload it to their nodes, tests run it on large files, and the demo must build quickly.
    let profile = match env::var("PROFILE")?.as_str() {
        "release" => "dist",
        _ if profile_dir.ends_with("xtask") => "xtask",
        _ => "release",
    };
    let mut embedded = String::from("&[\n");
    for (architecture, triples) in helper::TARGETS {
        // The musl target is listed last. Its binary is smaller and needs no C toolchain.
        let mut installed = triples
            .iter()
            .rev()
            .filter(|triple| helper::is_installed(triple));
        let built = installed.find_map(|triple| {
            let warn = |error: &String| {
                println!("{error}");
                println!(
                    "cargo::warning=the inspector cannot be built for {triple}. Without one for \
                     {architecture}, `recover` copies the files of such nodes. `cargo build -vv` shows the cause"
                );
            };
            build(triple, profile, &target_dir).inspect_err(warn).ok()
        });
        let Some(binary) = built else { continue };
        let path = out.join(format!("etcd-inspector-{architecture}.deflate"));
        let mut encoder = DeflateEncoder::new(fs::File::create(&path)?, Compression::default());
        io::copy(&mut fs::File::open(binary)?, &mut encoder)?;
        encoder.finish()?;
        writeln!(
            embedded,
            "    ({architecture:?}, include_bytes!({path:?})),"
        )?;
    }
    embedded.push(']');
    Ok(fs::write(out.join("embedded.rs"), embedded)?)
}

fn build(triple: &str, profile: &str, target_dir: &Path) -> Result<PathBuf, String> {
    let outer_flags = env::var("CARGO_ENCODED_RUSTFLAGS").unwrap_or_default();
    // A release is only reproducible without the paths of the machine that built it.
    let mut flags: Vec<_> = (outer_flags.split('\u{1f}'))
        .filter(|flag| flag.starts_with("--remap-path-prefix="))
        .collect();
    flags.extend([
        "-Crelocation-model=static",
        "-Ctarget-feature=+crt-static",
        "-Cforce-unwind-tables=no",
    ]);
    if triple.ends_with("-musl") {
        flags.extend(helper::WITH_LLD);
    }
    let manifest = Path::new("program/Cargo.toml");
    let directory = helper::build_in_profile(
        helper::cargo(),
        manifest,
        triple,
        profile,
        &flags,
        target_dir,
    )?;
    Ok(directory.join("etcd-inspector"))
}
