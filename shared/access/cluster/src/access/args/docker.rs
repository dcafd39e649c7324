// SPDX-License-Identifier: Apache-2.0

//! The flags `--docker-host` and `--docker-context`.

use std::fmt;
use std::str::FromStr;

use super::group::push_flag;

/// Docker's side of the access flags.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Docker access")]
pub struct DockerArgs {
    /// Docker engine of a node (can be repeated)
    ///
    /// {address} and {node} are filled in for each node, as in ssh://root@{address}
    #[arg(long, value_name = "[NODE=]URL")]
    pub docker_host: Vec<DockerHostArg>,
    /// Docker context whose engine runs etcd
    #[arg(long, value_name = "NAME")]
    pub docker_context: Option<String>,
}

/// One `--docker-host`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DockerHostArg {
    /// The engine's node, if the user named it.
    pub node: Option<String>,
    /// `unix://`, `ssh://` or `tcp://` address; may hold `{address}` and `{node}`.
    pub url: String,
}

impl DockerHostArg {
    /// Whether the URL has a placeholder that is filled in for each node.
    pub fn is_pattern(&self) -> bool {
        self.url.contains("{address}") || self.url.contains("{node}")
    }

    pub(crate) fn expand(&self, node: &str, address: &str) -> String {
        expand_pattern(&self.url, node, address)
    }
}

/// Fills in `{node}` and `{address}`, with brackets around an IPv6 address.
pub(super) fn expand_pattern(pattern: &str, node: &str, address: &str) -> String {
    let host = match address.contains(':') {
        true => format!("[{address}]"),
        false => address.to_owned(),
    };
    // Drop brackets that the user wrote, so that they are not doubled.
    let pattern = pattern.replace("[{address}]", "{address}");
    pattern.replace("{address}", &host).replace("{node}", node)
}

impl FromStr for DockerHostArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // `NODE=` comes before the scheme; an address itself holds no `=` before `://`.
        let (node, url) = match text.split_once('=') {
            Some((node, url)) if !node.contains("://") => (Some(node.to_owned()), url),
            _ => (None, text),
        };
        if node.as_deref() == Some("") {
            return Err("the node name before `=` is empty".to_owned());
        }
        let schemes = [
            "unix://", "npipe://", "ssh://", "tcp://", "http://", "https://",
        ];
        let has_scheme = |scheme: &str| url.starts_with(scheme) && url.len() > scheme.len();
        let url = if schemes.into_iter().any(has_scheme) {
            url.to_owned()
        } else if url.starts_with('/') {
            format!("unix://{url}")
        } else {
            return Err("it must be unix://PATH, ssh://[USER@]HOST or tcp://HOST:PORT".to_owned());
        };
        Ok(Self { node, url })
    }
}

impl fmt::Display for DockerHostArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(node) => write!(f, "{node}={}", self.url),
            None => f.write_str(&self.url),
        }
    }
}

impl DockerArgs {
    pub(super) fn push_flags(&self, flags: &mut Vec<String>) {
        for host in &self.docker_host {
            push_flag(flags, "--docker-host", &host.to_string());
        }
        if let Some(context) = &self.docker_context {
            push_flag(flags, "--docker-context", context);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_filled_with_addresses_of_both_kinds() {
        let cases = [
            ("ssh://root@{address}", "10.0.0.1", "ssh://root@10.0.0.1"),
            ("ssh://root@{address}", "fd00::1", "ssh://root@[fd00::1]"),
            ("tcp://[{address}]:2376", "fd00::1", "tcp://[fd00::1]:2376"),
            (
                "tcp://{node}.example:2376",
                "fd00::1",
                "tcp://n1.example:2376",
            ),
        ];
        for (pattern, address, want) in cases {
            let host: DockerHostArg = pattern.parse().unwrap();
            assert_eq!(host.expand("n1", address), want);
        }
    }

    #[test]
    fn docker_hosts_are_read() {
        let cases = [
            (
                "unix:///run/docker.sock",
                Some((None, "unix:///run/docker.sock")),
            ),
            ("/run/docker.sock", Some((None, "unix:///run/docker.sock"))),
            (
                "n1=ssh://root@10.0.0.1",
                Some((Some("n1"), "ssh://root@10.0.0.1")),
            ),
            ("ssh://root@{address}", Some((None, "ssh://root@{address}"))),
            ("n1", None),
            ("=unix:///x", None),
            ("ftp://x", None),
            ("ssh://", None),
        ];
        for (text, want) in cases {
            let got = text.parse::<DockerHostArg>().ok();
            let got = got.as_ref().map(|h| (h.node.as_deref(), h.url.as_str()));
            assert_eq!(got, want, "{text}");
        }
    }
}
