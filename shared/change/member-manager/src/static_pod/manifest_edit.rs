// SPDX-License-Identifier: Apache-2.0

//! Edits etcd's flags and variables in a static pod manifest, changing as few lines as possible.

use serde_json::{Value, json};

use super::manifest::Manifest;
use crate::JoinSettings;
use crate::command_line::{CommandLine, ShellCommandError, parse_flag};

/// Returns the manifest with the new settings. Comments and order are kept if the command has one
/// argument on each line, as kubeadm writes it.
pub fn edit_manifest(
    manifest: &Manifest,
    join: &JoinSettings,
) -> Result<String, ShellCommandError> {
    edit_command_line(manifest, |words| words.apply_join_settings(join))
}

/// Returns the manifest's text after `change`. Tries a line-by-line edit first, and keeps it only
/// if parsing it gives the same pod as applying `change` to the parsed manifest.
pub fn edit_command_line(
    manifest: &Manifest,
    change: impl FnOnce(&mut CommandLine) -> Result<(), ShellCommandError>,
) -> Result<String, ShellCommandError> {
    let before = manifest.command_line();
    let mut after = before.clone();
    // `CommandLine` calls the pod's `command` "entrypoint", and the pod's `args` "command".
    // `change` adds flags to the pod's `args`. If there are none, swap the two lists during the
    // change, so that new flags go next to the existing ones.
    let has_no_args = before.command.is_empty();
    if has_no_args {
        std::mem::swap(&mut after.entrypoint, &mut after.command);
    }
    change(&mut after)?;
    if has_no_args {
        std::mem::swap(&mut after.entrypoint, &mut after.command);
    }
    let parse = |text: &str| base::yaml::parse(text).ok();
    let expected_pod =
        parse(&manifest.text).map(|value| with_command_line(value, manifest, &after));
    let (old_items, new_items) = if has_no_args {
        (&before.entrypoint, &after.entrypoint)
    } else {
        (&before.command, &after.command)
    };
    if let Some(text) = replace_list_items(&manifest.text, old_items, new_items)
        && parse(&text) == expected_pod
    {
        return Ok(text);
    }
    // Any other style is rewritten as JSON, which is valid YAML.
    let expected_pod = expected_pod.unwrap_or_default();
    Ok(format!("{expected_pod:#}\n"))
}

fn with_command_line(mut value: Value, manifest: &Manifest, words: &CommandLine) -> Value {
    let containers = value
        .pointer_mut("/spec/containers")
        .and_then(Value::as_array_mut);
    let etcd_container = containers
        .into_iter()
        .flatten()
        .find(|container| container["name"].as_str() == Some(&manifest.etcd().container));
    let Some(container) = etcd_container.and_then(Value::as_object_mut) else {
        return value;
    };
    for (key, list) in [("command", &words.entrypoint), ("args", &words.command)] {
        if !list.is_empty() || container.contains_key(key) {
            container.insert(key.to_owned(), json!(list));
        }
    }
    let variables = words.environment.iter();
    let mut pairs = Vec::from_iter(variables.filter_map(|pair| pair.split_once('=')));
    // `CommandLine` adds a variable only if etcd already uses some, so `env` need not be created.
    if let Some(list) = container.get_mut("env").and_then(Value::as_array_mut) {
        // Update or drop each variable, except those that use `valueFrom`. Only new ones remain in `pairs`.
        list.retain_mut(|variable| {
            if variable.get("value").is_none() {
                return true;
            }
            let name = variable["name"].as_str().unwrap_or_default().to_owned();
            let Some(index) = pairs.iter().position(|(known, _)| *known == name) else {
                return false;
            };
            variable["value"] = json!(pairs.remove(index).1);
            true
        });
        for (name, value) in pairs {
            list.push(json!({ "name": name, "value": value }));
        }
    }
    value
}

/// Replaces the consecutive list items `before` with `after`. Returns `None` if they are not found.
fn replace_list_items(text: &str, before: &[String], after: &[String]) -> Option<String> {
    let lines: Vec<&str> = text.lines().collect();
    let items: Vec<Option<(&str, &str)>> = lines.iter().map(|line| parse_list_item(line)).collect();
    // `windows` panics on a size of 0. An empty `before` matches nothing.
    let begin = items.windows(before.len().max(1)).position(|window| {
        let written = window.iter().map(|item| item.map(|(_indent, word)| word));
        written.eq(before.iter().map(|word| Some(word.as_str())))
    })?;
    let (indent, _) = items.get(begin).copied().flatten()?;
    let mut new_lines: Vec<String> = lines.iter().take(begin).map(|l| (*l).to_owned()).collect();
    let mut remaining_words = after.iter().peekable();
    // Keep an unchanged line, rewrite one whose flag has a new value, and drop any other.
    for (line, word) in lines.iter().skip(begin).zip(before) {
        if remaining_words.next_if(|next| *next == word).is_some() {
            new_lines.push((*line).to_owned());
        } else if let Some(next) = remaining_words.next_if(|next| same_flag(next, word)) {
            new_lines.push(format!("{indent}- {}", yaml_scalar(next)));
        }
    }
    new_lines.extend(remaining_words.map(|word| format!("{indent}- {}", yaml_scalar(word))));
    let rest = lines.iter().skip(begin + before.len());
    new_lines.extend(rest.map(|line| (*line).to_owned()));
    Some(new_lines.join("\n") + "\n")
}

