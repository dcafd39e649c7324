// SPDX-License-Identifier: Apache-2.0

//! Edits etcd's `--config-file` as text, to keep its comments and order. The result is parsed again, and
//! is rejected if anything else has changed.

use serde_json::{Map, Value, json};

use super::JoinSettings;

/// Why a config file cannot be changed safely.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotEditable {
    #[error("it is not a YAML mapping: {why}")]
    NotAMapping { why: String },
    /// The file's layout cannot be edited line by line.
    #[error("it is written in a way that cannot be changed line by line")]
    NotByLines,
}

/// Sets `initial-cluster` and `initial-cluster-state`, and drops the flags in `join.removed`.
pub fn with_join_settings(text: &str, join: &JoinSettings) -> Result<String, NotEditable> {
    let before = parse_mapping(text)?;
    let mut wanted = before.clone();
    for flag in &join.removed {
        wanted.remove(flag);
    }
    let updates = [
        ("initial-cluster", join.initial_cluster.as_str()),
        ("initial-cluster-state", "existing"),
    ];
    for (flag, value) in updates {
        wanted.insert(flag.to_owned(), json!(value));
    }
    if wanted == before {
        return Ok(text.to_owned());
    }
    // JSON is valid YAML, and has no comments to keep.
    if text.trim_start().starts_with('{') {
        let text = serde_json::to_string_pretty(&wanted).map_err(|_| NotEditable::NotByLines)?;
        return Ok(text + "\n");
    }
    let mut lines: Vec<String> = Vec::new();
    let mut updated_flags = Vec::new();
    // This is true below a key that was removed or rewritten, whose old value may span more lines.
    let mut is_in_dropped_entry = false;
    for line in text.lines() {
        // An indented line, a list item or an empty line belongs to the entry above.
        let is_continuation = line.starts_with([' ', '\t', '-']) || line.trim().is_empty();
        if is_continuation {
            if !is_in_dropped_entry || line.trim().is_empty() {
                lines.push(line.to_owned());
            }
            continue;
        }
        let key = key_of(line);
        let is_removed = join.removed.iter().any(|flag| key == Some(flag.as_str()));
        let update = updates.iter().find(|(flag, _)| key == Some(*flag));
        is_in_dropped_entry = is_removed || update.is_some();
        if is_removed {
            continue;
        }
        if let Some((flag, value)) = update {
            lines.push(format!("{flag}: {}", json!(value)));
            updated_flags.push(*flag);
        } else {
            lines.push(line.to_owned());
        }
    }
    for (flag, value) in updates {
        if !updated_flags.contains(&flag) {
            lines.push(format!("{flag}: {}", json!(value)));
        }
    }
    let edited = lines.join("\n") + "\n";
    match parse_mapping(&edited) {
        Ok(after) if after == wanted => Ok(edited),
        _ => Err(NotEditable::NotByLines),
    }
}

fn parse_mapping(text: &str) -> Result<Map<String, Value>, NotEditable> {
    let why = match base::yaml::parse(text) {
        Ok(Value::Object(map)) => return Ok(map),
        Ok(_) => "there is something else in it".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(NotEditable::NotAMapping { why })
}

/// `name` in a line such as `name: value` or `"name": value`.
fn key_of(line: &str) -> Option<&str> {
    let (key, rest) = line.split_once(':')?;
    let separated = rest.is_empty() || rest.starts_with([' ', '\t']);
    (separated && !line.starts_with('#')).then(|| key.trim().trim_matches(['"', '\'']))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn join_settings() -> JoinSettings {
        JoinSettings {
            initial_cluster: "a=https://1:2380,b=https://2:2380".to_owned(),
            removed: vec!["force-new-cluster".to_owned(), "discovery".to_owned()],
        }
    }

    #[test]
    fn v3_discovery_is_removed_from_flags_variables_and_files() {
        use crate::command_line::flags_to_remove;
        let flags = model::EtcdConfig::from_command(
            ["--discovery-endpoints=http://d"],
            ["ETCD_DISCOVERY_TOKEN=t"],
        );
        assert_eq!(
            flags_to_remove(&flags),
            ["discovery-endpoints", "discovery-token"]
        );
        let text = "discovery-config:\n  token: t\n  client:\n    endpoints: [d]\nname: a\n";
        let removed = flags_to_remove(&etcd_api::config::parse_config_file("/c", text).unwrap());
        let join = JoinSettings {
            removed,
            ..join_settings()
        };
        let edited = with_join_settings(text, &join).unwrap();
        assert!(edited.starts_with("name: a\n"), "{edited}");
    }

    #[test]
    fn two_settings_change_and_all_else_stays_as_it_was_written() {
        let text = "# ours\nname: a   # the node\ninitial-cluster:\n  a=https://1:2380,\n  c=https://3:2380\n\
                    force-new-cluster: true\ninitial-cluster-state: 'new'\n\n\
                    client-transport-security:\n  # TLS\n  cert-file: /c\n";
        let edited = with_join_settings(text, &join_settings()).unwrap();
        assert_eq!(
            edited,
            "# ours\nname: a   # the node\ninitial-cluster: \"a=https://1:2380,b=https://2:2380\"\n\
             initial-cluster-state: \"existing\"\n\n\
             client-transport-security:\n  # TLS\n  cert-file: /c\n"
        );
        let again = with_join_settings(&edited, &join_settings()).unwrap();
        assert_eq!(again, edited, "once is enough");
    }

    #[test]
    fn missing_settings_are_added_and_json_stays_json() {
        let edited = with_join_settings("name: a", &join_settings()).unwrap();
        assert!(edited.starts_with("name: a\ninitial-cluster: "), "{edited}");
        let json = "{\"name\": \"a\", \"discovery\": \"http://d\"}";
        let edited = with_join_settings(json, &join_settings()).unwrap();
        let value: Value = serde_json::from_str(&edited).unwrap();
        assert_eq!(value["initial-cluster-state"], "existing");
        assert_eq!(value.get("discovery"), None);
    }

    #[test]
    fn unsupported_yaml_layouts_are_rejected() {
        for text in [
            "- a\n- b\n",
            "name: [",
            "? initial-cluster-state\n: new\n",
            "name: a\n---\nname: b\n",
            "name: a\n...\n",
        ] {
            assert!(
                with_join_settings(text, &join_settings()).is_err(),
                "{text}"
            );
        }
    }
}
