// SPDX-License-Identifier: Apache-2.0

//! Shell completion of argument values.

use std::ffi::OsString;

use clap::Command;
use clap_complete::{ArgValueCandidates, CompletionCandidate};
use cli::completion::attach;
use cluster::completion::{access_flags, ids, members};
use diagnosis::upgrade::UpgradeTarget;

/// Adds value completers to the command tree. `words` is the command line typed so far.
pub fn with_completers(tree: Command, words: &[OsString]) -> Command {
    attach(tree, &|id| match id {
        "id" => Some(ArgValueCandidates::new(ids)),
        "upgrade_to" => Some(ArgValueCandidates::new(|| {
            Vec::from(UpgradeTarget::NAMES.map(CompletionCandidate::new))
        })),
        "node" => Some(members(words)),
        _ => access_flags(id, words),
    })
}
