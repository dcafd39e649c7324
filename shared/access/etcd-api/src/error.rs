// SPDX-License-Identifier: Apache-2.0

//! Classifies the network, TLS and gRPC errors of calls to etcd.

use std::error::Error;
use std::fmt::Display;
use std::time::Duration;

use base::error::{Explain, Kind};
use model::{ProbeError, ProbeErrorKind};
use rustls::{AlertDescription, CertificateError};
use tonic::Code;

/// A failure to communicate with one etcd member.
///
/// The messages of tonic, hyper, rustls and etcd are classified only here.
#[derive(Clone, Debug, thiserror::Error)]
pub enum EtcdError {
    #[error("\"{text}\" is not an etcd endpoint: {why}")]
    BadEndpoint { text: String, why: String },
    #[error("{endpoint} refused the connection")]
    Refused { endpoint: String },
    #[error("{endpoint} did not accept a connection within {}", seconds(*.timeout))]
    DialTimeout { endpoint: String, timeout: Duration },
    /// The timeout covers both the connection and the handshake.
    #[error("{endpoint} accepted the connection but did not complete the TLS handshake within {}", seconds(*.timeout))]
    HandshakeTimeout { endpoint: String, timeout: Duration },
    #[error("{endpoint} accepted the connection but did not answer {call} within {}", seconds(*.timeout))]
    NoAnswer {
        endpoint: String,
        call: String,
        timeout: Duration,
    },
    #[error("{endpoint} is unreachable: {why}")]
    NoRoute { endpoint: String, why: String },
    #[error("the host name of {endpoint} does not resolve: {why}")]
    Dns { endpoint: String, why: String },
    #[error("the certificate of {endpoint} failed verification: {why}")]
    ServerCertificate {
        endpoint: String,
        kind: ProbeErrorKind,
        why: String,
    },
    /// The server rejected the client certificate with a TLS alert.
    #[error("{endpoint} refused this client: {why}")]
    ClientCertificate { endpoint: String, why: String },
    /// Any other TLS failure.
    #[error("the TLS connection to {endpoint} failed: {why}")]
    Tls { endpoint: String, why: String },
    #[error("{endpoint} uses {}", if *.server_is_plain { "plain HTTP, not TLS" } else { "TLS, not plain HTTP" })]
    Scheme {
        endpoint: String,
        server_is_plain: bool,
    },
    /// No connection was made. See [`crate::PlainHttp`].
    #[error("{endpoint} was not used, because it is plain HTTP and TLS was chosen")]
    TlsRequired { endpoint: String },
    #[error("{endpoint} is not an etcd v3 server: {why}")]
    NotEtcd { endpoint: String, why: String },
    /// etcd answered with a gRPC error.
    #[error("{endpoint} answered {call} with \"{message}\"")]
    Server {
        endpoint: String,
        call: String,
        kind: ProbeErrorKind,
        /// etcd's own text, such as "etcdserver: no leader".
        message: String,
    },
    #[error("the connection to {endpoint} was lost during {call}: {why}")]
    Broken {
        endpoint: String,
        call: String,
        why: String,
    },
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}

impl EtcdError {
    pub fn probe_error_kind(&self) -> ProbeErrorKind {
        match self {
            Self::BadEndpoint { .. } | Self::Broken { .. } => ProbeErrorKind::Other,
            Self::Refused { .. } => ProbeErrorKind::Refused,
            Self::DialTimeout { .. } => ProbeErrorKind::DialTimeout,
            Self::HandshakeTimeout { .. } => ProbeErrorKind::HandshakeTimeout,
            Self::NoAnswer { .. } => ProbeErrorKind::NoAnswer,
            Self::NoRoute { .. } => ProbeErrorKind::NoRoute,
            Self::Dns { .. } => ProbeErrorKind::Dns,
            Self::ServerCertificate { kind, .. } | Self::Server { kind, .. } => *kind,
            Self::ClientCertificate { .. } => ProbeErrorKind::ClientCertificate,
            Self::Tls { .. } => ProbeErrorKind::Tls,
            Self::Scheme { .. } => ProbeErrorKind::PlainHttp,
            Self::TlsRequired { .. } => ProbeErrorKind::TlsRequired,
            Self::NotEtcd { .. } => ProbeErrorKind::NotEtcd,
        }
    }

    pub fn to_probe_error(&self) -> ProbeError {
        ProbeError {
            kind: self.probe_error_kind(),
            message: self.to_string(),
        }
    }

    pub(crate) fn broken(endpoint: impl Display, call: &str, why: impl Display) -> Self {
        Self::Broken {
            endpoint: endpoint.to_string(),
            call: call.to_owned(),
            why: why.to_string(),
        }
    }