/// The indentation and content of a list item.
fn parse_list_item(line: &str) -> Option<(&str, &str)> {
    let rest = line.trim_start();
    let indent = line.get(..line.len() - rest.len())?;
    let word = rest.strip_prefix("- ")?.trim();
    let quoted = |quote: char| word.strip_circumfix(quote, quote);
    Some((indent, quoted('"').or_else(|| quoted('\'')).unwrap_or(word)))
}

fn same_flag(a: &str, b: &str) -> bool {
    match (parse_flag(a), parse_flag(b)) {
        (Some((a, _)), Some((b, _))) => a == b,
        _ => false,
    }
}

fn yaml_scalar(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_=:/.,[]".contains(c);
    if word.starts_with("--") && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        json!(word).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KUBEADM: &str = "apiVersion: v1\nkind: Pod\nmetadata:\n  annotations:\n    \
        kubeadm.kubernetes.io/etcd.advertise-client-urls: https://10.78.0.1:2379\n  \
        creationTimestamp: null\n  name: etcd\n  namespace: kube-system\nspec:\n  containers:\n  \
        - command:\n    - etcd\n    # ours\n    - --name=k1\n    image: etcd:1\n    name: etcd\n  \
        hostNetwork: true\nstatus: {}\n";

    fn join_settings() -> JoinSettings {
        JoinSettings {
            initial_cluster: "k1=https://10.78.0.1:2380,k2=https://10.78.0.2:2380".to_owned(),
            removed: vec!["force-new-cluster".to_owned()],
        }
    }

    fn edit_text(text: &str) -> String {
        edit_manifest(&Manifest::parse(text).unwrap(), &join_settings()).unwrap()
    }

    #[test]
    fn only_the_affected_lines_are_changed() {
        let text = KUBEADM.replace(
            "    # ours\n    - --name=k1\n",
            "    - --force-new-cluster=true\n    - --initial-cluster=k1=https://10.78.0.1:2380\n    - --name=k1\n",
        );
        let wanted = text.replace(
            "    - --force-new-cluster=true\n    - --initial-cluster=k1=https://10.78.0.1:2380\n    - --name=k1\n",
            "    - --initial-cluster=k1=https://10.78.0.1:2380,k2=https://10.78.0.2:2380\n    - --name=k1\n    \
             - --initial-cluster-state=existing\n",
        );
        assert_eq!(edit_text(&text), wanted);
        // A second edit changes nothing.
        assert_eq!(edit_text(&wanted), wanted);
    }

    #[test]
    fn other_layouts_are_rewritten_with_the_same_meaning() {
        for text in [
            KUBEADM.to_owned(),
            KUBEADM.replace(
                "    - etcd\n    # ours\n    - --name=k1\n",
                "    - etcd\n    args: [--name, k1, --initial-cluster, a=b]\n    env:\n    - name: ETCD_FORCE_NEW_CLUSTER\n      \
                 value: \"true\"\n    - name: IP\n      valueFrom: {fieldRef: {fieldPath: status.podIP}}\n",
            ),
        ] {
            let edited = edit_text(&text);
            let read = Manifest::parse(&edited).unwrap();
            assert_eq!(read.config().get("initial-cluster"), Some(join_settings().initial_cluster.as_str()));
            assert_eq!(read.config().get("initial-cluster-state"), Some("existing"));
            assert_eq!(read.config().get("name"), Some("k1"));
            assert_eq!(read.config().get("force-new-cluster"), None);
            assert_eq!(read.image(), Some("etcd:1"));
            assert_eq!(edited.contains("status.podIP"), text.contains("status.podIP"));
        }
    }

    #[test]
    fn a_shell_command_is_not_touched() {
        let text = KUBEADM.replace(
            "    - etcd\n",
            "    - /bin/sh\n    - -c\n    - exec etcd --debug\n",
        );
        assert!(edit_manifest(&Manifest::parse(&text).unwrap(), &join_settings()).is_err());
    }
}
