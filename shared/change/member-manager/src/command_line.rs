// SPDX-License-Identifier: Apache-2.0

//! Edits the flags and `ETCD_*` variables that etcd is started with.

use std::collections::BTreeMap;

use model::EtcdConfig;

use super::JoinSettings;
use crate::paths::file_name;

/// Settings that must be removed before a member joins. `force-new-cluster` would create a single-member
/// cluster at the next restart, and discovery would bootstrap again.
const FORBIDDEN_FLAGS: [&str; 8] = [
    "force-new-cluster",
    "discovery",
    "discovery-config",
    "discovery-endpoints",
    "discovery-token",
    "discovery-fallback",
    "discovery-srv",
    "discovery-srv-name",
];

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("etcd is started through a shell command, \"{word}\", which cannot be changed safely")]
pub struct ShellCommandError {
    /// The beginning of the script.
    pub word: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandLine {
    /// The words before `command`, as in Docker. Unless it is empty, it overrides the image's entrypoint.
    pub entrypoint: Vec<String>,
    pub command: Vec<String>,
    /// `NAME=value`.
    pub environment: Vec<String>,
}

impl CommandLine {
    /// Fails if etcd's flags are inside one word, or if `sh -c` would not pass new flags on.
    fn check_editable(&self) -> Result<(), ShellCommandError> {
        let all_words: Vec<&String> = self.entrypoint.iter().chain(&self.command).collect();
        let inline_script = script_that_drops_flags(&all_words);
        let embeds_flags = |word: &&String| word.contains(" --") || word.contains("etcd -");
        let Some(script) = all_words.into_iter().find(embeds_flags).or(inline_script) else {
            return Ok(());
        };
        let word = script.chars().take(40).collect();
        Err(ShellCommandError { word })
    }

    pub fn set_quota(&mut self, bytes: u64) -> Result<(), ShellCommandError> {
        self.check_editable()?;
        self.set(diagnosis::quota::FLAG, &bytes.to_string());
        Ok(())
    }

    /// Makes etcd join the existing cluster. Fails if etcd is started by a shell script.
    pub fn apply_join_settings(&mut self, join: &JoinSettings) -> Result<(), ShellCommandError> {
        self.check_editable()?;
        for flag in &join.removed {
            remove_flag(&mut self.entrypoint, flag);
            remove_flag(&mut self.command, flag);
            let variable = variable_name(flag);
            self.environment
                .retain(|pair| !pair.starts_with(&format!("{variable}=")));
        }
        self.set("initial-cluster", &join.initial_cluster);
        self.set("initial-cluster-state", "existing");
        Ok(())
    }

    /// Updates a setting wherever it occurs. A new setting becomes a flag, unless etcd is
    /// configured only through variables.
    fn set(&mut self, flag: &str, value: &str) {
        let mut is_updated = update_flag(&mut self.entrypoint, flag, value);
        is_updated |= update_flag(&mut self.command, flag, value);
        let prefix = format!("{}=", variable_name(flag));
        for pair in &mut self.environment {
            if pair.starts_with(&prefix) {
                *pair = format!("{prefix}{value}");
                is_updated = true;
            }
        }
        if is_updated {
            return;
        }
        let mut words = self.entrypoint.iter().chain(&self.command);
        let uses_flags = words.any(|word| is_flag(word));
        let mut variables = self.environment.iter();
        let uses_variables = variables.any(|pair| pair.starts_with("ETCD_"));
        if uses_flags || !uses_variables {
            self.command.push(format!("--{flag}={value}"));
        } else {
            self.environment.push(format!("{prefix}{value}"));
        }
    }
}

/// Returns the script of `sh -c` if it would not pass added flags on to etcd.
fn script_that_drops_flags<'a>(words: &[&'a String]) -> Option<&'a String> {
    const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ash", "ksh"];
    let is_shell = |word: &&String| SHELLS.contains(&file_name(word));
    let shell = words.iter().position(is_shell)?;
    let arguments = &words[shell + 1..];
    // `-c` can be combined with other options, as in `-ec`.
    let is_script_option =
        |word: &str| word.starts_with('-') && !word.starts_with("--") && word.ends_with('c');
    let rest = arguments.iter().skip_while(|word| !is_script_option(word));
    let mut rest = rest.skip_while(|word| is_flag(word));
    let script = *rest.next()?;
    // The word after the script becomes `$0`. If that word is missing, the first added flag takes its place.
    let has_program_name = rest.next().is_some();
    let forwards_arguments = script.contains("$@") || script.contains("$*");
    (!forwards_arguments || !has_program_name).then_some(script)
}

/// Whether `settings` already make etcd join the existing cluster, with the members in `join`.
pub fn has_join_settings(settings: &BTreeMap<String, String>, join: &JoinSettings) -> bool {
    let sorted_members = |text: &str| {
        let mut list: Vec<String> = text.split(',').map(|part| part.trim().to_owned()).collect();
        list.sort();
        list
    };
    let members = settings.get("initial-cluster");
    let mut forbidden = FORBIDDEN_FLAGS.iter();
    settings.get("initial-cluster-state").map(String::as_str) == Some("existing")
        && members.is_some_and(|list| sorted_members(list) == sorted_members(&join.initial_cluster))
        && !forbidden.any(|flag| is_in_effect(settings, flag))
}

