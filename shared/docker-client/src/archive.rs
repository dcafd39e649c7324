// SPDX-License-Identifier: Apache-2.0
//! Copies files into and out of containers as tar archives, as `docker cp` does.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bollard::query_parameters::{
    DownloadFromContainerOptionsBuilder, UploadToContainerOptionsBuilder,
};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use http::Method;
use serde_json::Value;

use super::engine::{escape_segment, query};
use super::tar_entries::{self, ArchiveEntry};
use super::{Engine, EngineError};

impl Engine {
    /// Returns the size in bytes of `path` in a running or stopped container.
    pub async fn file_size(&self, container: &str, path: &str) -> Result<u64, EngineError> {
        let query = query([("path", path)]);
        let url = format!("/containers/{}/archive{query}", escape_segment(container));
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
        let docker = self.bollard(self.call_timeout).await?;
        let options = DownloadFromContainerOptionsBuilder::default()
            .path(path)
            .build();
        let engine = self.clone();
        let container = escape_segment(container);
        Ok(docker
            .download_from_container(&container, Some(options))
            .map(move |chunk| chunk.map_err(|error| engine.bollard_error("archive", error))))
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
        let docker = self.bollard(timeout).await?;
        let options = UploadToContainerOptionsBuilder::default()
            .path(path)
            .build();
        let body = bollard::body_try_stream(tar);
        let result = docker
            .upload_to_container(&escape_segment(container), Some(options), body)
            .await;
        // A timeout error names the client's call timeout, so that must be the upload's.
        let engine = self.clone().with_call_timeout(timeout);
        result.map_err(|error| engine.bollard_error("archive", error))
    }

    /// Unpacks `tar` into the directory `path` of a running or stopped container.
    pub async fn put_archive(
        &self,
        container: &str,
        path: &str,
        tar: Bytes,
    ) -> Result<(), EngineError> {
        let docker = self.bollard(self.call_timeout).await?;
        let options = UploadToContainerOptionsBuilder::default()
            .path(path)
            .build();
        let body = bollard::body_full(tar);
        let result = docker
            .upload_to_container(&escape_segment(container), Some(options), body)
            .await;
        result.map_err(|error| self.bollard_error("archive", error))
    }
}
