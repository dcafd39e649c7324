// SPDX-License-Identifier: Apache-2.0
//! Copies files into and out of containers as tar archives, as `docker cp` does.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use http::{HeaderValue, Method, header};
use http_body_util::{BodyExt as _, Either, StreamBody};
use hyper::body::Frame;
use serde_json::Value;

use super::engine::container_path;
use super::tar_entries::{self, ArchiveEntry};
use super::{Engine, EngineError};

impl Engine {
    /// Returns the size in bytes of `path` in a running or stopped container.
    pub async fn file_size(&self, container: &str, path: &str) -> Result<u64, EngineError> {
        let url = container_path(container, "archive", &[("path", path)]);
        let response = self.http.headers(Method::HEAD, &url, self.call_timeout);
        let headers = match response.await {
            // A HEAD response has no body, so the engine's message is unavailable.
            Err(EngineError::NotFound { .. }) => {
                return Err(EngineError::NotFound {
                    message: format!("there is no \"{path}\" in the container \"{container}\""),
                });
            }
            other => other?,
        };
        let invalid_response =
            |why: &str| EngineError::invalid_response(&format!("HEAD {url}"), why);
        let header = headers.get("x-docker-container-path-stat").ok_or_else(|| {
            invalid_response("the header X-Docker-Container-Path-Stat is missing")
        })?;
        let json = BASE64_STANDARD
            .decode(header.as_bytes())
            .map_err(|error| invalid_response(&error.to_string()))?;
        let json: Value =
            serde_json::from_slice(&json).map_err(|error| invalid_response(&error.to_string()))?;
        Ok(json["size"].as_u64().unwrap_or_default())
    }

    /// Streams `path` from a running or stopped container as a tar archive.
    pub async fn archive_stream(
        &self,
        container: &str,
        path: &str,
    ) -> Result<impl Stream<Item = Result<Bytes, EngineError>> + use<>, EngineError> {
        let url = container_path(container, "archive", &[("path", path)]);
        let http = self.http.clone();
        let open = http.open("archive", http.request(Method::GET, &url, None)?);
        let response = http
            .with_timeout("archive", self.call_timeout, open)
            .await?;
        let chunks = response.into_body().into_data_stream();
        Ok(chunks.map_err(move |error| http.transport_error(&error)))
    }

    /// Reads a file or directory tree from a running or stopped container into memory. Fails if the
    /// tar archive exceeds `limit_bytes`.
    pub async fn read_archive(
        &self,
        container: &str,
        path: &str,
        limit_bytes: u64,
    ) -> Result<Vec<ArchiveEntry>, EngineError> {
        let work = async {
            let mut chunks = std::pin::pin!(self.archive_stream(container, path).await?);
            let mut tar = Vec::new();
            while let Some(chunk) = chunks.next().await {
                let chunk = chunk?;
                if (tar.len() + chunk.len()) as u64 > limit_bytes {
                    return Err(EngineError::TooLarge {
                        what: format!("\"{path}\" in the container \"{container}\""),
                        limit_bytes,
                    });
                }
                tar.extend_from_slice(&chunk);
            }
            let what = format!("the archive of \"{path}\"");
            tar_entries::read(&tar).map_err(|error| EngineError::invalid_response(&what, error))
        };
        self.http
            .with_timeout("archive", self.call_timeout, work)
            .await
    }

    /// Streams a tar archive into the directory `path`. `timeout` covers the whole upload.
    pub async fn put_archive_stream(
        &self,
        container: &str,
        path: &str,
        tar: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static,
        timeout: std::time::Duration,
    ) -> Result<(), EngineError> {
        let url = container_path(container, "archive", &[("path", path)]);
        let mut request = self.http.request(Method::PUT, &url, None)?;
        *request.body_mut() = Either::Right(StreamBody::new(tar.map_ok(Frame::data).boxed()));
        let content_type = HeaderValue::from_static("application/x-tar");
        request
            .headers_mut()
            .insert(header::CONTENT_TYPE, content_type);
        let upload = self.http.open("archive", request);
        self.http
            .with_timeout("archive", timeout, upload)
            .await
            .map(drop)
    }

    /// Unpacks `tar` into the directory `path` of a running or stopped container.
    pub async fn put_archive(
        &self,
        container: &str,
        path: &str,
        tar: Bytes,
    ) -> Result<(), EngineError> {
        let tar = futures_util::stream::iter([Ok(tar)]);
        self.put_archive_stream(container, path, tar, self.call_timeout)
            .await
    }
}
