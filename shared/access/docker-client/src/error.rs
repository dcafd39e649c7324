// SPDX-License-Identifier: Apache-2.0
//! The errors of the Docker client, with hints for the user.

use base::error::{Explain, Kind};
use net::TlsError;

/// A failure to select, reach or call a Docker engine.
///
/// `host` is the engine's address, such as `unix:///var/run/docker.sock`. `what` names the call,
/// and `message` is the engine's own text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    #[error("\"{value}\" is not the address of a docker engine: {why}")]
    BadHost { value: String, why: String },
    #[error("{first} and {second} cannot be used together")]
    Conflict {
        first: &'static str,
        second: &'static str,
    },
    #[error("there is no docker context \"{name}\" in \"{directory}\"")]
    NoContext { name: String, directory: String },
    #[error("cannot use the docker configuration file \"{path}\": {why}")]
    ConfigFile { path: String, why: String },
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("there is no docker engine at \"{host}\": the socket does not exist")]
    SocketMissing { host: String },
    #[error("no permission to use the docker engine at \"{host}\"")]
    PermissionDenied { host: String },
    #[error("the docker engine at \"{host}\" does not accept connections")]
    Refused { host: String },
    /// The call may or may not have taken effect.
    #[error("the docker engine at \"{host}\" did not respond within {seconds} s ({what})")]
    TimedOut {
        host: String,
        what: String,
        seconds: u64,
    },
    /// ssh could not reach the host, or docker could not be run there.
    #[error("cannot reach the docker engine at \"{host}\" through ssh: {stderr}")]
    Ssh { host: String, stderr: String },
    #[error("\"{host}\" cannot be used on this system: {why}")]
    Unsupported { host: String, why: &'static str },
    #[error("cannot establish a TLS connection to the docker engine at \"{host}\": {why}")]
    TlsHandshake { host: String, why: String },
    #[error("the connection to the docker engine at \"{host}\" failed: {why}")]
    Connection { host: String, why: String },
    #[error("the server at \"{host}\" is not a docker engine: {why}")]
    NotAnEngine { host: String, why: String },
    /// HTTP status 404.
    #[error("{message}")]
    NotFound { message: String },
    /// HTTP status 409: the object's state or name conflicts with the request.
    #[error("the docker engine rejected the request: {message}")]
    InConflict { message: String },
    #[error("the docker engine does not support the required API version: {message}")]
    ApiVersion { message: String },
    #[error("the docker engine returned status {status} for {what}: {message}")]
    Api {
        status: u16,
        what: String,
        message: String,
    },
    #[error("cannot parse the docker engine's response to {what}: {why}")]
    InvalidResponse { what: String, why: String },
    #[error("{what} is larger than {limit_bytes} bytes")]
    TooLarge { what: String, limit_bytes: u64 },
}

impl EngineError {
    pub(crate) fn invalid_response(what: &str, why: impl ToString) -> Self {
        let (what, why) = (what.to_owned(), why.to_string());
        Self::InvalidResponse { what, why }
    }

    /// Describes the failure for the log. The engine's message is omitted, because it can quote a
    /// container's environment.
    pub(crate) fn outcome(&self) -> &'static str {
        match self {
            Self::NotFound { .. } => "not found",
            Self::TimedOut { .. } => "timed out",
            Self::InConflict { .. } | Self::ApiVersion { .. } | Self::Api { .. } => "rejected",
            Self::NotAnEngine { .. } | Self::InvalidResponse { .. } => "invalid response",
            Self::TooLarge { .. } => "too large",
            _ => "connection failed",
        }
    }
}

/// Converts a "not found" error to `None`.
pub fn if_exists<T>(result: Result<T, EngineError>) -> Result<Option<T>, EngineError> {
    match result {
        Ok(found) => Ok(Some(found)),
        Err(EngineError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

impl Explain for EngineError {
    fn kind(&self) -> Kind {
        match self {
            Self::BadHost { .. }
            | Self::Conflict { .. }
            | Self::NoContext { .. }
            | Self::ConfigFile { .. }
            | Self::Tls(_)
            | Self::Unsupported { .. } => Kind::Usage,
            Self::InConflict { .. } | Self::Api { .. } => Kind::Failed,
            _ => Kind::Unknown,
        }
    }

    fn hint(&self) -> Option<String> {
        let text = match self {
            Self::BadHost { .. } => {
                "use `unix:///path`, `ssh://user@host`, `tcp://host:port` or `http://host:port`"
            }
            Self::NoContext { .. } => "list the names with `docker context ls`",
            Self::SocketMissing { .. } => {
                "check the engine with `systemctl status docker`, or select another one. The variable DOCKER_HOST sets the default"
            }
            Self::PermissionDenied { .. } => {
                "run this command as root (`sudo`) or as a member of the socket's group (`sudo usermod -aG docker \"$USER\"`, then log in again)"
            }
            Self::Refused { .. } => "check that it is running with `systemctl status docker`",
            Self::Ssh { host, stderr } if stderr.contains("Host key verification") => {
                return Some(format!(
                    "connect once manually to accept the host key: `ssh {}`",
                    ssh_destination(host)
                ));
            }
            Self::Ssh { host, .. } => {
                return Some(format!(
                    "`ssh {} docker version` must work without a password prompt (keys or an agent)",
                    ssh_destination(host)
                ));
            }
            Self::TlsHandshake { .. } => {
                "set DOCKER_CERT_PATH to the directory with ca.pem, cert.pem and key.pem"
            }
            Self::NotAnEngine { .. } => "if the engine uses TLS, set DOCKER_TLS_VERIFY=1",
            Self::NotFound { message } if message.contains("No such container") => {
                "list the names with `docker ps --all` on that engine"
            }
            Self::Api { message, .. } if message.contains("bind source path does not exist") => {
                "mount that directory on the engine's machine, or move it back. If its data is gone, create it as an empty directory. Then repeat this command"
            }
            _ => return None,
        };
        Some(text.to_owned())
    }
}

/// Strips the socket path, which ssh does not accept: `ssh://me@node/run/d.sock` becomes `ssh://me@node`.
fn ssh_destination(host: &str) -> &str {
    let scheme_end = host.find("://").map_or(0, |index| index + "://".len());
    let path_offset = host[scheme_end..].find('/');
    path_offset.map_or(host, |offset| &host[..scheme_end + offset])
}
