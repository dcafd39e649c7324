// SPDX-License-Identifier: Apache-2.0

//! Parses and validates the value of `--ssh`.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

/// `[ssh://][USER@]HOST[:PORT]`. The host may be an alias in the user's ssh configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    pub user: Option<String>,
    /// An IPv6 address has no brackets here.
    pub host: String,
    pub port: Option<u16>,
    /// The host through which ssh connects.
    pub jump: Option<Box<Self>>,
}

impl Destination {
    /// Returns the arguments that select this destination on ssh's command line.
    pub fn arguments(&self) -> Vec<String> {
        let port = self.port.map(|port| ["-p".to_owned(), port.to_string()]);
        let target = format!("{}{}", self.user_prefix(), self.host);
        let jump = self
            .jump
            .iter()
            .map(|jump| ["-J".to_owned(), jump.authority()]);
        jump.chain(port).flatten().chain([target]).collect()
    }

    /// Replaces the host. Host names also come from the cluster, so they are checked here.
    pub fn with_host(&self, host: &str) -> Result<Self, String> {
        // An IPv6 address contains colons.
        if !is_safe_name(host, ":") {
            return Err(format!("{host:?} is not a valid host name"));
        }
        Ok(Self {
            host: host.to_owned(),
            ..self.clone()
        })
    }

    /// `[USER@]HOST[:PORT]`.
    pub fn authority(&self) -> String {
        self.to_string().split_off("ssh://".len())
    }

    #[must_use]
    pub fn through(&self, jump: Option<&Self>) -> Self {
        let jump = jump.filter(|jump| (&jump.host, jump.port) != (&self.host, self.port));
        Self {
            jump: jump.cloned().map(Box::new),
            ..self.clone()
        }
    }

    fn user_prefix(&self) -> String {
        let user = self.user.as_ref();
        user.map(|user| format!("{user}@")).unwrap_or_default()
    }
}

/// Whether a user or host name is safe to pass to ssh. ssh would read a leading dash as an option, and
/// passes names to a shell in `ProxyCommand`.
fn is_safe_name(text: &str, also_allowed: &str) -> bool {
    let is_allowed =
        |c: char| c.is_alphanumeric() || "-_.+".contains(c) || also_allowed.contains(c);
    !text.is_empty() && !text.starts_with('-') && text.chars().all(is_allowed)
}

impl FromStr for Destination {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim_prefix("ssh://");
        let (user, address) = match text.rsplit_once('@') {
            Some((user, address)) => (Some(user), address),
            None => (None, text),
        };
        // Directory accounts are written as `user@domain` or `DOMAIN\user`.
        if user.is_some_and(|user| !is_safe_name(user, "@\\")) {
            return Err("the user name is not valid; expected [USER@]HOST[:PORT]".to_owned());
        }
        let is_only_host = address.ends_with(']') || address.parse::<Ipv6Addr>().is_ok();
        let (host, port) = match address.rsplit_once(':').filter(|_| !is_only_host) {
            Some((host, port)) => match port.parse() {
                Ok(port @ 1..) => (host, Some(port)),
                _ => return Err("the port must be a number from 1 to 65535".to_owned()),
            },
            None => (address, None),
        };
        let unbracketed = host
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'));
        let login = Self {
            user: user.map(str::to_owned),
            host: String::new(),
            port,
            jump: None,
        };
        login.with_host(unbracketed.unwrap_or(host))
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "ssh://{}[{}]", self.user_prefix(), self.host)?,
            false => write!(f, "ssh://{}{}", self.user_prefix(), self.host)?,
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}
