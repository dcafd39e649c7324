// SPDX-License-Identifier: Apache-2.0

//! File operations whose errors name the path.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::error::{LabError, Result};

pub(crate) fn read(path: impl AsRef<Path>) -> Result<String> {
    fs::read_to_string(&path).map_err(LabError::file("read", path))
}

pub(crate) fn write(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> Result<()> {
    fs::write(&path, content).map_err(LabError::file("write", path))
}

pub(crate) fn copy(path: impl AsRef<Path>, to: impl AsRef<Path>) -> Result<()> {
    fs::copy(&path, to)
        .map(drop)
        .map_err(LabError::file("copy", path))
}

pub(crate) fn set_mode(path: impl AsRef<Path>, mode: u32) -> Result<()> {
    fs::set_permissions(&path, Permissions::from_mode(mode)).map_err(LabError::file("change", path))
}

pub(crate) fn create_dir(path: impl AsRef<Path>) -> Result<()> {
    fs::create_dir_all(&path).map_err(LabError::file("create", path))
}

pub(crate) fn create_parent(path: &Path) -> Result<()> {
    path.parent().map_or(Ok(()), create_dir)
}
