// SPDX-License-Identifier: Apache-2.0
//! Sends, times and logs the requests of both bollard and the raw JSON calls. A parameter named
//! `what` describes the call in messages, as in `stop` or `GET /info`.

use std::time::Instant;

use bollard::errors::Error;
use bollard::{API_DEFAULT_VERSION, BollardRequest, Docker};
use bytes::{Bytes, BytesMut};
use futures_util::{Stream, TryStreamExt as _};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;

use super::{Engine, EngineError};

/// The engine ignores the host, but some versions of it reject an empty one.
pub(super) const BASE_URL: &str = "http://docker";

/// Far above any real response: 500 containers with long environments take a few MB.
const JSON_LIMIT_BYTES: u64 = 256 << 20;

impl Engine {
    /// Runs and logs one call on `object`. The timeout excludes the time spent connecting.
    pub(super) async fn run<T, F: Future<Output = Result<T, Error>>>(
        &self,
        what: &str,
        object: &str,
        call: impl FnOnce(Docker) -> F,
    ) -> Result<T, EngineError> {
        let convert = |error| self.convert_error(what, error);
        let docker = self.bollard(what).map_err(convert)?;
        let (engine, began) = (self.host(), Instant::now());
        let object = Some(object).filter(|name| !name.is_empty());
        tracing::debug!(target: "kubectl_etcd", engine, call = what, object, "engine request started");
        let result = tokio::select! {
            biased;
            result = Box::pin(call(docker)) => result.map_err(convert),
            () = self.connector.sleep_excluding_connects(self.call_timeout) => Err(EngineError::TimedOut {
                host: engine.to_owned(),
                what: what.to_owned(),
                seconds: self.call_timeout.as_secs(),
            }),
        };
        let outcome = result.as_ref().map_or_else(EngineError::outcome, |_| "ok");
        let duration = began.elapsed();
        tracing::debug!(target: "kubectl_etcd", engine, call = what, object, outcome, ?duration, "engine request ended");
        result
    }

    fn bollard(&self, what: &str) -> Result<Docker, Error> {
        let context = (self.clone(), what.to_owned());
        let transport = move |mut request: BollardRequest| {
            let (engine, what) = context.clone();
            async move {
                // Every engine accepts a path without a version, so none has to be negotiated.
                let url = request.uri().to_string();
                let version = format!("/v{API_DEFAULT_VERSION}");
                *request.uri_mut() = url.replacen(&version, "", 1).parse()?;
                let mut response = engine.send(&what, request).await?;
                // Podman and Docker 20.10 do not say how output is framed, so bollard would inspect
                // the container with its strict types. It splits attached output, and we split logs.
                let framing = HeaderValue::from_static(match response.status() {
                    StatusCode::SWITCHING_PROTOCOLS => "application/vnd.docker.multiplexed-stream",
                    _ => "application/vnd.docker.raw-stream",
                });
                response.headers_mut().insert(CONTENT_TYPE, framing);
                Ok::<_, Error>(response)
            }
        };
        // bollard's timeout is disabled, because it would include the time spent connecting.
        let (timeout, version) = (u64::MAX, API_DEFAULT_VERSION);
        Docker::connect_with_custom_transport(transport, Some(BASE_URL), timeout, version)
    }

    /// Sends a request, and converts an error status. Otherwise, the response's body is left unread.
    pub(super) async fn send(
        &self,
        what: &str,
        request: BollardRequest,
    ) -> Result<Response<Incoming>, Error> {
        let is_head = request.method() == Method::HEAD;
        let response = self.client.request(request).await;
        let response = response.map_err(|error| self.transport_error(&error))?;
        match response.status().as_u16() {
            // 101 upgrades the connection. 304 means that a container is already in the requested state.
            101 | 200..=299 | 304 => Ok(response),
            // A HEAD response has no body, so the caller has to say what is missing.
            404 if is_head => Ok(response),
            status => {
                let body = read_body(response, what).await?;
                Err(self.status_error(status, what, &body).into())
            }
        }
    }
}

pub(super) async fn read_body(response: Response<Incoming>, what: &str) -> Result<BytesMut, Error> {
    let chunks = response.into_body().into_data_stream().err_into();
    collect(chunks, what, JSON_LIMIT_BYTES).await
}

pub(super) async fn collect(
    mut chunks: impl Stream<Item = Result<Bytes, Error>> + Unpin,
    what: &str,
    limit_bytes: u64,
) -> Result<BytesMut, Error> {
    let mut bytes = BytesMut::new();
    while let Some(chunk) = chunks.try_next().await? {
        if (bytes.len() + chunk.len()) as u64 > limit_bytes {
            let what = what.to_owned();
            return Err(EngineError::TooLarge { what, limit_bytes }.into());
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}
