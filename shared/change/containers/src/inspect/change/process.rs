// SPDX-License-Identifier: Apache-2.0

//! Reads and replaces a container's whole entrypoint, command and environment.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::environment::{container_env, image_env};
use crate::inspect::InspectSource;
use crate::inspect::merge::{env_name, requested_env, strings};

/// The settings that start a container's process, including those inherited from its image.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProcessConfig {
    /// `Config.Entrypoint`, which may be empty.
    pub entrypoint: Vec<String>,
    /// `Config.Cmd`.
    pub command: Vec<String>,
    /// `Config.Env`. An entry is `NAME=value`, or a bare name that unsets a variable of the image.
    pub environment: Vec<String>,
}

pub fn process_config(source: &InspectSource) -> ProcessConfig {
    let config = &source.container["Config"];
    let list = |key: &str| strings(&config[key]).unwrap_or_default();
    ProcessConfig {
        entrypoint: list("Entrypoint"),
        command: list("Cmd"),
        environment: container_env(source),
    }
}

/// Replaces the entrypoint, command and environment. Inherited values stay inherited, and the
/// image's variables that `process` omits are unset.
pub fn set_process_config(source: &mut InspectSource, process: &ProcessConfig) {
    let environment = ordered_environment(source, &process.environment);
    if let Some(config) = source.config_mut() {
        set_list(config, "Entrypoint", &process.entrypoint);
        set_list(config, "Cmd", &process.command);
        set_list(config, "Env", &environment);
    }
}

/// Writes a list only if it changed, which preserves the difference between null and empty.
fn set_list(config: &mut Map<String, Value>, key: &str, words: &[String]) {
    let before = config.get(key).and_then(strings).unwrap_or_default();
    if before != words {
        config.insert(key.to_owned(), json!(words));
    }
}

/// Orders `wanted` as the engine does, with the user's variables before the inherited ones.
fn ordered_environment(source: &InspectSource, wanted: &[String]) -> Vec<String> {
    let (before, image) = (container_env(source), image_env(source));
    let requested = requested_env(&before, &image);
    let old_names: BTreeSet<&str> = before.iter().map(|entry| env_name(entry)).collect();
    let new_names: BTreeSet<&str> = wanted.iter().map(|entry| env_name(entry)).collect();
    let (kept, added): (Vec<&String>, Vec<&String>) = wanted
        .iter()
        .partition(|entry| old_names.contains(env_name(entry)));
    let is_wanted = |entry: &&String| new_names.contains(env_name(entry));
    // This assumes that `wanted` keeps the container's order, in which the user's variables come first.
    let user_count = requested.iter().filter(is_wanted).count().min(kept.len());
    let (user_entries, inherited) = kept.split_at(user_count);
    // The engine adds each missing variable of the image unless its bare name is listed.
    let unset_names = image
        .iter()
        .map(|entry| env_name(entry))
        .filter(|name| old_names.contains(name) && !new_names.contains(name));
    let mut ordered: Vec<String> = user_entries.iter().copied().cloned().collect();
    ordered.extend(added.into_iter().cloned());
    ordered.extend(unset_names.map(str::to_owned));
    ordered.extend(inherited.iter().copied().cloned());
    ordered
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inspect::CreateRequest;

    fn source() -> InspectSource {
        InspectSource {
            container: json!({
                "Id": "0123456789abcdef", "HostConfig": {},
                "Config": {
                    "Image": "i", "Entrypoint": ["/e"], "Cmd": ["a", "b"],
                    "Env": ["A=1", "B=2", "PATH=/bin", "FORCE=true"]
                }
            }),
            image: Some(json!({
                "Id": "sha256:1",
                "Config": { "Entrypoint": ["/e"], "Cmd": ["c"], "Env": ["PATH=/bin", "FORCE=true"] }
            })),
            ..InspectSource::default()
        }
    }

    #[test]
    fn writing_back_the_same_config_changes_nothing() {
        let mut same = source();
        let words = process_config(&same);
        set_process_config(&mut same, &words);
        assert_eq!(same, source());
    }

    #[test]
    fn an_image_variable_can_be_unset_while_others_stay_inherited() {
        let mut changed = source();
        let mut words = process_config(&changed);
        words.command.push("d".to_owned());
        words
            .environment
            .retain(|entry| !entry.starts_with("FORCE="));
        words.environment.retain(|entry| entry != "A=1");
        words.environment.push("C=3".to_owned());
        set_process_config(&mut changed, &words);
        let request = CreateRequest::from_source(&changed);
        assert_eq!(request.config["Env"], json!(["B=2", "C=3", "FORCE"]));
        assert_eq!(request.config["Cmd"], json!(["a", "b", "d"]));
        assert_eq!(request.config["Entrypoint"], Value::Null, "the image's own");
    }
}
