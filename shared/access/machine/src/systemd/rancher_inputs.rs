// SPDX-License-Identifier: Apache-2.0

//! What an RKE2 or k3s server reads when it starts: its token, and its files.

use std::collections::BTreeSet;

use super::{RancherServer, SettingSource};
use crate::Machine;

/// It has no `Debug`.
pub struct StoredToken {
    /// The file that has it.
    pub place: String,
    /// `None` if that is missing or empty.
    pub text: Option<String>,
}

/// A file that a start reads, or a directory from which such a file can disappear.
#[derive(Debug, PartialEq, Eq)]
pub enum Input {
    Required(String),
    Optional(String),
    /// The server itself may write it until it is ready.
    Own(String),
}

/// The directories below `data-dir` whose files a start needs or compares with the datastore.
const OWN_DIRECTORIES: [&str; 4] = [
    "server/cred",
    "server/tls",
    "server/tls/etcd",
    "agent/etc/containerd",
];

const MAX_NAMED_FILES: usize = 64;

impl RancherServer {
    /// The token with which the unit starts.
    pub async fn start_token(&self, machine: &dyn Machine) -> StoredToken {
        self.token(machine, self.setting("token")).await
    }

    /// The token of [`Self::reset_command`], which omits a token in the unit.
    pub async fn reset_token(&self, machine: &dyn Machine) -> StoredToken {
        let in_files = self
            .occurrences("token")
            .filter(|it| matches!(it.1, SettingSource::File(_)));
        self.token(machine, in_files.last()).await
    }

    async fn token(
        &self,
        machine: &dyn Machine,
        setting: Option<(&str, &SettingSource)>,
    ) -> StoredToken {
        let place = match (self.get("token-file"), setting) {
            (Some(path), _) => path.to_owned(),
            (None, Some((text, source))) if !text.is_empty() => {
                let mut place = source.to_string();
                for path in self
                    .unit_files
                    .iter()
                    .filter(|_| !matches!(source, SettingSource::File(_)))
                {
                    if machine
                        .read_text(path)
                        .await
                        .is_ok_and(|it| it.contains(text))
                    {
                        place.clone_from(path);
                    }
                }
                return StoredToken {
                    place,
                    text: Some(text.to_owned()),
                };
            }
            (None, _) => self.data_path("server/token"),
        };
        let text = machine.read_text(&place).await.unwrap_or_default();
        let text = Some(text.trim().to_owned()).filter(|it| !it.is_empty());
        StoredToken { place, text }
    }

    /// Removes the configured tokens from a message, which can quote a malformed one.
    pub fn without_tokens(&self, message: &str) -> String {
        let mut message = message.to_owned();
        for (token, _) in self
            .occurrences("token")
            .chain(self.occurrences("agent-token"))
        {
            if !token.is_empty() {
                message = message.replace(token, "[removed]");
            }
        }
        message
    }

    /// The release that the program reports, such as `v1.30.2+k3s1`.
    pub async fn release(&self, machine: &dyn Machine) -> Option<String> {
        let output = machine
            .run(&["env", "-i", &self.binary, "--version"])
            .await
            .ok()?;
        let text = String::from_utf8_lossy(&output.stdout);
        text.split_whitespace()
            .find(|it| it.starts_with("v1."))
            .map(str::to_owned)
    }

    pub async fn inputs(&self, machine: &dyn Machine) -> Vec<Input> {
        let list = async |directory: &str| {
            let names = machine.list(directory).await.unwrap_or_default();
            Vec::from_iter(names.iter().map(|name| format!("{directory}/{name}")))
        };
        let mut inputs = vec![Input::Required(self.binary.clone())];
        let program = self.program();
        let mut optional = [self.unit_files.clone(), list(&self.drop_in_directory).await].concat();
        optional.extend([
            self.config_file.clone(),
            self.drop_in_directory.clone(),
            format!("/etc/rancher/{program}/registries.yaml"),
        ]);
        inputs.extend(optional.into_iter().map(Input::Optional));
        let named = self.named_files();
        let nested = files_named_in(machine, &named).await;
        inputs.extend(named.into_iter().chain(nested));
        // A link can be pointed at an older file, which changes only the directory that has the link.
        let mut with_links = BTreeSet::new();
        for Input::Required(path) | Input::Optional(path) | Input::Own(path) in &inputs {
            with_links.extend(directories_with_links(machine, path).await);
        }
        inputs.extend(with_links.into_iter().map(Input::Optional));
        let mut own = vec![
            parent(&self.config_file),
            self.data_path("server/token"),
            self.data_path("server/db/etcd/name"),
        ];
        for directory in OWN_DIRECTORIES.map(|it| self.data_path(it)) {
            own.extend(list(&directory).await);
            own.push(directory);
        }
        // The server keeps writing these.
        own.retain(|it| !it.ends_with("/dynamic-cert.json") && !it.ends_with("/temporary-certs"));
        inputs.extend(own.into_iter().map(Input::Own));
        inputs
    }

