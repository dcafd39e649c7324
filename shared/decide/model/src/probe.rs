// SPDX-License-Identifier: Apache-2.0

//! The outcome of a request to a member, and the kinds of errors that it can have.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The result of one request to a member. A skipped request differs from a failed one, because it
/// proves nothing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum Probe<T> {
    #[default]
    NotTried,
    /// The request was deliberately not sent.
    Skipped {
        reason: String,
    },
    Failed {
        error: ProbeError,
    },
    Answered {
        value: T,
        took_ms: f64,
    },
}

impl<T> Probe<T> {
    pub fn answered(value: T, took: Duration) -> Self {
        Self::Answered {
            value,
            took_ms: took.as_secs_f64() * 1000.0,
        }
    }

    pub fn failed(kind: ProbeErrorKind, message: impl Into<String>) -> Self {
        Self::Failed {
            error: ProbeError {
                kind,
                message: message.into(),
            },
        }
    }

    pub fn value(&self) -> Option<&T> {
        match self {
            Self::Answered { value, .. } => Some(value),
            _ => None,
        }
    }

    pub fn error(&self) -> Option<&ProbeError> {
        match self {
            Self::Failed { error } => Some(error),
            _ => None,
        }
    }

    pub fn took_ms(&self) -> Option<f64> {
        match self {
            Self::Answered { took_ms, .. } => Some(*took_ms),
            _ => None,
        }
    }
}

/// Why a probe failed, in a form that does not depend on the client library.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeError {
    pub kind: ProbeErrorKind,
    /// One sentence that describes the error and names the value that caused it.
    pub message: String,
}

impl ProbeError {
    /// The reason with which the requests to a member are skipped after [`ProbeErrorKind::TlsRequired`].
    pub const WITHOUT_TLS: &str = "its client URL is plain HTTP, and TLS was chosen";
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProbeErrorKind {
    /// The connection was refused, which usually means that nothing listens on the port.
    Refused,
    /// No answer to the connection attempt within the dial timeout.
    DialTimeout,
    /// Connected, but the TLS handshake did not finish within the dial timeout.
    HandshakeTimeout,
    /// Connected, but no answer to the call within the command timeout.
    NoAnswer,
    /// No route, an unreachable network, or another failure to connect.
    NoRoute,
    Dns,
    /// The server's certificate is not signed by the CA given.
    UnknownCa,
    /// The server's certificate is expired or not yet valid.
    CertificateExpired,
    /// The server's certificate is not valid for the address.
    CertificateName,
    /// The server refused our client certificate, or wants one and got none.
    ClientCertificate,
    /// TLS failed in another way.
    Tls,
    /// One side uses TLS, and the other uses plain HTTP.
    PlainHttp,
    /// The endpoint is plain HTTP although TLS was chosen, so no connection was made.
    TlsRequired,
    /// Something answers that is not etcd (or is etcd without the v3 API).
    NotEtcd,
    /// etcd wants a user and password, or refuses the ones given.
    Auth,
    NoLeader,
    /// The server does not support the call, or rejects it as a learner.
    Unsupported,
    Compacted,
    /// etcd answered with another error.
    Server,
    Other,
}

impl ProbeErrorKind {
    /// Whether etcd serves clients, but does not allow this call.
    pub fn is_rejection(self) -> bool {
        matches!(self, Self::Auth | Self::Unsupported)
    }
}
