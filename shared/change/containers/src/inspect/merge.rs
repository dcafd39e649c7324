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

impl CommandLine {
    pub(super) fn new(entrypoint: &Value, cmd: &Value) -> Self {
        let (entrypoint, cmd) = (strings(entrypoint), strings(cmd));
        Self { entrypoint, cmd }
    }
}

pub(super) fn strings(value: &Value) -> Option<Vec<String>> {
    let words = value.as_array()?.iter().filter_map(Value::as_str);
    Some(words.map(str::to_owned).collect())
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

/// Returns the smallest request that merges with `image` to give `result`, the container's command
/// line. If none does, `Err` holds the request that sets both parts explicitly.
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
    let line = |entrypoint, cmd| CommandLine { entrypoint, cmd };
    let explicit = line(explicit_entrypoint.clone(), result.cmd.clone());
    let candidates = [
        line(None, None),
        line(None, result.cmd.clone()),
        line(explicit_entrypoint, None),
        explicit.clone(),
    ];
    let is_exact = |request: &&CommandLine| merge_command(request, image) == *result;
    // An empty list and null start the same process.
    let same = |a: &Option<Vec<String>>, b: &Option<Vec<String>>| {
        a == b || (is_none_or_empty(a) && is_none_or_empty(b))
    };
    let is_equivalent = |request: &&CommandLine| {
        let merged = merge_command(request, image);
        same(&merged.entrypoint, &result.entrypoint) && same(&merged.cmd, &result.cmd)
    };
    let exact = candidates.iter().find(is_exact);
    let best = exact.or_else(|| candidates.iter().find(is_equivalent));
    best.cloned().ok_or(explicit)
}

/// Appends the variables of `image` that `request` does not set.
pub(super) fn merge_env(request: &[String], image: &[String]) -> Vec<String> {
    [request.to_vec(), missing_variables(request, image)].concat()
}

pub(super) fn missing_variables(env: &[String], image: &[String]) -> Vec<String> {
    let is_missing = |entry: &&String| !has_variable(env, env_name(entry));
    image.iter().filter(is_missing).cloned().collect()
}

pub(super) fn has_variable(env: &[String], name: &str) -> bool {
    env.iter().any(|entry| env_name(entry) == name)
}

pub(super) fn env_name(entry: &str) -> &str {
    entry.split_once('=').map_or(entry, |(name, _)| name)
}

/// Returns the variables that the user set. The engine appends the image's variables, so the user's are
/// the shortest prefix that reproduces `container_env`, or else all of it.
pub(super) fn requested_env(container_env: &[String], image: &[String]) -> Vec<String> {
    let mut prefixes = (0..=container_env.len()).map(|length| &container_env[..length]);
    let shortest = prefixes.find(|prefix| merge_env(prefix, image) == container_env);
    shortest.unwrap_or(container_env).to_vec()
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
        let line = |(entrypoint, cmd)| CommandLine { entrypoint, cmd };
        requested_command(&line(result), &line(image))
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
        assert!(env(&["PATH=/bin", "A=1"]).is_empty());
        assert_eq!(env(&["B=2", "PATH=/bin", "A=1"]), ["B=2"]);
        assert_eq!(env(&["A=1", "PATH=/bin"]), ["A=1"]);
        assert_eq!(env(&["A", "PATH=/bin"]), ["A"]);
        assert_eq!(env(&["A=1"]), ["A=1"]);
        assert!(missing_variables(&owned(&["A", "PATH=/bin"]), &image).is_empty());
        assert_eq!(missing_variables(&owned(&["A=1"]), &image), ["PATH=/bin"]);
    }
}
