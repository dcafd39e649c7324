// SPDX-License-Identifier: Apache-2.0
//! Converts error responses and the errors of bollard and hyper to [`EngineError`].

use bollard::errors::Error;
use serde_json::Value;

use super::{Engine, EngineError};

/// Carries our error through bollard, until `convert_error` extracts it.
impl From<EngineError> for Error {
    fn from(error: EngineError) -> Self {
        std::io::Error::other(error).into()
    }
}

impl Engine {
    pub(super) fn convert_error(&self, what: &str, error: Error) -> EngineError {
        match error {
            Error::IOError { err } => err
                .downcast()
                .unwrap_or_else(|io| self.transport_error(&io)),
            Error::HyperResponseError { err } => self.transport_error(&err),
            Error::DockerStreamError { error } => EngineError::invalid_response(what, error),
            other => EngineError::invalid_response(what, other),
        }
    }

    pub(super) fn not_an_engine(&self, why: &str) -> EngineError {
        let (host, why) = (self.host().to_owned(), why.to_owned());
        EngineError::NotAnEngine { host, why }
    }

    /// Converts an error response, keeping the engine's message.
    pub(super) fn status_error(&self, status: u16, what: &str, body: &[u8]) -> EngineError {
        let json: Value = serde_json::from_slice(body).unwrap_or_default();
        let Some(Value::String(message)) = json.get("message").or_else(|| json.get("cause")) else {
            if String::from_utf8_lossy(body).contains("HTTP request to an HTTPS server") {
                return self.not_an_engine("it requires TLS");
            }
            return self.not_an_engine(&format!("HTTP status {status} without a docker message"));
        };
        let message = message.trim().to_owned();
        match status {
            404 => EngineError::NotFound { message },
            // Podman returns this for a container that is removed during the call.
            500 if message.ends_with("no such container") => EngineError::NotFound { message },
            409 => EngineError::InConflict { message },
            400 if message.contains("client version") => EngineError::ApiVersion { message },
            _ => EngineError::Api {
                status,
                what: what.to_owned(),
                message,
            },
        }
    }

    /// Extracts the [`EngineError`] from hyper's chain of errors, or else classifies the chain.
    pub(super) fn transport_error(&self, error: &(dyn std::error::Error + 'static)) -> EngineError {
        if let Some(ours) = error.downcast_ref::<EngineError>() {
            return ours.clone();
        }
        let why = match (error.downcast_ref::<hyper::Error>(), error.source()) {
            (Some(http), _) if http.is_parse() => {
                return self.not_an_engine("the response is not HTTP");
            }
            (Some(http), _) if http.is_incomplete_message() => {
                "it was closed before the response was complete".to_owned()
            }
            (_, Some(source)) => return self.transport_error(source),
            (_, None) => error.to_string(),
        };
        let host = self.host().to_owned();
        EngineError::Connection { host, why }
    }
}
