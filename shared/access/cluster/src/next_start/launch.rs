// SPDX-License-Identifier: Apache-2.0

//! The command with which etcd would start, and copies of it with other values for some settings.

use etcd_api::config::parse_config_file;
use machine::Machine;
use machine::queries::{Account, Trial};
use model::EtcdConfig;
use serde_json::Value;

pub(super) const LISTENERS: [&str; 4] = [
    "listen-peer-urls",
    "listen-client-urls",
    "listen-client-http-urls",
    "listen-metrics-urls",
];
const CONFIG_FILE: &str = "config.json";

pub(super) struct Launch<'a> {
    /// The path on the machine that runs the trial.
    pub program: String,
    pub arguments: Vec<String>,
    /// `NAME=value`. A later pair overrides an earlier one.
    pub environment: Vec<String>,
    pub user: Option<Account>,
    pub config: EtcdConfig,
    /// The content of `--config-file`, beside which etcd ignores all flags and variables.
    document: Option<Value>,
    /// Converts a path of etcd to one of that machine.
    pub locate: Box<dyn Fn(&str) -> String + 'a>,
    pub spare_directory: Option<String>,
}

/// A setting with its new value. `None` removes it.
pub(super) type Change = (String, Option<String>);

impl<'a> Launch<'a> {
    /// Fails with the reason why etcd could not use its configuration file.
    pub async fn read(
        machine: &dyn Machine,
        (program, arguments, environment): (String, Vec<String>, Vec<String>),
        locate: impl Fn(&str) -> String + 'a,
    ) -> Result<Self, String> {
        let mut config = EtcdConfig::from_command(
            arguments.iter().map(String::as_str),
            environment.iter().map(String::as_str),
        );
        let mut document = None;
        if let Some(path) = config
            .config_file
            .as_deref()
            .filter(|it| !it.is_empty())
            .map(&locate)
        {
            let text = machine
                .read_text(&path)
                .await
                .map_err(|error| format!("{path:?} cannot be read: {error}"))?;
            let parsed = parse_config_file(&path, &text)
                .zip(base::yaml::parse_with_duplicates(text.trim_start_matches('\u{feff}')).ok());
            let (settings, value) = parsed
                .filter(|(_, it)| it.is_object())
                .ok_or_else(|| format!("{path:?} is not a YAML mapping"))?;
            (config, document) = (settings, Some(value));
        }
        Ok(Self {
            program,
            arguments,
            environment,
            user: None,
            config,
            document,
            locate: Box::new(locate),
            spare_directory: None,
        })
    }

    /// Replaces each value where it stands, so that etcd still sees a flag that conflicts with a variable.
    pub fn trial_with(&self, changes: &[Change]) -> Trial {
        let mut trial = Trial {
            program: self.program.clone(),
            arguments: self.arguments.clone(),
            environment: self.environment.clone(),
            user: self.user.clone(),
            spare_directory: self.spare_directory.clone(),
            ..Trial::default()
        };
        // The trial must not tell systemd that the member is ready.
        trial
            .environment
            .retain(|pair| !pair.starts_with("NOTIFY_SOCKET="));
        let Some(mut document) = self.document.clone() else {
            changes
                .iter()
                .for_each(|(flag, value)| set(&mut trial, flag, value.as_deref()));
            return trial;
        };
        for (flag, value) in changes {
            set_in_document(&mut document, flag, value.as_deref());
        }
        set(&mut trial, "config-file", Some(CONFIG_FILE));
        trial.file = Some((CONFIG_FILE.to_owned(), document.to_string()));
        trial
    }
}

fn set(trial: &mut Trial, flag: &str, value: Option<&str>) {
    let prefix = format!("ETCD_{}=", flag.to_uppercase().replace('-', "_"));
    let had_variable = trial
        .environment
        .iter()
        .rfind(|pair| pair.starts_with(&prefix))
        .is_some_and(|pair| *pair != prefix);
    trial.environment.retain(|pair| !pair.starts_with(&prefix));
    let mut words = std::mem::take(&mut trial.arguments).into_iter().peekable();
    let mut had_flag = false;
    while let Some(word) = words.next() {
        match word
            .strip_prefix('-')
            .map(|rest| rest.trim_prefix('-'))
            .and_then(|rest| rest.strip_prefix(flag))
        {
            // A boolean flag takes no word, and no other flag's value begins with a dash.
            Some("") => drop(words.next_if(|next| !next.starts_with('-'))),
            Some(rest) if rest.starts_with('=') => {}
            _ => {
                trial.arguments.push(word);
                continue;
            }
        }
        had_flag = true;
    }
    let Some(value) = value else { return };
    if had_variable {
        trial.environment.push(format!("{prefix}{value}"));
    }
    // It goes first, where no other word can take it for its value.
    if had_flag || !had_variable {
        trial.arguments.insert(0, format!("--{flag}={value}"));
    }
}

fn set_in_document(document: &mut Value, flag: &str, value: Option<&str>) {
    let (section, key) = match flag.strip_prefix("peer-") {
        Some(key) => ("peer-transport-security", key),
        None => ("client-transport-security", flag),
    };
    let (table, key) = match document.get(section).and_then(|it| it.get(key)).is_none() {
        true => (document, flag),
        false => (&mut document[section], key),
    };
    let Some(table) = table.as_object_mut() else {
        return;
    };
    // Go matches the keys without regard to case.
    table.retain(|name, _| !name.eq_ignore_ascii_case(key));
    table.extend(value.map(|text| {
        let typed = serde_json::from_str(text).unwrap_or_else(|_| Value::from(text));
        (
            key.to_owned(),
            if key == "log-outputs" {
                Value::from([typed])
            } else {
                typed
            },
        )
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_spelling_of_a_flag_keeps_its_old_value() {
        for (line, variable) in [
            ("--data-dir /real --name a", ""),
            ("-data-dir=/real --name a --data-dir=/real", ""),
            ("--name a", "ETCD_DATA_DIR=/real"),
            ("--name a", "ETCD_DATA_DIR="),
            ("--name", ""),
        ] {
            let mut trial = Trial {
                arguments: line.split(' ').map(str::to_owned).collect(),
                environment: vec![variable.to_owned()],
                ..Trial::default()
            };
            set(&mut trial, "data-dir", Some("data"));
            let config = EtcdConfig::from_command(
                trial.arguments.iter().map(String::as_str),
                trial.environment.iter().map(String::as_str),
            );
            assert_eq!(config.get("data-dir"), Some("data"), "{line}");
            assert!(
                config.get("name").is_some()
                    && ![trial.arguments, trial.environment]
                        .concat()
                        .concat()
                        .contains("/real")
            );
        }
    }

    #[test]
    fn a_document_gets_each_value_in_its_place_and_type() {
        let mut document = serde_json::json!({"Data-Dir": "/real", "discovery": "x", "peer-transport-security": {"cert-file": "a"}});
        for (flag, value) in [
            ("data-dir", Some("data")),
            ("discovery", None),
            ("peer-cert-file", Some("/a")),
            ("election-timeout", Some("200")),
            ("log-outputs", Some("stderr")),
        ] {
            set_in_document(&mut document, flag, value);
        }
        let expected = serde_json::json!({"data-dir": "data", "peer-transport-security": {"cert-file": "/a"}, "election-timeout": 200, "log-outputs": ["stderr"]});
        assert_eq!(document, expected);
    }
}
