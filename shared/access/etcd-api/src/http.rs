// SPDX-License-Identifier: Apache-2.0

//! A minimal HTTP/1 client for pages such as `/health` and `/metrics`.

use std::io::Read;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::dial::{Dialer, Stream};
use super::error::io_cause;
use super::{Endpoint, EtcdError};

/// `/metrics` of a busy member is about 150 kB; a page larger than this is not etcd's.
const MAX_PAGE_BYTES: usize = 8 * 1024 * 1024;

#[derive(Clone, Debug)]
pub struct HttpPage {
    pub status: u16,
    pub body: String,
    /// The server's clock, from its Date header (whole seconds).
    pub date: Option<Timestamp>,
    /// When the response arrived, by the local clock.
    pub received_at: Timestamp,
    /// The time from sending the request to receiving the response headers.
    pub latency: Duration,
}

/// An HTTP/1 connection for sequential requests.
pub struct HttpConnection {
    endpoint: Endpoint,
    sender: http1::SendRequest<Empty<Bytes>>,
    driver: JoinHandle<()>,
}

impl HttpConnection {
    pub async fn open(dialer: &Dialer, endpoint: &Endpoint) -> Result<Self, EtcdError> {
        let stream = dialer.open_stream(endpoint, /* h2 */ false).await?;
        Self::from_stream(stream, endpoint).await
    }

    pub async fn from_stream(
        stream: Box<dyn Stream>,
        endpoint: &Endpoint,
    ) -> Result<Self, EtcdError> {
        let (sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|error| from_hyper(endpoint, "HTTP", &error))?;
        let driver = tokio::spawn(async move {
            // The affected request reports any error.
            let _ = connection.await;
        });
        Ok(Self {
            endpoint: endpoint.clone(),
            sender,
            driver,
        })
    }

    /// Sends a GET request. The connection cannot be reused after an error.
    pub async fn get(&mut self, path: &str, call_timeout: Duration) -> Result<HttpPage, EtcdError> {
        let call = format!("GET {path}");
        let what = format!("etcd {}: {call}", self.endpoint);
        timeout(call_timeout, base::log::timed(what, self.send(path, &call)))
            .await
            .map_err(|_| EtcdError::NoAnswer {
                endpoint: self.endpoint.to_string(),
                call: call.clone(),
                timeout: call_timeout,
            })?
    }

    /// Requests `path` and reads the whole page, without a timeout. `call` names it in errors.
    async fn send(&mut self, path: &str, call: &str) -> Result<HttpPage, EtcdError> {
        let endpoint = &self.endpoint;
        let request = http::Request::get(path)
            .header(http::header::HOST, endpoint.authority())
            .header(http::header::ACCEPT_ENCODING, "gzip")
            .body(Empty::<Bytes>::new())
            .map_err(|error| EtcdError::broken(endpoint, call, error))?;
        let began = std::time::Instant::now();
        let response = self
            .sender
            .send_request(request)
            .await
            .map_err(|error| from_hyper(endpoint, call, &error))?;
        let (received_at, latency) = (Timestamp::now(), began.elapsed());
        let status = response.status().as_u16();
        let date = response
            .headers()
            .get(http::header::DATE)
            .and_then(|value| value.to_str().ok())
            .and_then(|text| jiff::fmt::rfc2822::parse(text).ok())
            .map(|zoned| zoned.timestamp());
        let is_compressed = response
            .headers()
            .get(http::header::CONTENT_ENCODING)
            .is_some_and(|it| it == "gzip");
        let mut body = Limited::new(response.into_body(), MAX_PAGE_BYTES)
            .collect()
            .await
            .map_err(|error| EtcdError::broken(endpoint, call, error))?
            .to_bytes();
        if is_compressed {
            let mut text = Vec::new();
            flate2::bufread::GzDecoder::new(&body[..])
                .take(MAX_PAGE_BYTES as u64)
                .read_to_end(&mut text)
                .map_err(|error| EtcdError::broken(endpoint, call, error))?;
            body = text.into();
        }
        Ok(HttpPage {
            status,
            // The strict check is several times faster than the lossy conversion.
            body: String::from_utf8(body.into())
                .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()),
            date,
            received_at,
            latency,
        })
    }
}

impl Drop for HttpConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

fn from_hyper(endpoint: &Endpoint, call: &str, error: &hyper::Error) -> EtcdError {
    if let Some(io) = io_cause(error) {
        return EtcdError::from_stream(&endpoint.to_string(), call, io);
    }
    if error.is_parse() {
        return EtcdError::NotEtcd {
            endpoint: endpoint.to_string(),
            why: "it does not support HTTP".to_owned(),
        };
    }
    EtcdError::broken(endpoint, call, "the server closed it without responding")
}
