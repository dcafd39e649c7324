// SPDX-License-Identifier: Apache-2.0
//! Compares the settings of two containers for `--diff`.

use std::collections::{BTreeMap, BTreeSet};

use base::terminal::{visible, visible_json};
use serde_json::Value;

use super::json::{list, text};
use super::redact::{mask_command, mask_field};
use super::{InspectSource, endpoints};

/// Appended to the field of a variable that is set more than once.
const DUPLICATE_SUFFIX: &str = " again";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The field, such as `HostConfig.Memory` or `Config.Env[PATH]`.
    pub field: String,
    /// The difference as one line for a terminal, with secrets masked.
    pub line: String,
}

/// Compares what was requested for two containers, field by field in a stable order. IDs and
/// running state are left out.
pub fn diff(left: &InspectSource, right: &InspectSource) -> Vec<Difference> {
    let (before, after) = (comparable_fields(left), comparable_fields(right));
    let fields: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let mut differences = Vec::new();
    for field in fields {
        let (old, new) = (before.get(field), after.get(field));
        if old == new {
            continue;
        }
        let common = match (old, new) {
            (Some(Value::Array(old)), Some(Value::Array(new))) => common_ends(old, new),
            _ => None,
        };
        let index = common.map_or_else(String::new, |ends| format!("[{}]", ends.prefix_len));
        let old = describe(left, field, old, common);
        let new = describe(right, field, new, common);
        differences.push(Difference {
            field: field.clone(),
            line: format!("{}{index}: {old} -> {new}", visible(field)),
        });
    }
    differences
}

/// Formats one side of a difference. A list omits its `common` ends, because etcd's command is long.
fn describe(
    source: &InspectSource,
    field: &str,
    value: Option<&Value>,
    common: Option<CommonEnds>,
) -> String {
    let Some(value) = value else {
        return "(absent)".to_owned();
    };
    // Mask before slicing, because an earlier word can mark a later one as a secret.
    let masked = match field {
        "Config.Cmd" => mask_command(&source.container["Config"]["Entrypoint"], value),
        _ => mask_field(field.trim_end_matches(DUPLICATE_SUFFIX), value),
    };
    let items = list(&masked);
    let differing_items = common
        .and_then(|ends| items.get(ends.prefix_len..items.len().checked_sub(ends.suffix_len)?));
    let pretty = false;
    match differing_items {
        Some([]) => "(absent)".to_owned(),
        Some([item]) => visible_json(item, pretty),
        Some(several) => visible_json(&Value::from(several), pretty),
        None => visible_json(&masked, pretty),
    }
}

/// How many items two lists share at their start and at their end. The two ranges never overlap.
#[derive(Clone, Copy)]
struct CommonEnds {
    prefix_len: usize,
    suffix_len: usize,
}

fn common_ends(left: &[Value], right: &[Value]) -> Option<CommonEnds> {
    let same = |(left, right): &(&Value, &Value)| left == right;
    let prefix_len = left.iter().zip(right).take_while(same).count();
    let max_suffix_len = left.len().min(right.len()) - prefix_len;
    let backwards = left.iter().rev().zip(right.iter().rev());
    let suffix_len = backwards.take(max_suffix_len).take_while(same).count();
    (prefix_len + suffix_len > 0).then_some(CommonEnds {
        prefix_len,
        suffix_len,
    })
}

/// Maps field paths to values, omitting generated values such as the default host name.
fn comparable_fields(source: &InspectSource) -> BTreeMap<String, Value> {
    let container = &source.container;
    let mut fields = BTreeMap::new();
    fields.insert("Name".to_owned(), container["Name"].clone());
    fields.insert("Image".to_owned(), container["Image"].clone());
    let short_id = text(&container["Id"]).get(..12).unwrap_or_default();
    for section in ["Config", "HostConfig"] {
        flatten(section, &container[section], &mut fields);
    }
    let hostname = fields.get("Config.Hostname").map(text);
    if hostname == Some(short_id) {
        fields.remove("Config.Hostname");
    }
    for endpoint in endpoints::requested(source) {
        let name = format!("NetworkSettings.Networks[{}]", endpoint.network);
        // This entry makes a network count even if it has no settings.
        fields.insert(name.clone(), serde_json::json!({}));
        for (key, value) in &endpoint.settings {
            fields.insert(format!("{name}.{key}"), value.clone());
        }
    }
    for mount in list(&container["Mounts"]) {
        let name = format!("Mounts[{}]", text(&mount["Destination"]));
        for key in ["Type", "Name", "Source", "Mode", "RW", "Propagation"] {
            let value = &mount[key];
            // The path of a volume follows from its name.
            let is_volume_path = key == "Source" && text(&mount["Type"]) == "volume";
            if !value.is_null() && !is_volume_path {
                fields.insert(format!("{name}.{key}"), value.clone());
            }
        }
    }
    fields
}

