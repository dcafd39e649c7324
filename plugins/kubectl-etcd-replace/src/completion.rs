// SPDX-License-Identifier: Apache-2.0
//! Provides the values for shell completion.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Command;
use clap_complete::ArgValueCandidates;
use cli::completion::{attach, flag_value};
use cluster::completion::{access_flags, members};

/// Adds the completion of member names and access flags, given the `words` typed so far.
pub fn command(tree: Command, words: &[OsString]) -> Command {
    let kubeconfig = flag_value(words, "--kubeconfig").map(PathBuf::from);
    let context = flag_value(words, "--context");
    attach(tree, &|id| match id {
        "name" => {
            let (kubeconfig, context) = (kubeconfig.clone(), context.clone());
            Some(ArgValueCandidates::new(move || {
                members(kubeconfig.clone(), context.clone())
            }))
        }
        _ => access_flags(id, words),
    })
}