    /// Classifies a failed TCP connection.
    pub fn from_io(endpoint: &str, error: &std::io::Error) -> Self {
        use std::io::ErrorKind;
        let (endpoint, why) = (endpoint.to_owned(), error.to_string());
        match error.kind() {
            ErrorKind::ConnectionRefused => Self::Refused { endpoint },
            // The address answered. A member in a crash loop resets what its kernel had already accepted.
            ErrorKind::ConnectionReset => Self::broken(endpoint, "the TCP handshake", why),
            _ if why.contains("failed to lookup address") => Self::Dns { endpoint, why },
            _ => Self::NoRoute { endpoint, why },
        }
    }

    /// Classifies a failed TLS handshake or a later TLS alert.
    pub(crate) fn from_tls(endpoint: &str, error: &rustls::Error) -> Self {
        let (endpoint, why) = (endpoint.to_owned(), error.to_string());
        match error {
            rustls::Error::InvalidCertificate(certificate) => {
                let (kind, why) = classify_certificate_error(certificate);
                Self::ServerCertificate {
                    endpoint,
                    kind,
                    why,
                }
            }
            rustls::Error::AlertReceived(alert) => match describe_alert(*alert) {
                Some(why) => Self::ClientCertificate {
                    endpoint,
                    why: why.to_owned(),
                },
                None => Self::Tls { endpoint, why },
            },
            rustls::Error::InvalidMessage(_) => Self::Scheme {
                endpoint,
                server_is_plain: true,
            },
            _ => Self::Tls { endpoint, why },
        }
    }

    /// Classifies an I/O error that may wrap a TLS error.
    pub(crate) fn from_stream(endpoint: &str, call: &str, error: &std::io::Error) -> Self {
        let inner = error.get_ref();
        match inner.and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(tls) => Self::from_tls(endpoint, tls),
            // A tunnel reports a refused connection only after it has opened.
            None if error.kind() == std::io::ErrorKind::ConnectionRefused => Self::Refused {
                endpoint: endpoint.to_owned(),
            },
            None => Self::broken(endpoint, call, error),
        }
    }

    pub(crate) fn from_call(endpoint: &str, call: &str, error: etcd_client::Error) -> Self {
        match error {
            // tonic's generated code reports a closed channel in this way.
            etcd_client::Error::GRpcStatus(status)
                if !status.message().starts_with("Service was not ready") =>
            {
                Self::from_status(endpoint, call, &status)
            }
            etcd_client::Error::LeaseKeepAliveError(message) => Self::Server {
                endpoint: endpoint.to_owned(),
                call: call.to_owned(),
                kind: ProbeErrorKind::Server,
                message,
            },
            _ => Self::broken(endpoint, call, "the connection is closed"),
        }
    }

    fn from_status(endpoint: &str, call: &str, status: &tonic::Status) -> Self {
        if let Some(io) = io_cause(status) {
            return Self::from_stream(endpoint, call, io);
        }
        let message = status.message();
        let server_error = |kind| Self::Server {
            endpoint: endpoint.to_owned(),
            call: call.to_owned(),
            kind,
            message: message.to_owned(),
        };
        // etcd sends disk errors with the code `Unknown`. tonic uses that code too, but its own errors have
        // a source or mention the `grpc-status` header.
        let is_from_server = status.code() == Code::Unknown
            && status.source().is_none()
            && !message.contains("grpc-status");
        // etcd's error messages start with a package name (api/v3rpc/rpctypes/error.go, auth/store.go). The
        // exception is Go's own timeout error.
        let is_etcd_message = ["etcdserver: ", "auth: ", "raft: ", "rafthttp: ", "mvcc: "]
            .iter()
            .any(|p| message.starts_with(p))
            || message.contains("context deadline exceeded");
        if is_etcd_message || is_from_server {
            return server_error(classify_server_error(message, status.code()));
        }
        // tonic reports these messages if a plain HTTP server responds. The last one arises because
        // tonic reads the first byte of the body as gRPC's compression flag.
        let plain_http_texts = [
            "mapped from HTTP status code",
            "invalid content-type",
            "invalid compression flag",
        ];
        if plain_http_texts.iter().any(|text| message.contains(text)) {
            return Self::NotEtcd {
                endpoint: endpoint.to_owned(),
                why: "it sent an HTTP response that is not from etcd".to_owned(),
            };
        }
        match status.code() {
            // tonic gives these the code of the HTTP/2 error, such as `Internal`.
            _ if message.starts_with("h2 protocol error") => Self::broken(endpoint, call, message),
            Code::Unimplemented => server_error(ProbeErrorKind::Unsupported),
            // These come from hyper and tonic, such as "transport error" or "operation was canceled".
            Code::Unavailable | Code::Cancelled | Code::Unknown => {
                Self::broken(endpoint, call, "the server closed it without responding")
            }
            code => server_error(classify_server_error(message, code)),
        }
    }
}

