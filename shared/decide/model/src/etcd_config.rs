// SPDX-License-Identifier: Apache-2.0

//! Parses etcd's settings from a command line and environment variables.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::url::{hosts, is_loopback};

/// The settings of an etcd process. [`Self::from_command`] describes their precedence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdConfig {
    /// Flag name without dashes → value, such as `initial-cluster-state` → `new`.
    pub flags: BTreeMap<String, String>,
    pub config_file: Option<String>,
    /// etcd's defaults for the settings that `flags` lacks. See [`Self::with_defaults`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub defaults: BTreeMap<String, String>,
    /// The flags that were given on the command line, where etcd rejects unknown ones.
    #[serde(skip)]
    pub on_command_line: Vec<String>,
}

impl EtcdConfig {
    pub fn get(&self, flag: &str) -> Option<&str> {
        self.flags
            .get(flag)
            .or_else(|| self.defaults.get(flag))
            .map(String::as_str)
    }

    pub fn name(&self) -> &str {
        self.get("name").unwrap_or("default")
    }

    pub fn cluster_token(&self) -> &str {
        self.get("initial-cluster-token").unwrap_or("etcd-cluster")
    }

    /// The data directory, which may be relative.
    pub fn data_dir(&self) -> String {
        let given = self.get("data-dir").filter(|path| !path.is_empty());
        given.map_or_else(|| format!("{}.etcd", self.name()), str::to_owned)
    }

    pub fn has_relative_directory(&self) -> bool {
        !self.data_dir().starts_with('/')
            || self.urls("wal-dir").iter().any(|it| !it.starts_with('/'))
    }

    /// Whether only this machine or container can reach the member's peer URLs.
    pub fn has_only_local_peers(&self) -> bool {
        let hosts = hosts(&self.urls("initial-advertise-peer-urls"));
        !hosts.is_empty()
            && hosts
                .iter()
                .all(|host| is_loopback(host) || host == "0.0.0.0")
    }

    /// Adds etcd's defaults (server/embed/config.go), and makes its directories absolute. Call it only if these
    /// are all of the settings. It does nothing if they name a configuration file that was not read.
    #[must_use]
    pub fn with_defaults(mut self, working_directory: &str) -> Self {
        // etcd ignores empty variables, but `--name=` gives the member an empty name.
        let has_name_flag = self.on_command_line.iter().any(|flag| flag == "name");
        self.flags
            .retain(|flag, value| !value.is_empty() || (flag == "name" && has_name_flag));
        if self.flags.contains_key("config-file") {
            return self;
        }
        self.set_default("name", self.name().to_owned());
        self.set_default("data-dir", self.data_dir());
        for flag in ["data-dir", "wal-dir"] {
            if let Some(path) = self.flags.get_mut(flag).or(self.defaults.get_mut(flag))
                && !path.starts_with('/')
            {
                *path = format!(
                    "{}/{}",
                    working_directory.trim_end_matches('/'),
                    path.trim_start_matches("./")
                );
            }
        }
        for (listen, advertise, url) in [
            (
                "listen-client-urls",
                "advertise-client-urls",
                "http://localhost:2379",
            ),
            (
                "listen-peer-urls",
                "initial-advertise-peer-urls",
                "http://localhost:2380",
            ),
        ] {
            self.set_default(listen, url.to_owned());
            // With this listener, etcd advertises the address of its default route, which is not known here.
            if hosts(&self.urls(listen))
                .first()
                .is_none_or(|host| host != "0.0.0.0")
            {
                self.set_default(advertise, url.to_owned());
            }
        }
        let uses_discovery = [
            "discovery",
            "discovery-srv",
            "discovery-endpoints",
            "discovery-config",
        ]
        .iter()
        .any(|flag| self.get(flag).is_some());
        let urls = self.urls("initial-advertise-peer-urls");
        if !uses_discovery && !urls.is_empty() {
            let entries = Vec::from_iter(urls.iter().map(|url| format!("{}={url}", self.name())));
            self.set_default("initial-cluster", entries.join(","));
        }
        self
    }

    fn set_default(&mut self, flag: &str, value: String) {
        if self.get(flag).is_none() {
            self.defaults.insert(flag.to_owned(), value);
        }
    }

    /// The values of a comma-separated flag.
    pub fn urls(&self, flag: &str) -> Vec<String> {
        let urls = self.get(flag).unwrap_or_default().split(',').map(str::trim);
        urls.filter(|url| !url.is_empty())
            .map(str::to_owned)
            .collect()
    }