/// The current settings that must be removed before a member joins.
pub fn flags_to_remove(config: &EtcdConfig) -> Vec<String> {
    FORBIDDEN_FLAGS
        .iter()
        .filter(|flag| is_in_effect(&config.flags, flag))
        .map(|flag| (*flag).to_owned())
        .collect()
}

fn is_in_effect(settings: &BTreeMap<String, String>, flag: &str) -> bool {
    settings.get(flag).is_some_and(|value| match flag {
        // These are Go's spellings of true. A boolean flag without a value is true as well.
        "force-new-cluster" => {
            ["true", "1", "t", "T", "TRUE", "True", ""].contains(&value.as_str())
        }
        // This defaults to `proxy`, and has no effect without the other discovery settings.
        "discovery-fallback" => false,
        _ => !value.is_empty(),
    })
}

/// `ETCD_INITIAL_CLUSTER` for `initial-cluster`.
fn variable_name(flag: &str) -> String {
    format!("ETCD_{}", flag.to_ascii_uppercase().replace('-', "_"))
}

fn is_flag(word: &str) -> bool {
    word.starts_with('-') && word.len() > 1
}

/// Splits `--name=value` or `-name` into name and value. Go accepts one dash or two.
pub(crate) fn parse_flag(word: &str) -> Option<(&str, Option<&str>)> {
    let rest = word.strip_prefix("--").or_else(|| word.strip_prefix('-'))?;
    Some(match rest.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (rest, None),
    })
}

/// Replaces the value wherever `flag` occurs. Returns whether it was found.
fn update_flag(words: &mut [String], flag: &str, value: &str) -> bool {
    let mut is_updated = false;
    let mut rest = words;
    while let [word, following @ ..] = rest {
        match parse_flag(word) {
            Some((name, Some(_))) if name == flag => {
                *word = format!("--{flag}={value}");
                is_updated = true;
            }
            Some((name, None)) if name == flag && !following.is_empty() => {
                following[0] = value.to_owned();
                is_updated = true;
            }
            _ => {}
        }
        rest = following;
    }
    is_updated
}

fn remove_flag(words: &mut Vec<String>, flag: &str) {
    let mut kept = Vec::new();
    let mut all_words = std::mem::take(words).into_iter().peekable();
    while let Some(word) = all_words.next() {
        match parse_flag(&word) {
            Some((name, inline)) if name == flag => {
                // `--discovery URL`: the value is the next word; booleans take none.
                if inline.is_none() && flag != "force-new-cluster" {
                    all_words.next_if(|next| !is_flag(next));
                }
            }
            _ => kept.push(word),
        }
    }
    *words = kept;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn join_settings() -> JoinSettings {
        JoinSettings {
            initial_cluster: "a=https://1:2380,b=https://2:2380".to_owned(),
            removed: Vec::new(),
        }
    }

    #[test]
    fn a_shell_script_is_editable_only_if_it_forwards_its_arguments() {
        let is_editable = |words: &[&str]| {
            let mut words = CommandLine {
                entrypoint: words.iter().map(|word| (*word).to_owned()).collect(),
                ..CommandLine::default()
            };
            words.apply_join_settings(&join_settings()).is_ok()
        };
        assert!(is_editable(&["etcd", "--name=a"]));
        assert!(!is_editable(&["/bin/sh", "-c", "exec etcd --name=a"]));
        assert!(!is_editable(&["/bin/sh", "-ec", "/start-etcd"]));
        let behind_init = ["tini", "sh", "-e", "-c", "/start-etcd", "--name=a"];
        assert!(!is_editable(&behind_init));
        let forwarding = ["sh", "-c", "exec etcd \"$@\"", "etcd", "--name=a"];
        assert!(is_editable(&forwarding));
        assert!(!is_editable(&forwarding[..3]));
        assert!(!is_editable(&["bash", "-o", "pipefail", "-c", "exec etcd"]));
        assert!(!is_editable(&["bash", "--login", "-c", "exec etcd"]));
        assert!(is_editable(&["sh", "/start-etcd", "--name=a"]));
    }

    #[test]
    fn join_settings_match_regardless_of_member_order() {
        let settings = |list: &str, state: &str| {
            BTreeMap::from([
                ("initial-cluster".to_owned(), list.to_owned()),
                ("initial-cluster-state".to_owned(), state.to_owned()),
            ])
        };
        let list = "b=https://2:2380,a=https://1:2380";
        let join = join_settings();
        assert!(has_join_settings(&settings(list, "existing"), &join));
        assert!(!has_join_settings(&settings(list, "new"), &join));
        let incomplete = settings("a=https://1:2380", "existing");
        assert!(!has_join_settings(&incomplete, &join));
        let mut forced = settings(list, "existing");
        forced.insert("force-new-cluster".to_owned(), "true".to_owned());
        assert!(!has_join_settings(&forced, &join));
    }
}
