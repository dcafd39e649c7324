// SPDX-License-Identifier: Apache-2.0
//! The [`Engine`] client and its generic JSON calls. Other modules add the specific calls.

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use serde_json::Value;
use tokio::sync::OnceCell;

use super::api_version::ApiVersion;
use super::connect::{Connector, TunnelStream};
use super::http_client::Http;
use super::{Endpoint, EngineError};

const DEFAULT_CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The default connection timeout, which is the one that the docker CLI uses for ssh.
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// A client of one Docker engine. It connects on the first call, and clones share connections.
#[derive(Clone)]
pub struct Engine {
    pub(super) http: Http,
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
            http: Http::new(connector),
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
        self.http.name()
    }

    /// Makes a JSON call. `path` must start with a slash and be escaped with [`escape_segment`].
    /// Without a version prefix such as `/v1.41`, the engine responds in its newest API.
    pub async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Reply, EngineError> {
        let what = format!("{method} {path}");
        self.http
            .json(&what, method, path, body, self.call_timeout)
            .await
    }

    pub async fn get_json(&self, path: &str) -> Result<Value, EngineError> {
        Ok(self.call(Method::GET, path, None).await?.json)
    }

    pub async fn post_json(&self, path: &str, body: &Value) -> Result<Value, EngineError> {
        Ok(self.call(Method::POST, path, Some(body)).await?.json)
    }

    pub async fn post(&self, path: &str) -> Result<Value, EngineError> {
        Ok(self.call(Method::POST, path, None).await?.json)
    }

    pub async fn delete(&self, path: &str) -> Result<Value, EngineError> {
        Ok(self.call(Method::DELETE, path, None).await?.json)
    }

    /// Returns the newest API version that the engine supports. The result is cached.
    pub async fn api_version(&self) -> Result<ApiVersion, EngineError> {
        self.version
            .get_or_try_init(async || {
                let reported = self.http.ping(self.call_timeout).await?;
                reported.ok_or_else(|| EngineError::NotAnEngine {
                    host: self.host().to_owned(),
                    why: "it reports no API version".to_owned(),
                })
            })
            .await
            .copied()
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

/// The path of a call on a container, such as `/containers/etcd/stop?t=10`.
pub(super) fn container_path(container: &str, call: &str, pairs: &[(&str, &str)]) -> String {
    let query = query(pairs.iter().copied());
    format!("/containers/{}/{call}{query}", escape_segment(container))
}
