// SPDX-License-Identifier: Apache-2.0

//! Reads the settings file of a kubeconfig context.

use std::path::{Path, PathBuf};

use base::error::ShownError;
use etcetera::BaseStrategy as _;
use serde::Deserialize;

use crate::access::args::{DockerHostArg, SshArg};

/// Settings kept for one kubeconfig context: `$XDG_CONFIG_HOME/kubectl-etcd/contexts/NAME.yaml`.
///
/// ```yaml
/// docker-host: ssh://root@{address}
/// cacert: /home/me/prod/ca.pem
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Raw")]
pub struct ContextFile {
    pub endpoints: Vec<String>,
    pub cacert: Option<PathBuf>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    /// Docker engines; one or a list.
    pub docker_hosts: Vec<DockerHostArg>,
    /// ssh destinations; one or a list.
    pub ssh: Vec<SshArg>,
    pub talosconfig: Option<PathBuf>,
    pub talos_context: Option<String>,
}

/// The file as it is written, before its hosts are parsed.
#[derive(Deserialize, Default)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
struct Raw {
    endpoints: OneOrMany,
    cacert: Option<PathBuf>,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
    docker_host: OneOrMany,
    ssh: OneOrMany,
    talosconfig: Option<PathBuf>,
    talos_context: Option<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum OneOrMany {
    One(String),
    Many(Vec<String>),
}

impl Default for OneOrMany {
    fn default() -> Self {
        Self::Many(Vec::new())
    }
}

impl OneOrMany {
    fn into_vec(self) -> Vec<String> {
        match self {
            Self::One(text) => text.split(',').map(|t| t.trim().to_owned()).collect(),
            Self::Many(list) => list,
        }
    }
}

impl TryFrom<Raw> for ContextFile {
    type Error = String;

    fn try_from(raw: Raw) -> Result<Self, String> {
        let ssh = raw.ssh.into_vec().into_iter();
        let ssh = ssh.map(|text| text.parse().map_err(|why| format!("ssh: {why}")));
        // An invalid host is kept, so that the Docker client reports it when it is used.
        let docker_hosts = raw.docker_host.into_vec().into_iter().map(|text| {
            text.parse().unwrap_or(DockerHostArg {
                node: None,
                url: text,
            })
        });
        Ok(Self {
            endpoints: raw.endpoints.into_vec(),
            cacert: raw.cacert,
            cert: raw.cert,
            key: raw.key,
            talosconfig: raw.talosconfig,
            talos_context: raw.talos_context,
            docker_hosts: docker_hosts.collect(),
            ssh: ssh.collect::<Result<_, _>>()?,
        })
    }
}

impl ContextFile {
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        serde_saphyr::from_str(text).map_err(|error| error.to_string())
    }

    pub fn load(context: &str) -> Result<Option<Self>, ShownError> {
        Self::path(context).map_or(Ok(None), |path| Self::load_from(&path))
    }

    pub(crate) fn load_from(path: &Path) -> Result<Option<Self>, ShownError> {
        let text = match std::fs::read_to_string(path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                return Err(ShownError::usage(format!("cannot read {path:?}")).caused_by(error));
            }
        };
        Self::parse(&text).map(Some).map_err(|why| {
            ShownError::usage(format!("the settings file {path:?} is not valid"))
                .caused_by(why)
                .with_hint("the valid keys are endpoints, cacert, cert, key, ssh, docker-host, talosconfig and talos-context")
        })
    }

    pub fn path(context: &str) -> Option<PathBuf> {
        let base = etcetera::choose_base_strategy().ok()?;
        let directory = base.config_dir().join("kubectl-etcd/contexts");
        Some(directory.join(file_name(context)))
    }
}

/// Returns a file name that cannot escape the directory. Context names such as EKS ARNs have slashes.
fn file_name(context: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "-_.@".contains(c);
    let safe = context.replace(|c: char| !is_safe(c), "_");
    format!("{}.yaml", safe.trim_start_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_file_is_read() {
        let file =
            ContextFile::parse("docker-host: ssh://root@{address}\ncacert: /a/ca.pem\n").unwrap();
        assert_eq!(file.docker_hosts.len(), 1);
        assert!(file.docker_hosts[0].is_pattern());
        assert_eq!(file.cacert, Some(PathBuf::from("/a/ca.pem")));
        let list = ContextFile::parse("docker-host: [n1=unix:///a, n2=unix:///b]\n").unwrap();
        assert_eq!(list.docker_hosts[1].node.as_deref(), Some("n2"));
        assert!(ContextFile::parse("ssh: me@{address}\r\n").unwrap().ssh[0].is_pattern());
        assert!(ContextFile::parse("ssh: me@a:b\n").is_err());
        assert!(ContextFile::parse("dockerhost: x\n").is_err());
    }

    #[test]
    fn a_context_name_stays_in_the_folder() {
        assert_eq!(file_name("../../etc/passwd"), "_.._etc_passwd.yaml");
        assert_eq!(file_name("arn:aws:eks:eu/c"), "arn_aws_eks_eu_c.yaml");
    }
}