    /// The files in settings such as `token-file: PATH` and `kube-apiserver-arg: [audit-policy-file=PATH]`.
    fn named_files(&self) -> Vec<Input> {
        let mut files = Vec::new();
        for (key, value, _) in &self.settings {
            for entry in value.split(['[', ']', '"', ',']) {
                let (name, path) = entry.split_once('=').unwrap_or((key, entry));
                let is_read = ["file", "conf", "config", "registry"]
                    .iter()
                    .any(|it| name.ends_with(it))
                    && !["write-kubeconfig", "log-file"]
                        .iter()
                        .any(|it| name.ends_with(it));
                if !is_read || !path.starts_with('/') {
                    continue;
                }
                files.push(match path.starts_with(&self.data_path("")) {
                    true => Input::Own(path.to_owned()),
                    false => Input::Required(path.to_owned()),
                });
            }
        }
        files
    }
}

fn parent(path: &str) -> String {
    path.rsplit_once('/').map_or("", |it| it.0).to_owned()
}

async fn directories_with_links(machine: &dyn Machine, path: &str) -> Vec<String> {
    let (mut found, mut path) = (Vec::new(), path.to_owned());
    while let Ok(real) = machine.real_path(&path).await
        && real != path
        && let Some((directory, name)) = path.rsplit_once('/')
    {
        let directory = if directory.is_empty() { "/" } else { directory };
        let real_directory = machine.real_path(directory).await.unwrap_or_default();
        if real != format!("{}/{name}", real_directory.trim_end_matches('/')) {
            found.push(directory.to_owned());
        }
        path = directory.to_owned();
    }
    found
}

/// The files that these name in turn, as an admission configuration names a plugin's, and that a kubeconfig.
async fn files_named_in(machine: &dyn Machine, inputs: &[Input]) -> Vec<Input> {
    let mut paths = Vec::new();
    for input in inputs {
        if let Input::Required(path) = input {
            paths.push(path.clone());
        }
    }
    let (given, mut next) = (paths.len(), 0);
    while let Some(file) = paths.get(next).filter(|_| next < MAX_NAMED_FILES).cloned() {
        let text = machine.read_text(&file).await.unwrap_or_default();
        for path in paths_in(&text) {
            let path = if path.starts_with('/') {
                path.to_owned()
            } else {
                format!("{}/{path}", parent(&file))
            };
            base::list::add_new(&mut paths, [path]);
        }
        next += 1;
    }
    paths.drain(given..).map(Input::Required).collect()
}

/// The values of the fields that name a file, in YAML or JSON.
fn paths_in(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().filter_map(|it| it.split('#').next());
    lines
        .flat_map(|it| it.split(['{', '}', ',']))
        .filter_map(|field| {
            let (name, value) = field.split_once(':')?;
            let [name, value] = [name, value]
                .map(|it| it.trim().trim_start_matches("- ").trim_matches(['"', '\'']));
            let is_file = name.ends_with("File")
                || [
                    "path",
                    "certificate-authority",
                    "client-certificate",
                    "client-key",
                ]
                .contains(&name);
            (is_file && !value.is_empty()).then_some(value)
        })
}

#[test]
fn a_configuration_can_name_further_files() {
    let text = "plugins:\n- path: rate.yaml # limits\n- {kubeConfigFile: \"/etc/hook\"}\n# path: /old\nclient-key-data: secret\nnonResourceURLs: [/version]";
    assert_eq!(Vec::from_iter(paths_in(text)), ["rate.yaml", "/etc/hook"]);
}

#[test]
fn only_the_files_that_a_start_reads_are_named() {
    let mut server = RancherServer::with_defaults(model::Distribution::K3s);
    for (key, value) in [
        ("write-kubeconfig", "/root/config"),
        ("etcd-snapshot-dir", "/backups"),
        (
            "kube-apiserver-arg",
            r#"["audit-log-path=/var/log/audit","audit-policy-file=/etc/audit.yaml"]"#,
        ),
        ("token-file", "/var/lib/rancher/k3s/server/token"),
    ] {
        server
            .settings
            .push((key.to_owned(), value.to_owned(), SettingSource::Flag));
    }
    let expected = [
        Input::Required("/etc/audit.yaml".to_owned()),
        Input::Own("/var/lib/rancher/k3s/server/token".to_owned()),
    ];
    assert_eq!(server.named_files(), expected);
}
