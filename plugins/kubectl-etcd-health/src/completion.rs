// SPDX-License-Identifier: Apache-2.0

//! Shell completion of argument values.

use std::ffi::OsString;

use clap::Command;
use clap_complete::ArgValueCandidates;
use cli::completion::attach;
use cluster::completion::{access_flags, ids};

/// Adds value completers to the command tree. `words` is the command line typed so far.
pub fn with_completers(tree: Command, words: &[OsString]) -> Command {
    attach(tree, &|id| match id {
        "id" => Some(ArgValueCandidates::new(ids)),
        _ => access_flags(id, words),
    })
}
