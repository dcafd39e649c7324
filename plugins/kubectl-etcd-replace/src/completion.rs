// SPDX-License-Identifier: Apache-2.0
//! Provides the values for shell completion.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Command;
use clap_complete::ArgValueCandidates;
use clap_complete::CompletionCandidate;
use cli::completion::run_with_timeout;
use cli::completion::{attach, flag_value};
use cluster::completion::{access_flags, members, selection};
use kubernetes::KubeOptions;
use operations::undelete::{namespace_candidates, object_candidates};

/// Adds the completion of member names and access flags, given the `words` typed so far.
pub fn command(tree: Command, words: &[OsString]) -> Command {
    let is_undelete = words.iter().any(|it| it == "undelete");
    attach(tree, &|id| match id {
        "objects" | "namespace" if is_undelete => {
            let options = selection(words);
            let (words, id) = (words.to_vec(), id.to_owned());
            Some(ArgValueCandidates::new(move || {
                undelete_candidates(&options, &id, &words)
                    .into_iter()
                    .flatten()
                    .map(CompletionCandidate::new)
                    .collect::<Vec<_>>()
            }))
        }
        "name" => Some(members(words)),
        _ => access_flags(id, words),
    })
}

fn undelete_candidates(options: &KubeOptions, id: &str, words: &[OsString]) -> Option<Vec<String>> {
    if id == "namespace" {
        return run_with_timeout(namespace_candidates(options));
    }
    let namespace = flag_value(words, "--namespace").or_else(|| flag_value(words, "-n"));
    let from = flag_value(words, "--from").map(PathBuf::from);
    let [previous, typed] = words.last_chunk()?;
    run_with_timeout(object_candidates(
        options,
        namespace.as_deref(),
        from.as_deref(),
        [previous.to_str()?, typed.to_str()?],
    ))
}
