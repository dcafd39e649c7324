// SPDX-License-Identifier: Apache-2.0

use base::error::ShownError;
use cli::output::Printer;
use containers::inspect::{Difference, Source, diff, mask_field, mask_text, run_spec};
use serde_json::Value;

use crate::args::Cli;
use crate::print::{prepare, shown};
use crate::visible::{json, visible};
use crate::{gather, new_image};

/// `--diff`: against another container, or against what the command would make.
pub async fn show(
    cli: &Cli,
    other: Option<&str>,
    sources: Vec<Source>,
    printer: Printer,
) -> Result<(), ShownError> {
    let mut sources = sources.into_iter();
    let (Some(source), None) = (sources.next(), sources.next()) else {
        return Err(ShownError::usage(
            "--diff compares one container with another one",
        ));
    };
    let changes = cli.change.changes()?;
    let left = source.clone();
    let mut prepared = prepare(source, &changes, cli.output.fresh_volumes)?;
    if changes.image.is_some() && !gather::is_saved(&cli.input) {
        let engine = gather::engine(&cli.engine)?;
        new_image::apply(&engine, &mut prepared, &changes, printer).await?;
    }
    let mut lines = Vec::new();
    let as_line = |difference: &Difference| line(difference, cli.output.redact);
    match other {
        Some(other) => {
            let right = gather::other(cli, &left, other).await?;
            let differences = diff(&prepared.source, &right);
            lines.extend(differences.iter().map(as_line));
        }
        None => {
            // What the command makes is the changed container less what it cannot say.
            let differences = diff(&left, &prepared.source);
            lines.extend(differences.iter().map(as_line));
            let request = &prepared.request;
            for (field, from, to) in [
                (
                    "Config.Image",
                    left.container.pointer("/Config/Image"),
                    &request.image,
                ),
                ("Name", left.container.get("Name"), &request.name),
            ] {
                let from = from.and_then(|value| value.as_str()).unwrap_or_default();
                let said = differences.iter().any(|one| one.field == field);
                if !said && from.trim_start_matches('/') != to {
                    lines.push(format!("{field}: {} -> {}", visible(from), visible(to)));
                }
            }
            for volume in request
                .anonymous_volumes
                .iter()
                .filter(|_| !cli.output.fresh_volumes)
            {
                lines.push(format!(
                    "Mounts[{}]: the same volume, now by its name {}",
                    visible(&volume.destination),
                    volume.name
                ));
            }
            let spec = run_spec(request, &prepared.source.engine);
            for loss in spec.losses {
                lines.push(format!(
                    "{}: {}",
                    loss.field,
                    visible(&mask_text(&loss.why))
                ));
            }
        }
    }
    if lines.is_empty() {
        printer.note("no difference");
    } else {
        printer.exact(&lines.join("\n"));
    }
    Ok(())
}

/// One difference for a person. Of two lists, such as commands, only what stands between their common
/// beginning and end: a command of etcd has thirty words, and one of them is the change.
pub fn line(difference: &Difference, redact: bool) -> String {
    let Difference { field, left, right } = difference;
    let name = visible(field);
    if let (Some(left), Some(right)) = (items(left), items(right))
        && let Some((begin, end)) = common_ends(&left, &right)
    {
        let [left, right] = [left, right].map(|items| middle(field, items, begin, end, redact));
        return format!("{name}[{begin}]: {left} -> {right}");
    }
    let [left, right] = [left, right].map(|value| shown(field, value, redact));
    format!("{name}: {left} -> {right}")
}

fn items(value: &Option<String>) -> Option<Vec<Value>> {
    serde_json::from_str(value.as_deref()?).ok()
}

/// How many items two lists share at their beginning and at their end; nothing where they share none.
fn common_ends(left: &[Value], right: &[Value]) -> Option<(usize, usize)> {
    let same = |(left, right): &(&Value, &Value)| left == right;
    let begin = left.iter().zip(right).take_while(same).count();
    let rest = left.len().min(right.len()) - begin;
    let backwards = left.iter().rev().zip(right.iter().rev());
    let end = backwards.take(rest).take_while(same).count();
    (begin + end > 0).then_some((begin, end))
}

fn middle(field: &str, items: Vec<Value>, begin: usize, end: usize, redact: bool) -> String {
    let until = items.len() - end;
    // Masked as a whole: a word may be secret for the one before it.
    let all = match Value::Array(items) {
        all if redact => mask_field(field, &all),
        all => all,
    };
    let part = all.as_array().and_then(|all| all.get(begin..until));
    match part {
        Some([]) => "(absent)".to_owned(),
        Some([one]) => json(one, false),
        Some(more) => json(&Value::from(more), false),
        None => json(&all, false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_commands_only_the_change_is_shown() {
        let cases = [
            (
                r#"["a","--x=1","b"]"#,
                r#"["a","--x=2","b"]"#,
                r#"Cmd[1]: "--x=1" -> "--x=2""#,
            ),
            (
                r#"["a","b"]"#,
                r#"["a","x","y","b"]"#,
                r#"Cmd[1]: (absent) -> ["x","y"]"#,
            ),
            (r#"["a","a"]"#, r#"["a"]"#, r#"Cmd[1]: "a" -> (absent)"#),
            (r#"["a"]"#, r#"["b"]"#, r#"Cmd: ["a"] -> ["b"]"#),
            (r#"["a"]"#, "null", r#"Cmd: ["a"] -> null"#),
            (
                r#"["sh","--token","x"]"#,
                r#"["sh","--token","y"]"#,
                r#"Cmd[2]: "REDACTED" -> "REDACTED""#,
            ),
        ];
        for (left, right, wanted) in cases {
            let difference = Difference {
                field: "Cmd".to_owned(),
                left: Some(left.to_owned()),
                right: Some(right.to_owned()),
            };
            assert_eq!(line(&difference, true), wanted);
        }
    }
}
