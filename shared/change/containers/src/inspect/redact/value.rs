// SPDX-License-Identifier: Apache-2.0

//! Masks secrets in the JSON values of inspect data.

use base::secret::is_secret;
use serde_json::{Map, Value, json};

use super::MASK;
use super::arguments::{ArgumentScanner, ExpectedWord};
use super::text::{mask_nested, mask_user};

/// Masks the secrets in an environment entry of the form `NAME=value`.
pub fn mask_entry(entry: &str) -> String {
    match entry.split_once('=') {
        Some((name, value)) if !value.is_empty() && is_secret(name) => format!("{name}={MASK}"),
        Some((name, value)) => format!("{name}={}", mask_nested(value, /* depth */ 0)),
        None => entry.to_owned(),
    }
}

/// Masks the secrets in a command line's `--name=value` and `--name value` arguments.
pub(super) fn mask_words<'a>(
    words: impl IntoIterator<Item = &'a str>,
    depth: usize,
) -> Vec<String> {
    let mut scanner = ArgumentScanner::default();
    let mask = |word: &str| {
        let is_value = !word.starts_with('-');
        let masked_word = match (scanner.mask_attached(word), word.split_once('=')) {
            (Some(masked), _) => masked,
            _ if scanner.next == ExpectedWord::Secret && is_value => MASK.to_owned(),
            _ if scanner.next == ExpectedWord::Login && is_value => mask_user(word),
            (_, Some((name, value))) if !value.is_empty() && is_secret_argument_name(name) => {
                format!("{name}={MASK}")
            }
            _ => mask_nested(word, depth),
        };
        scanner.advance(word);
        masked_word
    };
    words.into_iter().map(mask).collect()
}

/// Like [`is_secret`], but false for a name with spaces. Such a name is the start of a shell
/// command, whose words are masked one by one instead.
fn is_secret_argument_name(name: &str) -> bool {
    !name.contains(char::is_whitespace) && is_secret(name)
}

/// Masks the values whose keys suggest a secret, and the secrets within the other values.
pub(super) fn mask_map(map: &Map<String, Value>, depth: usize) -> Map<String, Value> {
    let mask = |(name, value): (&String, &Value)| {
        let masked = if is_secret(name) {
            mask_secret(value, depth)
        } else {
            mask_json(value, depth)
        };
        (name.clone(), masked)
    };
    map.iter().map(mask).collect()
}

/// Masks the value of a secret key. List items share that key, but an object has keys of its own.
fn mask_secret(value: &Value, depth: usize) -> Value {
    match value {
        Value::String(text) if text.is_empty() => value.clone(),
        Value::String(_) | Value::Number(_) => json!(MASK),
        Value::Array(list) => list.iter().map(|item| mask_secret(item, depth)).collect(),
        _ => mask_json(value, depth),
    }
}

/// Masks any JSON value, reading a list of strings as a command line. `depth` is how deeply `value`
/// is nested in other text. [`mask_nested`] limits it.
pub(super) fn mask_json(value: &Value, depth: usize) -> Value {
    match value {
        Value::String(text) => json!(mask_nested(text, depth)),
        Value::Array(list) if list.iter().all(Value::is_string) => {
            json!(mask_words(list.iter().filter_map(Value::as_str), depth))
        }
        Value::Array(list) => list.iter().map(|item| mask_json(item, depth)).collect(),
        Value::Object(map) => Value::Object(mask_map(map, depth)),
        other => other.clone(),
    }
}

/// Masks the value of a field such as `Config.Env[NAME]`, `Config.Cmd` or `HostConfig.LogConfig`.
pub fn mask_field(field: &str, value: &Value) -> Value {
    let name = field
        .strip_suffix(']')
        .and_then(|rest| rest.rsplit_once('['))
        .map(|(_, name)| name);
    match value {
        Value::String(text) if !text.is_empty() && name.is_some_and(is_secret) => json!(MASK),
        Value::Array(list) if field.ends_with("Config.Env") => list
            .iter()
            .map(|entry| json!(mask_entry(entry.as_str().unwrap_or_default())))
            .collect(),
        _ => mask_json(value, /* depth */ 0),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_depth_limit_applies_to_string_arrays() {
        assert_eq!(mask_json(&json!(["a"]), 99), json!([MASK]));
    }

    #[test]
    fn lists_under_a_secret_name_are_masked() {
        let with = |pw| json!({"passwords": [pw, [pw], "", {"user": "me"}], "hosts": ["a"]});
        assert_eq!(mask_json(&with("hunter2"), 0), with(MASK));
    }

    #[test]
    fn header_arguments_are_masked() {
        let masked = mask_words(["curl", "-H", "X-Api-Key:aGk=", "auth:80/x"], 0);
        assert_eq!(masked, ["curl", "-H", "X-Api-Key:REDACTED", "auth:80/x"]);
    }

    #[test]
    fn masking_depends_on_the_field() {
        for (field, value, masked) in [
            ("Config.Env[DB_TOKEN]", json!("a b"), json!("REDACTED")),
            (
                "Config.Env",
                json!(["A=1", "X_PASS=a b"]),
                json!(["A=1", "X_PASS=REDACTED"]),
            ),
            (
                "Config.Cmd",
                json!(["--token", "x", "y"]),
                json!(["--token", "REDACTED", "y"]),
            ),
            (
                "Config.Healthcheck",
                json!({"Test": ["CMD", "curl", "-u", "elastic:changeme", "http://h"]}),
                json!({"Test": ["CMD", "curl", "-u", "elastic:REDACTED", "http://h"]}),
            ),
            (
                "Config.Healthcheck",
                json!({"Test": ["CMD", "redis-cli", "-a", "hunter2", "ping"]}),
                json!({"Test": ["CMD", "redis-cli", "-a", "REDACTED", "ping"]}),
            ),
            (
                "HostConfig.LogConfig",
                json!({"Config": {"splunk-token": "x"}}),
                json!({"Config": {"splunk-token": "REDACTED"}}),
            ),
            ("HostConfig.Memory", json!(5), json!(5)),
            (
                "Config.Env[A]",
                json!("http://u:p@h"),
                json!("http://u:REDACTED@h"),
            ),
        ] {
            assert_eq!(mask_field(field, &value), masked, "{field}");
        }
    }
}
