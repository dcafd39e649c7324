// SPDX-License-Identifier: Apache-2.0
//! The [`Engine`] client and its raw JSON calls. Other modules add the specific calls.

use std::sync::Arc;
use std::time::Duration;

use bollard::{BollardRequest, body_full};
use bytes::Bytes;
use futures_util::stream::BoxStream;
use http::{Method, Request, Response};
use http_body_util::{Either, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use serde_json::Value;
use tokio::sync::OnceCell;

use super::api_version::ApiVersion;
use super::connect::{Connector, TunnelStream};
use super::request::{BASE_URL, read_body};
use super::{Endpoint, EngineError};

const DEFAULT_CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The default connection timeout, which is the one that the docker CLI uses for ssh.
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// The body of a [`BollardRequest`], whose type bollard does not export.
type Body = Either<Full<Bytes>, StreamBody<BoxStream<'static, std::io::Result<Frame<Bytes>>>>>;

/// A client of one Docker engine. It connects on the first call, and clones share connections.
#[derive(Clone)]
pub struct Engine {
    pub(super) connector: Connector,
    pub(super) client: Client<Connector, Body>,
    pub(super) call_timeout: Duration,
    version: Arc<OnceCell<ApiVersion>>,
}

/// An engine's unmodified JSON response.
#[derive(Debug, Clone, PartialEq)]
pub struct Reply {
    /// The newest API version that the engine supports, from the `Api-Version` header.
    pub api_version: Option<ApiVersion>,
    /// The header `Server`, such as `Docker/20.10.24+dfsg1 (linux)`.
    pub server: Option<String>,
    /// The body, or null if it was empty.
    pub json: Value,
}

impl Engine {
    /// Creates a client. Fails only if the address or its certificates are invalid.
    pub fn new(endpoint: &Endpoint) -> Result<Self, EngineError> {
        Self::with_connect_timeout(endpoint, DEFAULT_CONNECT_TIMEOUT)
    }

    /// Creates a client with a custom connection timeout. That timeout includes an ssh login, and
    /// is separate from the timeout of each call.
    pub fn with_connect_timeout(endpoint: &Endpoint, limit: Duration) -> Result<Self, EngineError> {
        Connector::new(endpoint, limit).map(Self::with_connector)
    }

    /// Creates a client that calls `open` for each connection. `name` appears in messages.
    pub fn with_tunnel<F>(name: String, open: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = std::io::Result<Box<dyn TunnelStream>>> + Send + 'static,
    {
        Self::with_connector(Connector::with_tunnel(
            name,
            Box::new(move || Box::pin(open())),
            DEFAULT_CONNECT_TIMEOUT,
        ))
    }

    fn with_connector(connector: Connector) -> Self {
        Self {
            client: Client::builder(TokioExecutor::new())
                .pool_timer(TokioTimer::new())
                .pool_idle_timeout(Duration::from_secs(20))
                .build(connector.clone()),
            connector,
            call_timeout: DEFAULT_CALL_TIMEOUT,
            version: Arc::default(),
        }
    }

    #[must_use]
    pub fn with_call_timeout(mut self, timeout: Duration) -> Self {
        self.call_timeout = timeout;
        self
    }

    /// The engine's address, for messages.
    pub fn host(&self) -> &str {
        self.connector.name()
    }

    /// Makes a JSON call. `path` must start with a slash and be escaped with [`escape_segment`].
    /// Without a version prefix such as `/v1.41`, the engine responds in its newest API.
    pub async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Reply, EngineError> {
        let what = &format!("{method} {path}");
        self.run(what, "", |_| async move {
            let response = self.send(what, request(method, path, body)?).await?;
            let api_version = header(&response, "api-version").and_then(ApiVersion::parse);
            let server = header(&response, "server").map(str::to_owned);
            let bytes = read_body(response, what).await?;
            let json = match serde_json::from_slice(&bytes) {
                Ok(json) => json,
                Err(_) if bytes.is_empty() => Value::Null,
                // The `Api-Version` header shows that the server is an engine.
                Err(error) if api_version.is_some() => return Err(error.into()),
                Err(_) => return Err(self.not_an_engine("the response is not JSON").into()),
            };
            Ok(Reply {
                api_version,
                server,
                json,
            })
        })
        .await
    }

    pub async fn get_json(&self, path: &str) -> Result<Value, EngineError> {
        Ok(self.call(Method::GET, path, None).await?.json)
    }

    pub async fn post_json(&self, path: &str, body: &Value) -> Result<Value, EngineError> {
        Ok(self.call(Method::POST, path, Some(body)).await?.json)
    }

    /// Returns the newest API version that the engine supports. The result is cached.
    pub async fn api_version(&self) -> Result<ApiVersion, EngineError> {
        let what = "GET /_ping";
        // bollard's ping does not return the headers.
        let ping = |_| async move {
            let response = self
                .send(what, request(Method::GET, "/_ping", None)?)
                .await?;
            let version = header(&response, "api-version").and_then(ApiVersion::parse);
            read_body(response, what).await?;
            Ok(version.ok_or_else(|| self.not_an_engine("it reports no API version"))?)
        };
        let version = self.version.get_or_try_init(|| self.run(what, "", ping));
        version.await.copied()
    }

    /// Returns `docker info`, which includes the defaults, root directory and cgroup version.
    pub async fn info(&self) -> Result<Value, EngineError> {
        self.get_json("/info").await
    }
}

/// Escapes one segment of a path, such as a container's name typed by a user.
pub fn escape_segment(text: &str) -> String {
    // Form encoding writes a space as `+`, which a path would take literally.
    url::form_urlencoded::byte_serialize(text.as_bytes())
        .collect::<String>()
        .replace('+', "%20")
}

/// Builds a query string with its leading question mark, or an empty string if there are no pairs.
pub fn query<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut serializer = url::form_urlencoded::Serializer::new(String::new());
    let text = serializer.extend_pairs(pairs).finish();
    if text.is_empty() {
        text
    } else {
        format!("?{text}")
    }
}

fn request(method: Method, path: &str, body: Option<&Value>) -> http::Result<BollardRequest> {
    let body = body.map(Value::to_string).unwrap_or_default();
    Request::builder()
        .method(method)
        .uri(format!("{BASE_URL}{path}"))
        .header("content-type", "application/json")
        .body(body_full(body.into()))
}

fn header<'a>(response: &'a Response<Incoming>, name: &str) -> Option<&'a str> {
    response.headers().get(name)?.to_str().ok()
}
