// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use cli::output::{Printer, Steps};
use containers::docker::recreate::{parse_kept, ran_since};
use containers::docker::{Engine, EngineError, ListFilter};
use serde_json::Value;

use crate::args::{Cli, Format};
use crate::{ask, gather, signals};

/// `--remove-old` without `--recreate`: removes the stopped containers that earlier runs kept.
pub async fn remove_old(cli: &Cli, printer: Printer) -> Result<(), ShownError> {
    if asks_for_more(cli)? {
        return Err(
            ShownError::usage("--remove-old alone removes and does nothing else")
                .hinted("run the rest without it, or add `--recreate`"),
        );
    }
    if cli.input.containers.is_empty() {
        return Err(ShownError::usage("--remove-old needs the container's name"));
    }
    let engine = gather::engine(&cli.engine)?;
    let filter = ListFilter {
        all: true,
        ..ListFilter::default()
    };
    let list = engine.list_containers(&filter).await?;
    let mut kept: Vec<(String, String)> = Vec::new();
    let mine = list.iter().filter_map(kept_one);
    for (name, of, time) in mine.filter(|(_, of, _)| cli.input.containers.contains(of)) {
        if ran_since(&engine.inspect_container(&name).await?, &time) {
            printer.warning(&format!(
                "\"{name}\" was started again after it had been put aside, so it stays: remove it with `docker rm {name}`"
            ));
        } else {
            kept.push((name, of));
        }
    }
    kept.sort();
    if kept.is_empty() {
        printer.note("no old container is kept");
        return Ok(());
    }
    for (name, of) in &kept {
        refuse_the_last(&engine, name, of).await?;
    }
    let names: Vec<String> = kept.into_iter().map(|(name, _)| name).collect();
    if !cli.act.yes {
        let stop = signals::stop_on_signal(Steps::new(printer));
        ask::confirm(&format!("Remove {}?", names.join(", ")), printer, &stop).await?;
    }
    for name in names {
        engine.remove_container(&name, false, false).await?;
        printer.data(&format!("container/{name} removed"));
    }
    Ok(())
}

/// Whether something is asked for that would not be done: whoever types it expects it.
fn asks_for_more(cli: &Cli) -> Result<bool, ShownError> {
    let output = &cli.output;
    Ok(!cli.change.changes()?.is_empty()
        || cli.act.diff.is_some()
        || cli.input.all
        || cli.input.file.is_some()
        || cli.input.image_file.is_some()
        || output.output != Format::Shell
        || output.oneline
        || output.create
        || output.fresh_volumes
        || output.redact
        || output.strict)
}

/// A stopped container that an earlier run kept: its name, whose place was taken, and when. A link to
/// a container gives it a further name, with a slash in it, anywhere in the list.
fn kept_one(container: &Value) -> Option<(String, String, String)> {
    let state = container.get("State").and_then(Value::as_str);
    if matches!(state, Some("running" | "paused" | "restarting")) {
        return None;
    }
    let names = container.get("Names")?.as_array()?;
    names.iter().filter_map(Value::as_str).find_map(|name| {
        let name = name.trim_start_matches('/');
        let (of, time) = parse_kept(name).filter(|_| !name.contains('/'))?;
        Some((name.to_owned(), of, time))
    })
}

/// Where none is in its place, the kept one is all that still says how the container was made.
async fn refuse_the_last(engine: &Engine, kept: &str, of: &str) -> Result<(), ShownError> {
    match engine.inspect_named(of).await {
        Ok(_) => Ok(()),
        Err(EngineError::NotFound { .. }) => Err(ShownError::refused(format!(
            "there is no container \"{of}\": \"{kept}\" is all that is left of it"
        ))
        .hinted(format!(
            "bring it back with `docker rename {kept} {of}`, or remove it with `docker rm {kept}`"
        ))),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use serde_json::json;

    use super::*;

    #[test]
    fn what_would_not_be_done_is_seen() {
        let more = |words: &[&str]| {
            let words = [&["x", "--remove-old", "web"], words].concat();
            asks_for_more(&Cli::parse_from(words)).is_ok_and(|more| more)
        };
        assert!(!more(&[]) && !more(&["--yes", "--quiet"]));
        for words in [
            &["--diff", "other"][..],
            &["--set-arg", "a=b"],
            &["-o", "json"],
            &["--name", "new"],
        ] {
            assert!(more(words), "{words:?}");
        }
    }

    #[test]
    fn a_kept_one_is_found_by_any_of_its_names() {
        let kept = "/web-before-20261122T100000Z";
        let found = |names, state| kept_one(&json!({ "Names": names, "State": state }));
        let own = ["web-before-20261122T100000Z", "web", "20261122T100000Z"].map(str::to_owned);
        let own = Some(own.into());
        assert_eq!(found(json!(["/app/db", kept]), "exited"), own);
        for state in ["running", "paused", "restarting"] {
            assert_eq!(found(json!([kept]), state), None);
        }
        assert_eq!(
            found(json!(["/app/web-before-20261122T100000Z"]), "exited"),
            None
        );
    }
}
