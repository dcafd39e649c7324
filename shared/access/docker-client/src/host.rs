// SPDX-License-Identifier: Apache-2.0
//! Parses and formats the addresses of Docker engines.

use std::fmt;
use std::path::PathBuf;

use super::EngineError;

/// The address of an engine, as `DOCKER_HOST`, `--host` or a context gives it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DockerHost {
    /// `unix:///path`.
    Unix { path: PathBuf },
    /// `npipe:////./pipe/name`, on Windows.
    NamedPipe { path: PathBuf },
    /// `tcp://host:port` or `http://host:port`. TLS is configured separately.
    Tcp {
        /// An IPv6 address is stored without brackets.
        host: String,
        /// Defaults to 2375, or 2376 with TLS.
        port: Option<u16>,
        https: bool,
    },
    /// `ssh://[user@]host[:port][/path]`. Omitted parts use the defaults of ssh and docker.
    Ssh {
        user: Option<String>,
        /// A host name, or an alias from the ssh configuration.
        host: String,
        port: Option<u16>,
        /// The engine's socket on the remote host.
        path: Option<String>,
    },
}

impl DockerHost {
    /// Returns the docker CLI's default address.
    pub fn default_local() -> Self {
        if cfg!(windows) {
            return Self::NamedPipe {
                path: PathBuf::from("//./pipe/docker_engine"),
            };
        }
        Self::Unix {
            path: PathBuf::from("/var/run/docker.sock"),
        }
    }

    /// Parses an address. As in docker's `--host`, a bare `host:port` means `tcp://`.
    pub fn parse(value: &str) -> Result<Self, EngineError> {
        let invalid = |why: &str| EngineError::BadHost {
            value: base::url::hide_password_of(value, value),
            why: why.to_owned(),
        };
        let trimmed = value.trim();
        if trimmed.is_empty() {
            return Err(invalid("it is empty"));
        }
        let (scheme, rest) = trimmed.split_once("://").unwrap_or(("tcp", trimmed));
        match scheme {
            "unix" if rest.starts_with('/') => Ok(Self::Unix { path: rest.into() }),
            "unix" => Err(invalid("a unix socket needs an absolute path")),
            "tcp" | "http" | "https" => {
                let rest = rest.trim_suffix('/');
                if rest.contains('/') {
                    return Err(invalid("a path after the port is not supported"));
                }
                let (host, port) = host_and_port(rest).map_err(invalid)?;
                let https = scheme == "https";
                Ok(Self::Tcp { host, port, https })
            }
            "ssh" => parse_ssh(rest).map_err(invalid),
            "npipe" if !cfg!(windows) => Err(invalid("named pipes are available only on Windows")),
            "npipe" if rest.starts_with("//./pipe/") => Ok(Self::NamedPipe { path: rest.into() }),
            "npipe" => Err(invalid(
                "a named pipe must have the form `npipe:////./pipe/NAME`",
            )),
            "fd" => Err(invalid("fd:// is for the engine, not for its clients")),
            _ => Err(invalid("the scheme must be unix, ssh, tcp, http or https")),
        }
    }
}

/// Parses `[user@]host[:port][/path]`, the part of an address after `ssh://`.
fn parse_ssh(rest: &str) -> Result<DockerHost, &'static str> {
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (user, address) = match authority.rsplit_once('@') {
        Some((user, address)) => (Some(user), address),
        None => (None, authority),
    };
    if user.is_some_and(|user| user.contains(':')) {
        return Err("a password in the address is not supported");
    }
    // ssh would take a leading dash as an option.
    if user.is_some_and(|user| user.is_empty() || user.starts_with('-')) || address.starts_with('-')
    {
        return Err("user and host must not be empty or begin with a dash");
    }
    let (host, port) = host_and_port(address)?;
    Ok(DockerHost::Ssh {
        user: user.map(str::to_owned),
        host,
        port,
        path: Some(path)
            .filter(|path| !matches!(*path, "" | "/"))
            .map(str::to_owned),
    })
}

/// Splits `host`, `host:port`, `[v6]` and `[v6]:port`.
fn host_and_port(text: &str) -> Result<(String, Option<u16>), &'static str> {
    let (host, port) = if let Some(bracketed) = text.strip_prefix('[') {
        let (host, after) = bracketed
            .split_once(']')
            .ok_or("the bracket is not closed")?;
        let port = after.strip_prefix(':');
        if port.is_none() && !after.is_empty() {
            return Err("only :PORT may follow the bracket");
        }
        (host, port)
    } else {
        match text.split_once(':') {
            Some((_, port)) if port.contains(':') => {
                return Err("an IPv6 address must be in brackets");
            }
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        }
    };
    if host.is_empty() {
        return Err("it has no host name");
    }
    if host.contains(|c: char| c.is_whitespace() || c.is_control() || c == '@') {
        return Err("the host name contains invalid characters");
    }
    let port = match port.map(str::parse::<u16>) {
        None => None,
        Some(Ok(number)) if number > 0 => Some(number),
        Some(_) => return Err("the port is not a number from 1 to 65535"),
    };
    Ok((host.to_owned(), port))
}

impl fmt::Display for DockerHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bracketed = |host: &str| {
            if host.contains(':') {
                format!("[{host}]")
            } else {
                host.to_owned()
            }
        };
        match self {
            Self::Unix { path } => write!(f, "unix://{}", path.display()),
            Self::NamedPipe { path } => write!(f, "npipe://{}", path.display()),
            Self::Tcp { host, port, https } => {
                let scheme = if *https { "https" } else { "tcp" };
                write!(f, "{scheme}://{}", bracketed(host))?;
                port.map_or(Ok(()), |port| write!(f, ":{port}"))
            }
            Self::Ssh {
                user,
                host,
                port,
                path,
            } => {
                f.write_str("ssh://")?;
                if let Some(user) = user {
                    write!(f, "{user}@")?;
                }
                f.write_str(&bracketed(host))?;
                if let Some(port) = port {
                    write!(f, ":{port}")?;
                }
                f.write_str(path.as_deref().unwrap_or_default())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_addresses_round_trip() {
        for text in [
            "unix:///var/run/docker.sock",
            "tcp://10.0.0.1:2376",
            "tcp://[fd00::1]:2375",
            "https://engine.example:2376",
            "ssh://node",
            "ssh://me@node:2222",
            "ssh://me@[fd00::1]:2222/run/user/1000/docker.sock",
        ] {
            assert_eq!(
                DockerHost::parse(text)
                    .map(|host| host.to_string())
                    .as_deref(),
                Ok(text)
            );
        }
    }

    #[test]
    fn errors_quote_the_invalid_address_without_its_password() {
        for text in [
            "",
            "  ",
            "unix://relative",
            "ftp://x",
            "tcp://",
            "tcp://a:b",
            "tcp://a:0",
            "tcp://a:70000",
            "tcp://fd00::1:2375",
            "tcp://[fd00::1",
            "ssh://",
            "ssh://-oProxyCommand=x",
            "ssh://-l@host",
            "npipe:////./pipe/x",
            "tcp://h:1/path",
        ] {
            let Err(EngineError::BadHost { value, .. }) = DockerHost::parse(text) else {
                panic!("{text} was taken");
            };
            assert_eq!(value, text);
        }
        for text in [
            "ssh://u:secret@host",
            "tcp://u:secret@host:2375",
            "u:secret@host",
        ] {
            let error = DockerHost::parse(text).unwrap_err().to_string();
            assert!(!error.contains("secret"), "{error}");
            assert!(error.contains("u:…@host"), "{error}");
        }
    }
}