/// Adds each leaf of `value` to `fields` under its path. Each environment variable is one leaf.
fn flatten(name: &str, value: &Value, fields: &mut BTreeMap<String, Value>) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            for (key, value) in map {
                let inner = match name {
                    "Config" | "HostConfig" => format!("{name}.{key}"),
                    _ => format!("{name}[{key}]"),
                };
                flatten(&inner, value, fields);
            }
        }
        Value::Array(list) if name == "Config.Env" => {
            for entry in list.iter().map(text) {
                let (key, value) = match entry.split_once('=') {
                    Some((key, value)) => (key, Value::from(value)),
                    // A variable without a value is unset.
                    None => (entry, Value::Null),
                };
                let mut field = format!("{name}[{key}]");
                while fields.contains_key(&field) {
                    field.push_str(DUPLICATE_SUFFIX);
                }
                fields.insert(field, value);
            }
        }
        other => drop(fields.insert(name.to_owned(), other.clone())),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn source(config: Value) -> InspectSource {
        let container = json!({"Id": "0123456789abcdef", "Name": "/a", "Config": config});
        InspectSource::new(container)
    }

    #[test]
    fn only_the_changed_words_are_shown_and_secrets_never() {
        for (left, right, expected) in [
            ("a --x=1 b", "a --x=2 b", r#"[1]: "--x=1" -> "--x=2""#),
            ("a b", "a x y b", r#"[1]: (absent) -> ["x","y"]"#),
            ("a a", "a", r#"[1]: "a" -> (absent)"#),
            ("a", "b", r#": ["a"] -> ["b"]"#),
            ("--token x", "--token y", r#"[1]: "REDACTED" -> "REDACTED""#),
            (
                "-pone db",
                "-ptwo db",
                r#"[0]: "-pREDACTED" -> "-pREDACTED""#,
            ),
        ] {
            let [left, right] = [left, right].map(|command| source(json!({"Entrypoint": ["mysqldump"], "Cmd": Value::from_iter(command.split(' '))})));
            assert_eq!(diff(&left, &right)[0].line, format!("Config.Cmd{expected}"));
        }
        let twice = source(json!({"Env": ["DB_PW=a", "DB_PW=b"]}));
        assert_eq!(
            diff(&source(json!({"Env": ["DB_PW=a"]})), &twice)[0].line,
            r#"Config.Env[DB_PW] again: (absent) -> "REDACTED""#
        );
    }

    #[test]
    fn null_empty_zero_and_absent_are_distinct() {
        let left =
            source(json!({"A": null, "B": [], "C": 0, "Env": ["X=1"], "Hostname": "0123456789ab"}));
        let right = source(json!({"A": [], "B": [], "C": "", "Env": ["X=2"], "Hostname": "other"}));
        let fields: Vec<_> = diff(&left, &right)
            .into_iter()
            .map(|difference| difference.field)
            .collect();
        assert_eq!(
            fields,
            ["Config.A", "Config.C", "Config.Env[X]", "Config.Hostname"]
        );
        assert_eq!(diff(&left, &left), []);
        for (one, other) in [(["A"], vec!["A="]), (["A=1"], vec!["A=1", "A=1"])] {
            let found = diff(&source(json!({"Env": one})), &source(json!({"Env": other})));
            assert_eq!(found.len(), 1, "{found:?}");
        }
    }
}
