// SPDX-License-Identifier: Apache-2.0

use std::path::PathBuf;

use super::{conda_packages, debian_packages};
use crate::error::Result;

const RUST: &str = "1.94.0";

/// What builds and runs an arm64 program without changing the developer's toolchain.
#[derive(Debug)]
pub struct Arm64Tools {
    /// The directory with `cargo` and `rustc`.
    pub rust: PathBuf,
    /// qemu's user-mode emulator.
    pub qemu: PathBuf,
}

impl Arm64Tools {
    /// Downloads them into the cache. Installing qemu's package would register it with the kernel.
    ///
    /// # Errors
    /// A download fails.
    pub fn get() -> Result<Self> {
        let rust = conda_packages(&[
            &format!("rust=={RUST}"),
            &format!("rust-std-aarch64-unknown-linux-gnu=={RUST}"),
        ])?;
        let qemu = debian_packages("bookworm", &["qemu-user-static"])?;
        Ok(Self {
            rust: rust.join("bin"),
            qemu: qemu.join("usr/bin/qemu-aarch64-static"),
        })
    }
}