    /// Whether a boolean flag is set to true (`--force-new-cluster`, `--force-new-cluster=true`).
    pub fn is_true(&self, flag: &str) -> bool {
        matches!(
            self.get(flag),
            Some("true" | "1" | "t" | "T" | "TRUE" | "True" | "")
        )
    }

    /// Reads etcd's configuration from a process's arguments and its environment.
    ///
    /// `words` is the whole command (with or without the program), `environment` holds `NAME=value`.
    /// Flags win over `ETCD_*` (etcd pkg/flags/flag.go SetFlagsFromEnv); with `--config-file` both
    /// are ignored by etcd (server/embed/config.go), which the caller must take into account.
    pub fn from_command<'a>(
        words: impl IntoIterator<Item = &'a str>,
        environment: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let mut config = Self::default();
        for pair in environment {
            if let Some((name, value)) = pair.split_once('=')
                && let Some(rest) = name.strip_prefix("ETCD_")
            {
                let flag = rest.to_ascii_lowercase().replace('_', "-");
                config.flags.insert(flag, value.to_owned());
            }
        }
        let mut words = words.into_iter().peekable();
        while let Some(word) = words.next() {
            let Some(flag) = word.strip_prefix("--").or_else(|| word.strip_prefix('-')) else {
                continue;
            };
            // A bare `--` ends the flags.
            if flag.is_empty() {
                break;
            }
            let (name, value) = match flag.split_once('=') {
                Some((name, value)) => (name, value.to_owned()),
                None => {
                    // Go's flag package: a boolean flag takes no following word.
                    let next = words.next_if(|next| !next.starts_with('-') && !is_boolean(flag));
                    (flag, next.map_or_else(|| "true".to_owned(), str::to_owned))
                }
            };
            config.flags.insert(name.to_owned(), value);
            config.on_command_line.push(name.to_owned());
        }
        config.config_file = config.flags.get("config-file").cloned();
        config
    }
}

/// etcd's boolean flags (server/etcdmain/config.go).
fn is_boolean(flag: &str) -> bool {
    matches!(
        flag,
        "force-new-cluster"
            | "client-cert-auth"
            | "peer-client-cert-auth"
            | "auto-tls"
            | "peer-auto-tls"
            | "strict-reconfig-check"
            | "enable-v2"
            | "enable-pprof"
            | "debug"
            | "pre-vote"
            | "initial-election-tick-advance"
            | "experimental-initial-corrupt-check"
            | "unsafe-no-fsync"
            | "version"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_fill_in_only_what_etcd_would_certainly_use() {
        let config = |line: &str| {
            EtcdConfig::from_command(line.split(' '), ["ETCD_DATA_DIR="]).with_defaults("/srv/")
        };
        assert_eq!(
            config("--name a").get("initial-cluster"),
            Some("a=http://localhost:2380")
        );
        assert_eq!(config("etcd").get("data-dir"), Some("/srv/default.etcd"));
        assert_eq!(config("--wal-dir ./w").get("wal-dir"), Some("/srv/w"));
        for line in [
            "--config-file /c",
            "--discovery-srv example.org",
            "--listen-peer-urls http://0.0.0.0:2380",
        ] {
            assert_eq!(config(line).get("initial-cluster"), None, "{line}");
        }
    }

    #[test]
    fn all_three_spellings_are_read_and_flags_win() {
        let config = EtcdConfig::from_command(
            [
                "/usr/local/bin/etcd",
                "--name=a",
                "--data-dir",
                "/d",
                "-listen-client-urls",
                "https://x",
                "--force-new-cluster",
                "--client-cert-auth",
                "--initial-cluster-state",
                "new",
            ],
            ["ETCD_NAME=b", "ETCD_INITIAL_CLUSTER_TOKEN=t", "PATH=/x"],
        );
        let got = Vec::from_iter(config.flags.iter().map(|(k, v)| format!("{k}={v}")));
        assert_eq!(
            got,
            [
                "client-cert-auth=true",
                "data-dir=/d",
                "force-new-cluster=true",
                "initial-cluster-state=new",
                "initial-cluster-token=t",
                "listen-client-urls=https://x",
                "name=a"
            ]
        );
        assert!(config.is_true("force-new-cluster"));
        assert!(
            !EtcdConfig::from_command(["--force-new-cluster=false"], [])
                .is_true("force-new-cluster")
        );
    }
}
