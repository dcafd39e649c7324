// SPDX-License-Identifier: Apache-2.0

//! Chooses between the embedded node helper and one that the user supplies.

use std::path::PathBuf;

use crate::embedded::{Architecture, binary};

#[derive(Clone, Debug, Default)]
pub struct HelperSource {
    /// `--helper-binary`, which overrides the embedded helper.
    pub file: Option<PathBuf>,
}

impl HelperSource {
    /// Returns the helper for an architecture name that [`Architecture::from_name`] accepts.
    pub fn load_binary(&self, architecture: &str) -> Result<Vec<u8>, String> {
        if let Some(file) = &self.file {
            return std::fs::read(file)
                .map_err(|error| format!("cannot read the helper binary {file:?}: {error}"));
        }
        Architecture::from_name(architecture)
            .and_then(binary)
            .map(<[u8]>::to_vec)
            .ok_or_else(|| {
                format!(
                    "this build includes no helper binary for the node architecture \
                     \"{architecture}\""
                )
            })
    }
}
