// SPDX-License-Identifier: Apache-2.0

//! Which unfinished run is meant.

use base::error::ShownError;
use clap::Parser;
use cluster::access::args::AccessArgs;
use replacement::journal::{Run, load_all, runs_folder};

use crate::args::ReplaceArgs;

/// The name to look for and the flags to use: the ones given, else those of the run's beginning.
pub fn choose(
    name: Option<&str>,
    replace: &ReplaceArgs,
) -> Result<(String, ReplaceArgs), ShownError> {
    let runs = load_all(&runs_folder()?)?;
    let is_meant = |run: &&Run| match name {
        Some(name) => run.is_called(name),
        None => run.is_unfinished(),
    };
    let unfinished: Vec<&Run> = runs.iter().filter(is_meant).collect();
    let (meant, run) = match (name, unfinished.as_slice()) {
        (_, [run]) => (name.unwrap_or(&run.member).to_owned(), Some(*run)),
        // Begun on another machine: the record on the node will tell.
        (Some(name), []) => (name.to_owned(), None),
        (None, []) => {
            return Err(ShownError::usage(
                "no replacement that was started on this machine is unfinished",
            )
            .hinted(
                "if it was started on another machine, pass the member's name and the access flags",
            ));
        }
        (_, several) => {
            let names: Vec<_> = several
                .iter()
                .map(|run| format!("\"{}\" (run {})", run.member, run.run))
                .collect();
            return Err(ShownError::usage(format!(
                "several replacements are unfinished: {}",
                names.join(", ")
            ))
            .hinted("pass a member name, or the run id if two have the same name"));
        }
    };
    let mut replace = replace.clone();
    if replace.aside_dir.is_none() {
        replace.aside_dir = run.and_then(|run| run.aside_dir.clone());
    }
    if !replace.access.any_given()
        && let Some(run) = run
    {
        let given = std::mem::replace(&mut replace.access, flags_of(run)?);
        // Timeouts do not select a cluster, so the journal does not store them.
        replace.access.etcd.dial_timeout = given.etcd.dial_timeout;
        replace.access.etcd.command_timeout = given.etcd.command_timeout;
        replace.access.kube.request_timeout = given.kube.request_timeout;
    }
    Ok((meant, replace))
}

#[derive(Parser)]
#[command(no_binary_name = true)]
struct Flags {
    #[command(flatten)]
    access: AccessArgs,
}

fn flags_of(run: &Run) -> Result<AccessArgs, ShownError> {
    let words: Vec<String> = run
        .access_flags
        .iter()
        .flat_map(|flag| shlex::split(flag).unwrap_or_default())
        .collect();
    Flags::try_parse_from(words)
        .map(|flags| flags.access)
        .map_err(|error| {
            ShownError::usage(format!(
                "the access flags in the journal \"{}\" are not understood",
                run.folder.display()
            ))
            .caused_by(error)
            .hinted("pass them again on the command line")
        })
}

/// There is nothing to resume.
pub fn nothing(name: &str) -> ShownError {
    ShownError::usage(format!("no replacement of \"{name}\" is unfinished"))
        .hinted("start one with `kubectl etcd-replace node NAME`")
}

/// The unfinished recovery that a name from [`choose`] means, if it is not a replacement.
pub fn recovery(name: &str, destroyed: &[String]) -> Result<Option<Run>, ShownError> {
    let mut runs = load_all(&runs_folder()?)?.into_iter();
    match runs.find(|run| run.is_called(name) && recovery::is_recovery(run)) {
        None if !destroyed.is_empty() => Err(ShownError::usage(
            "`--destroyed` only applies to a recovery",
        )),
        run => Ok(run),
    }
}