pub(crate) fn io_cause(error: &dyn Error) -> Option<&std::io::Error> {
    let source = error.source()?;
    source
        .downcast_ref::<std::io::Error>()
        .or_else(|| io_cause(source))
}

/// Classifies an error that etcd itself sent, mainly by its text.
fn classify_server_error(message: &str, code: Code) -> ProbeErrorKind {
    let has = |text: &str| message.contains(text);
    if has("no leader") || has("leader changed") || has("request timed out") {
        ProbeErrorKind::NoLeader
    } else if has("rpc not supported") || has("not supported for learner") {
        ProbeErrorKind::Unsupported
    } else if has("has been compacted") {
        ProbeErrorKind::Compacted
    } else if has("user name is empty")
        || has("permission denied")
        || has("authentication failed")
        || has("invalid auth token")
        || has("authentication is not enabled")
        || matches!(code, Code::Unauthenticated | Code::PermissionDenied)
    {
        ProbeErrorKind::Auth
    } else {
        ProbeErrorKind::Server
    }
}

fn classify_certificate_error(error: &CertificateError) -> (ProbeErrorKind, String) {
    match error {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => (
            ProbeErrorKind::CertificateExpired,
            "it has expired".to_owned(),
        ),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => (
            ProbeErrorKind::CertificateExpired,
            "it is not valid yet (check the clocks)".to_owned(),
        ),
        CertificateError::UnknownIssuer => (
            ProbeErrorKind::UnknownCa,
            "it is signed by another CA, not the specified one".to_owned(),
        ),
        CertificateError::BadSignature => (
            ProbeErrorKind::UnknownCa,
            "its signature does not match the CA in use".to_owned(),
        ),
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => (
            ProbeErrorKind::CertificateName,
            "it is not valid for this address".to_owned(),
        ),
        other => (ProbeErrorKind::Tls, other.to_string()),
    }
}

/// Explains a TLS alert that can mean a rejected client certificate. Returns `None` for others.
fn describe_alert(alert: AlertDescription) -> Option<&'static str> {
    Some(match alert {
        AlertDescription::CertificateRequired => {
            "it requires a client certificate, but none was sent"
        }
        AlertDescription::BadCertificate => {
            "the client certificate is missing, is signed by another CA, or has the wrong key \
             usage"
        }
        AlertDescription::UnknownCA => "it does not trust the CA of the client certificate",
        AlertDescription::CertificateExpired => "the client certificate has expired",
        AlertDescription::CertificateUnknown | AlertDescription::UnsupportedCertificate => {
            "it does not accept the client certificate"
        }
        AlertDescription::AccessDenied => "access was denied",
        AlertDescription::HandshakeFailure => {
            "there are no common TLS parameters, or the client certificate is missing"
        }
        _ => return None,
    })
}

impl Explain for EtcdError {
    fn kind(&self) -> Kind {
        match self {
            Self::BadEndpoint { .. } => Kind::Usage,
            _ => Kind::Unknown,
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self.probe_error_kind() {
            ProbeErrorKind::UnknownCa => {
                "specify the CA that signed etcd's certificates with `--cacert FILE`"
            }
            ProbeErrorKind::ClientCertificate => {
                "specify a client certificate signed by etcd's CA with `--cert FILE --key FILE`"
            }
            ProbeErrorKind::CertificateName => {
                "set `--endpoints` to an address that the certificate is valid for"
            }
            ProbeErrorKind::PlainHttp => match self {
                Self::Scheme {
                    server_is_plain: true,
                    ..
                } => "specify the TLS port, or use http:// in the endpoint to connect without TLS",
                _ => "use https:// in the endpoint",
            },
            ProbeErrorKind::TlsRequired => "name the member's https:// URL in `--endpoints`",
            ProbeErrorKind::Auth => {
                "specify an etcd user that has the root role with `--user NAME[:PASSWORD]`"
            }
            ProbeErrorKind::NotEtcd => "specify etcd's client port (usually 2379) in `--endpoints`",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_protocol_error_is_not_an_answer_from_etcd() {
        let status = tonic::Status::internal("h2 protocol error: http2 error");
        let error = EtcdError::from_status("a:2379", "status", &status);
        assert!(matches!(error, EtcdError::Broken { .. }), "{error}");
    }
}
