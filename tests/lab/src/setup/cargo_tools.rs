// SPDX-License-Identifier: Apache-2.0

//! Cargo's companion tools, prebuilt by conda-forge because compiling them takes minutes.

use std::path::PathBuf;

use super::conda_packages;
use crate::error::Result;

/// The release of cargo-deny that `deny.toml` is written for.
///
/// # Errors
/// When it cannot be downloaded.
pub fn cargo_deny() -> Result<PathBuf> {
    Ok(conda_packages(&["cargo-deny==0.19.0"])?.join("bin/cargo-deny"))
}

/// The release of cargo-nextest that `.config/nextest.toml` is written for.
///
/// # Errors
/// When it cannot be downloaded.
pub fn cargo_nextest() -> Result<PathBuf> {
    Ok(conda_packages(&["cargo-nextest==0.9.132"])?.join("bin/cargo-nextest"))
}
