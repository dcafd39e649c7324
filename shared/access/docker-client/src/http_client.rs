// SPDX-License-Identifier: Apache-2.0
//! Sends HTTP requests to an engine, and converts failures to [`EngineError`]. A parameter named
//! `what` describes the call in error messages, as in `GET /info`.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use http::{Method, Request, Response};
use http_body_util::{BodyExt as _, Either, Full, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use serde_json::Value;

use super::connect::{Connector, TransportError};
use super::{ApiVersion, EngineError, Reply};

/// Far above any real response: 500 containers with long environments take a few MB.
pub(super) const JSON_LIMIT_BYTES: u64 = 256 << 20;

/// An HTTP/1 client with a connection pool.
#[derive(Clone)]
pub(super) struct Http {
    connector: Connector,
    client: Client<Connector, RequestBody>,
}

pub(super) type RequestBody =
    Either<Full<Bytes>, StreamBody<BoxStream<'static, io::Result<Frame<Bytes>>>>>;

impl Http {
    pub(super) fn new(connector: Connector) -> Self {
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(Duration::from_secs(20))
            .build(connector.clone());
        Self { connector, client }
    }

    pub(super) fn name(&self) -> &str {
        self.connector.name()
    }

    /// Sends a request and returns the response with its body unread.
    async fn send(&self, request: Request<RequestBody>) -> Result<Response<Incoming>, EngineError> {
        self.client
            .request(request)
            .await
            .map_err(|error| self.transport_error(&error))
    }

    /// Sends a request, and converts an error status. Otherwise, the response's body is left unread.
    pub(super) async fn open(
        &self,
        what: &str,
        request: Request<RequestBody>,
    ) -> Result<Response<Incoming>, EngineError> {
        let response = self.send(request).await?;
        match response.status().as_u16() {
            // 101 upgrades the connection. 304 means that a container is already in the requested state.
            101 | 200..=299 | 304 => Ok(response),
            status => {
                let body = self
                    .collect(response.into_body(), what, JSON_LIMIT_BYTES)
                    .await?;
                Err(self.status_error(status, what, &body))
            }
        }
    }

    /// Reads the API version from `/_ping`, the engine's cheapest call.
    pub(super) async fn ping(&self, timeout: Duration) -> Result<Option<ApiVersion>, EngineError> {
        let headers = self.headers(Method::GET, "/_ping", timeout).await?;
        Ok(header(&headers, "api-version").and_then(ApiVersion::parse))
    }

    /// Makes a call and returns only the response's headers. Fails unless the status is 2xx.
    pub(super) async fn headers(
        &self,
        method: Method,
        path: &str,
        timeout: Duration,
    ) -> Result<http::HeaderMap, EngineError> {
        let what = format!("{method} {path}");
        let is_head = method == Method::HEAD;
        let work = async {
            let request = self.request(method, path, /* body */ None)?;
            let (parts, body) = self.send(request).await?.into_parts();
            let bytes = self.collect(body, &what, JSON_LIMIT_BYTES).await?;
            match parts.status.as_u16() {
                200..=299 => Ok(parts.headers),
                // A HEAD response has no body, so the engine's message is unavailable.
                404 if is_head => Err(EngineError::NotFound {
                    message: format!("not found: {path}"),
                }),
                status => Err(self.status_error(status, &what, &bytes)),
            }
        };
        self.with_timeout(&what, timeout, work).await
    }

    /// Runs `work` with a timeout that excludes the time spent connecting.
    pub(super) async fn with_timeout<T>(
        &self,
        what: &str,
        timeout: Duration,
        work: impl Future<Output = Result<T, EngineError>>,
    ) -> Result<T, EngineError> {
        tokio::select! {
            biased;
            result = work => result,
            () = self.connector.sleep_excluding_connects(timeout) => Err(EngineError::TimedOut {
                host: self.name().to_owned(),
                what: what.to_owned(),
                seconds: timeout.as_secs(),
            }),
        }
    }

    /// Makes a JSON call, and converts an error status to an [`EngineError`].
    pub(super) async fn json(
        &self,
        what: &str,
        method: Method,
        path: &str,
        body: Option<&Value>,
        timeout: Duration,
    ) -> Result<Reply, EngineError> {
        let work = async {
            let request = self.request(method, path, body)?;
            let (parts, body) = self.open(what, request).await?.into_parts();
            let bytes = self.collect(body, what, JSON_LIMIT_BYTES).await?;
            let api_version = header(&parts.headers, "api-version").and_then(ApiVersion::parse);
            let server = header(&parts.headers, "server").map(str::to_owned);
            let json = if bytes.is_empty() {
                Value::Null
            } else {
                serde_json::from_slice(&bytes).map_err(|error| {
                    // The `Api-Version` header shows that the server is an engine.
                    if api_version.is_some() {
                        EngineError::invalid_response(what, error)
                    } else {
                        self.not_an_engine("the response is not JSON")
                    }
                })?
            };
            Ok(Reply {
                api_version,
                server,
                json,
            })
        };
        self.with_timeout(what, timeout, work).await
    }

    pub(super) fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Request<RequestBody>, EngineError> {
        let bytes = body
            .map(|body| Bytes::from(body.to_string()))
            .unwrap_or_default();
        let mut request = Request::builder()
            .method(method)
            // The engine ignores the host, but some versions of it reject an empty one.
            .uri(format!("http://docker{path}"));
        if body.is_some() {
            request = request.header("content-type", "application/json");
        }
        request
            .body(Either::Left(Full::new(bytes)))
            .map_err(|error| EngineError::invalid_response(path, error))
    }

    pub(super) async fn collect(
        &self,
        body: Incoming,
        what: &str,
        limit_bytes: u64,
    ) -> Result<Bytes, EngineError> {
        let limit = usize::try_from(limit_bytes).unwrap_or(usize::MAX);
        match Limited::new(body, limit).collect().await {
            Ok(collected) => Ok(collected.to_bytes()),
            Err(error) if error.is::<http_body_util::LengthLimitError>() => {
                Err(EngineError::TooLarge {
                    what: what.to_owned(),
                    limit_bytes,
                })
            }
            Err(error) => Err(self.transport_error(&*error)),
        }
    }

    fn not_an_engine(&self, why: &str) -> EngineError {
        EngineError::NotAnEngine {
            host: self.name().to_owned(),
            why: why.to_owned(),
        }
    }

    /// Converts an error response, keeping the engine's message.
    fn status_error(&self, status: u16, what: &str, body: &[u8]) -> EngineError {
        let json: Value = serde_json::from_slice(body).unwrap_or_default();
        let Some(Value::String(message)) = json.get("message").or_else(|| json.get("cause")) else {
            let text = String::from_utf8_lossy(body);
            if text.contains("HTTP request to an HTTPS server") {
                return self.not_an_engine("it requires TLS");
            }
            return self.not_an_engine(&format!("HTTP status {status} without a docker message"));
        };
        error_for_status(status, what, message.trim().to_owned())
    }

    /// Extracts the [`EngineError`] from hyper's chain of errors, or else classifies the chain.
    pub(super) fn transport_error(&self, error: &(dyn std::error::Error + 'static)) -> EngineError {
        let mut innermost_message = error.to_string();
        let mut current = Some(error);
        while let Some(inner) = current {
            if let Some(TransportError(engine_error)) = inner.downcast_ref::<TransportError>() {
                return engine_error.clone();
            }
            // `io::Error::source` skips the error that it wraps, so that one is checked here.
            if let Some(io) = inner.downcast_ref::<io::Error>()
                && let Some(TransportError(engine_error)) = io
                    .get_ref()
                    .and_then(|inside| inside.downcast_ref::<TransportError>())
            {
                return engine_error.clone();
            }
            if let Some(http) = inner.downcast_ref::<hyper::Error>() {
                if http.is_parse() {
                    return self.not_an_engine("the response is not HTTP");
                }
                if http.is_incomplete_message() {
                    return EngineError::Connection {
                        host: self.name().to_owned(),
                        why: "it was closed before the response was complete".to_owned(),
                    };
                }
            }
            innermost_message = inner.to_string();
            current = inner.source();
        }
        EngineError::Connection {
            host: self.name().to_owned(),
            why: innermost_message,
        }
    }
}

fn error_for_status(status: u16, what: &str, message: String) -> EngineError {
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

fn header<'a>(headers: &'a http::HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
