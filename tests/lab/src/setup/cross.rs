// SPDX-License-Identifier: Apache-2.0

//! What builds and runs programs for other systems.

use std::path::PathBuf;

use super::debian_packages;
use crate::error::{LabError, Result};
use crate::helper_build;

/// Checks for a target's standard library. The lab does not change the developer's toolchain.
///
/// # Errors
/// It is not installed.
pub fn require_rust_target(triple: &str) -> Result<()> {
    if helper_build::is_installed(triple) {
        return Ok(());
    }
    Err(LabError::value(format!(
        "the Rust target {triple} is not installed; run `rustup target add {triple}`"
    )))
}

/// Downloads qemu's user-mode emulator into the cache. Installing its package would register it with the kernel.
///
/// # Errors
/// The download fails.
pub fn qemu_arm64() -> Result<PathBuf> {
    Ok(debian_packages("bookworm", &["qemu-user-static"])?.join("usr/bin/qemu-aarch64-static"))
}
