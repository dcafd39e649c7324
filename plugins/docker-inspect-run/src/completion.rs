// SPDX-License-Identifier: Apache-2.0
//! Shell completion of container names and Docker contexts.

use std::ffi::OsString;

use clap::{Command, CommandFactory as _, FromArgMatches as _};
use clap_complete::{ArgValueCandidates, CompletionCandidate};
use cli::completion::{attach, run_with_timeout};
use docker_client::{Engine, Environment, context_names};

use crate::args::{Cli, EngineArgs};
use crate::gather;
use crate::name_cache::{NameAndImage, NameCache};

/// Returns the completions in the format that docker and kubectl expect.
pub fn complete(words: &[OsString]) -> String {
    cli::completion::complete(command(words), words)
}

/// Returns the command line's definition with completers, given the `words` typed so far.
fn command(words: &[OsString]) -> Command {
    let words = words.to_vec();
    attach(Cli::command(), &|id| {
        let words = words.clone();
        Some(match id {
            "containers" | "diff" => ArgValueCandidates::new(move || container_candidates(&words)),
            "context" => ArgValueCandidates::new(|| {
                let names = context_names(&Environment::from_process());
                names.into_iter().map(CompletionCandidate::new).collect()
            }),
            _ => return None,
        })
    })
}

/// Lists the containers of the selected engine, from the cache if the engine does not respond in time.
fn container_candidates(words: &[OsString]) -> Vec<CompletionCandidate> {
    let engine = engine_args(words).and_then(|args| gather::engine(&args).ok());
    let Some(engine) = engine else {
        return Vec::new();
    };
    let cache = NameCache::for_engine(engine.host());
    let live_names = run_with_timeout(list_containers(&engine));
    let names = match (live_names, cache) {
        (Some(names), cache) => {
            // A failure to save is ignored, because a message would disturb the shell's prompt.
            let _ = cache.map(|cache| cache.save(&names));
            names
        }
        (None, Some(cache)) => cache.load(),
        (None, None) => Vec::new(),
    };
    names
        .into_iter()
        .map(|(name, image)| CompletionCandidate::new(name).help(Some(image.into())))
        .collect()
}

/// Parses only the engine's options, because an unfinished command line is usually invalid.
fn engine_args(words: &[OsString]) -> Option<EngineArgs> {
    // The last word is the incomplete one at the cursor.
    let before = words.iter().take(words.len().saturating_sub(1));
    let argv = std::iter::once(OsString::from("docker-inspect-run")).chain(before.cloned());
    let lenient = Cli::command().ignore_errors(true);
    let matches = lenient.try_get_matches_from(argv).ok()?;
    EngineArgs::from_arg_matches(&matches).ok()
}

async fn list_containers(engine: &Engine) -> Option<Vec<NameAndImage>> {
    let list = engine.all_containers().await.ok()?;
    let mut names: Vec<NameAndImage> = list
        .iter()
        .filter_map(|container| {
            let name = container.pointer("/Names/0")?.as_str()?;
            let image = container.get("Image").and_then(|image| image.as_str());
            let name = name.trim_start_matches('/').to_owned();
            Some((name, image.unwrap_or_default().to_owned()))
        })
        .collect();
    names.sort();
    Some(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn engine_flags_are_parsed_from_an_incomplete_command_line() {
        for line in [
            "-H unix:///x ",
            "--host=unix:///x --start ",
            "--set-arg a=b -H unix:///x --all web --diff ",
        ] {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            let host = engine_args(&words).and_then(|args| args.host);
            assert_eq!(host.as_deref(), Some("unix:///x"), "{line}");
        }
    }
}
