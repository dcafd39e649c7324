// SPDX-License-Identifier: Apache-2.0

//! Describes a trial start of a program.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Account {
    pub user: u32,
    pub group: u32,
    pub groups: Vec<u32>,
}

/// A run of a program in a new directory, which is deleted afterwards.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Trial {
    pub program: String,
    pub arguments: Vec<String>,
    /// `NAME=value`.
    pub environment: Vec<String>,
    pub user: Option<Account>,
    /// The name and the content of a file to create in the directory.
    pub file: Option<(String, String)>,
    /// The program is killed when it prints one of these.
    pub goals: Vec<String>,
    /// The space that the program needs.
    pub bytes: u64,
    /// Where to create the directory if no temporary directory can take it.
    pub spare_directory: Option<String>,
}

/// The settings can hold a token.
impl std::fmt::Debug for Trial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.program)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum TrialEnd {
    /// With the line that has the goal.
    Reached(String),
    /// With the first and the last lines of its output.
    Exited(Vec<String>),
    TimedOut,
}
