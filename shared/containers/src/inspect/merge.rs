// SPDX-License-Identifier: Apache-2.0

//! Reverses the engine's merge of a request with an image's defaults (moby `daemon/commit.go`,
//! `merge`), to recover what the user requested.

use serde_json::Value;

/// An entrypoint and a command, in which `None` means JSON null.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CommandLine {
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) cmd: Option<Vec<String>>,
}

/// Returns the strings of a JSON array, or `None` for any other value.
pub(super) fn strings(value: &Value) -> Option<Vec<String>> {
    let list = value.as_array()?;
    Some(
        list.iter()
            .filter_map(Value::as_str)
            .map(str::to_owned)
            .collect(),
    )
}

fn is_none_or_empty(list: &Option<Vec<String>>) -> bool {
    list.as_ref().is_none_or(Vec::is_empty)
}

/// Merges a request with an image's defaults, as the engine does.
pub(super) fn merge_command(request: &CommandLine, image: &CommandLine) -> CommandLine {
    let mut result = request.clone();
    if is_none_or_empty(&result.entrypoint) {
        if is_none_or_empty(&result.cmd) {
            result.cmd.clone_from(&image.cmd);
        }
        if result.entrypoint.is_none() {
            result.entrypoint.clone_from(&image.entrypoint);
        }
    }
    // `[""]`, which `--entrypoint ""` sends, clears the image's entrypoint.
    if result.entrypoint.as_deref() == Some(&[String::new()]) {
        result.entrypoint = None;
    }
    result
}

/// Returns the smallest request that produces `result` on `image`, or `Err` with the closest one.
pub(super) fn requested_command(
    result: &CommandLine,
    image: &CommandLine,
) -> Result<CommandLine, CommandLine> {
    let cleared_entrypoint = Some(vec![String::new()]);
    let explicit_entrypoint = if is_none_or_empty(&result.entrypoint) {
        cleared_entrypoint
    } else {
        result.entrypoint.clone()
    };
    let candidates = [
        CommandLine {
            entrypoint: None,
            cmd: None,
        },
        CommandLine {
            entrypoint: None,
            cmd: result.cmd.clone(),
        },
        CommandLine {
            entrypoint: explicit_entrypoint.clone(),
            cmd: None,
        },
        CommandLine {
            entrypoint: explicit_entrypoint.clone(),
            cmd: result.cmd.clone(),
        },
    ];
    if let Some(exact) = candidates
        .iter()
        .find(|request| merge_command(request, image) == *result)
    {
        return Ok(exact.clone());
    }
    // An empty list and null start the same process.
    let same = |a: &CommandLine, b: &CommandLine| {
        let eq = |x: &Option<Vec<String>>, y: &Option<Vec<String>>| {
            x == y || (is_none_or_empty(x) && is_none_or_empty(y))
        };
        eq(&a.entrypoint, &b.entrypoint) && eq(&a.cmd, &b.cmd)
    };
    match candidates
        .iter()
        .find(|request| same(&merge_command(request, image), result))
    {
        Some(equivalent) => Ok(equivalent.clone()),
        None => Err(CommandLine {
            entrypoint: explicit_entrypoint,
            cmd: result.cmd.clone(),
        }),
    }
}

/// Appends the variables of `image` that `request` does not set.
pub(super) fn merge_env(request: &[String], image: &[String]) -> Vec<String> {
    let inherited = image.iter().filter(|entry| {
        !request
            .iter()
            .any(|other| variable_name(other) == variable_name(entry))
    });
    request.iter().chain(inherited).cloned().collect()
}

fn variable_name(entry: &str) -> &str {
    entry
        .split_once('=')
        .map_or(entry, |(variable_name, _)| variable_name)
}

/// Returns the user's variables, which are the shortest prefix of `result` that merges with `image`
/// to give `result`. Also returns the image's variables that the container lacks.
pub(super) fn requested_env(result: &[String], image: &[String]) -> (Vec<String>, Vec<String>) {
    for length in 0..=result.len() {
        let Some(request) = result.get(..length) else {
            break;
        };
        if merge_env(request, image) == result {
            return (request.to_vec(), Vec::new());
        }
    }
    let missing = image.iter().filter(|entry| {
        !result
            .iter()
            .any(|other| variable_name(other) == variable_name(entry))
    });
    (result.to_vec(), missing.cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(words: &[&str]) -> Option<Vec<String>> {
        Some(words.iter().map(|word| (*word).to_owned()).collect())
    }

    fn smallest_request(
        image: (Option<Vec<String>>, Option<Vec<String>>),
        result: (Option<Vec<String>>, Option<Vec<String>>),
    ) -> Result<CommandLine, CommandLine> {
        requested_command(
            &CommandLine {
                entrypoint: result.0,
                cmd: result.1,
            },
            &CommandLine {
                entrypoint: image.0,
                cmd: image.1,
            },
        )
    }

    #[test]
    fn the_request_omits_the_images_entrypoint_and_command() {
        let image = || (list(&["/e"]), list(&["c"]));
        let request = |entrypoint, cmd| Ok(CommandLine { entrypoint, cmd });
        assert_eq!(
            smallest_request(image(), (list(&["/e"]), list(&["c"]))),
            request(None, None)
        );
        assert_eq!(
            smallest_request(image(), (list(&["/e"]), list(&["d"]))),
            request(None, list(&["d"]))
        );
        // Requesting any entrypoint, even the image's own, drops the image's command.
        assert_eq!(
            smallest_request(image(), (list(&["/e"]), None)),
            request(list(&["/e"]), None)
        );
        assert_eq!(
            smallest_request(image(), (None, list(&["c"]))),
            request(list(&[""]), list(&["c"]))
        );
        assert_eq!(
            smallest_request((None, None), (None, list(&["x"]))),
            request(None, list(&["x"]))
        );
        assert_eq!(
            smallest_request(image(), (list(&["/f", "g"]), None)),
            request(list(&["/f", "g"]), None)
        );
    }

    #[test]
    fn inherited_variables_are_recognised_by_value_and_order() {
        let owned = |words: &[&str]| list(words).unwrap_or_default();
        let image = owned(&["PATH=/bin", "A=1"]);
        let env = |result: &[&str]| requested_env(&owned(result), &image);
        assert_eq!(env(&["PATH=/bin", "A=1"]), (vec![], vec![]));
        assert_eq!(env(&["B=2", "PATH=/bin", "A=1"]), (owned(&["B=2"]), vec![]));
        assert_eq!(env(&["A=1", "PATH=/bin"]), (owned(&["A=1"]), vec![]));
        assert_eq!(env(&["A", "PATH=/bin"]), (owned(&["A"]), vec![]));
        assert_eq!(env(&["A=1"]), (owned(&["A=1"]), owned(&["PATH=/bin"])));
    }
}
