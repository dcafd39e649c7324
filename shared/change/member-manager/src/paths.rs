// SPDX-License-Identifier: Apache-2.0

//! Functions on a node's paths, which are strings because the workstation may run Windows.

pub fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
