// SPDX-License-Identifier: Apache-2.0
//! Runs the calls of bollard, a Docker client library, over this crate's transports.

use std::time::Duration;

use bollard::errors::Error;
use bollard::{ClientVersion, Docker};

use super::connect::TransportError;
use super::{Engine, EngineError, http_client};

/// The newest API that bollard's types support.
const BOLLARD_API: super::ApiVersion = super::ApiVersion::new(1, 53);

impl Engine {
    /// Returns a bollard client that uses this engine's connections and a common API version.
    pub(super) async fn bollard(&self, timeout: Duration) -> Result<Docker, EngineError> {
        let version = self.api_version().await?.min(BOLLARD_API);
        let version = ClientVersion {
            major_version: usize::from(version.major),
            minor_version: usize::from(version.minor),
        };
        let http = self.http.clone();
        let transport = move |request| {
            let http = http.clone();
            async move {
                http.send(request)
                    .await
                    .map_err(|error| Error::from(std::io::Error::other(TransportError(error))))
            }
        };
        // bollard's timeout includes the time spent connecting.
        let seconds = (timeout + self.http.connect_timeout()).as_secs().max(1);
        // The URL is a placeholder, because `transport` decides where requests go.
        Docker::connect_with_custom_transport(transport, Some("http://docker"), seconds, &version)
            .map_err(|error| self.bollard_error("connecting", error))
    }

    /// Converts a bollard error. `what` names the call. A timeout is reported as `self.call_timeout` long.
    pub(super) fn bollard_error(&self, what: &str, error: Error) -> EngineError {
        match error {
            Error::DockerResponseServerError {
                status_code,
                message,
            } => http_client::error_for_status(status_code, what, message),
            Error::RequestTimeoutError => EngineError::TimedOut {
                host: self.host().to_owned(),
                what: what.to_owned(),
                seconds: self.call_timeout.as_secs(),
            },
            Error::JsonDataError { .. } | Error::JsonSerdeError { .. } => {
                match self.http.transport_error(&error) {
                    // `transport_error` takes any unknown error for a failed connection, even invalid JSON.
                    EngineError::Connection { why, .. } => EngineError::invalid_response(what, why),
                    engine_error => engine_error,
                }
            }
            other => self.http.transport_error(&other),
        }
    }
}
