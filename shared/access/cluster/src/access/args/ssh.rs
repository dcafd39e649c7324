// SPDX-License-Identifier: Apache-2.0

//! Parses the value of `--ssh`.

use std::fmt;
use std::str::FromStr;

use machine::ssh::Destination;

use super::docker::expand_pattern;

/// One `--ssh [NODE=]DESTINATION`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshArg {
    pub(crate) node: Option<String>,
    destination: String,
}

impl SshArg {
    /// Whether the destination contains `{address}` or `{node}`.
    pub(crate) fn is_pattern(&self) -> bool {
        self.destination.contains('{')
    }

    /// Returns the destination for one node.
    pub(crate) fn expand(&self, node: &str, address: &str) -> Result<Destination, String> {
        expand_pattern(&self.destination, node, address).parse()
    }
}

impl FromStr for SshArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (node, destination) = match text.split_once('=') {
            Some(("", _)) => return Err("the node name before `=` is empty".to_owned()),
            Some((node, destination)) => (Some(node.to_owned()), destination.to_owned()),
            None => (None, text.to_owned()),
        };
        let arg = Self { node, destination };
        // Validate the destination by expanding it with example values.
        arg.expand("node", "address").map(|_| arg)
    }
}

impl fmt::Display for SshArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(node) => write!(f, "{node}={}", self.destination),
            None => f.write_str(&self.destination),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(text: &str, address: &str) -> Result<String, String> {
        Ok(text
            .parse::<SshArg>()?
            .expand("cp1", address)?
            .arguments()
            .join(" "))
    }

    #[test]
    fn destinations_become_ssh_arguments() {
        for (text, expected) in [
            ("alias", "alias"),
            ("cp2=ssh://me@host:2222", "-p 2222 me@host"),
            (
                "me@corp.example@{node}.example",
                "me@corp.example@cp1.example",
            ),
            ("me@{address}", "me@fd00::1"),
            ("[{address}]:22", "-p 22 fd00::1"),
            ("fd00::2", "fd00::2"),
        ] {
            assert_eq!(arguments(text, "fd00::1").as_deref(), Ok(expected));
        }
    }

    #[test]
    fn options_and_shell_syntax_are_rejected() {
        for text in [
            "", "=a", "a=", "-v", "-l@a", "@a", "a b", "a:0", "u:p@a", "{ip}", "tcp://a",
        ] {
            assert!(text.parse::<SshArg>().is_err(), "{text}");
        }
        for address in ["-v", "a;b", "$(a)"] {
            assert!(arguments("{address}", address).is_err(), "{address}");
        }
    }
}
