// SPDX-License-Identifier: Apache-2.0
//! Copies files into and out of containers as tar archives, as `docker cp` does.

use bollard::container::PathStatResponse;
use bollard::errors::Error;
use bollard::query_parameters::{
    ContainerArchiveInfoOptions, DownloadFromContainerOptions, UploadToContainerOptionsBuilder,
};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};

use super::request::collect;
use super::tar_entries::{self, ArchiveEntry};
use super::{Engine, EngineError};

impl Engine {
    /// Returns the size in bytes of `path` in a running or stopped container.
    pub async fn file_size(&self, container: &str, path: &str) -> Result<u64, EngineError> {
        let stat = self.stat(container, path).await?;
        Ok(stat.size.try_into().unwrap_or_default())
    }

    /// Whether `path` in a running or stopped container is a directory, and not a link to one.
    pub async fn is_directory(&self, container: &str, path: &str) -> Result<bool, EngineError> {
        // Go's `fs.ModeDir`.
        const DIRECTORY: u32 = 1 << 31;
        Ok(self.stat(container, path).await?.file_mode & DIRECTORY != 0)
    }

    async fn stat(&self, container: &str, path: &str) -> Result<PathStatResponse, EngineError> {
        let options = Some(ContainerArchiveInfoOptions { path: path.into() });
        self.run("stat", container, |docker| async move {
            match docker.get_container_archive_info(container, options).await {
                Err(Error::DockerResponseServerError {
                    status_code: 404, ..
                }) => {
                    let message =
                        format!("there is no \"{path}\" in the container \"{container}\"");
                    Err(EngineError::NotFound { message }.into())
                }
                stat => Ok(stat?),
            }
        })
        .await
    }

    /// Streams `path` from a running or stopped container as a tar archive.
    pub async fn archive_stream(
        &self,
        container: &str,
        path: &str,
    ) -> Result<impl Stream<Item = Result<Bytes, EngineError>> + use<>, EngineError> {
        let options = Some(DownloadFromContainerOptions { path: path.into() });
        let open = self.run("archive", container, |docker| async move {
            let mut chunks = docker.download_from_container(container, options).boxed();
            // bollard sends the request only when the first chunk is read.
            let first = chunks.try_next().await?;
            Ok(stream::iter(first.map(Ok)).chain(chunks))
        });
        let (chunks, engine) = (open.await?, self.clone());
        Ok(chunks.map_err(move |error| engine.convert_error("archive", error)))
    }

    /// Reads a file or directory tree from a running or stopped container into memory. Fails if the
    /// tar archive exceeds `limit_bytes`.
    pub async fn read_archive(
        &self,
        container: &str,
        path: &str,
        limit_bytes: u64,
    ) -> Result<Vec<ArchiveEntry>, EngineError> {
        let options = Some(DownloadFromContainerOptions { path: path.into() });
        let file = &format!("\"{path}\" in the container \"{container}\"");
        let tar = self.run("archive", container, |docker| {
            let chunks = docker.download_from_container(container, options);
            collect(chunks, file, limit_bytes)
        });
        let what = format!("the archive of \"{path}\"");
        tar_entries::read(&tar.await?).map_err(|error| EngineError::invalid_response(&what, error))
    }

    /// Streams a tar archive into the directory `path`. `timeout` covers the whole upload.
    pub async fn put_archive_stream(
        &self,
        container: &str,
        path: &str,
        tar: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static,
        timeout: std::time::Duration,
    ) -> Result<(), EngineError> {
        let options = Some(UploadToContainerOptionsBuilder::new().path(path).build());
        let engine = self.clone().with_call_timeout(timeout);
        let upload = engine.run("archive", container, |docker| async move {
            let tar = bollard::body_try_stream(tar);
            docker.upload_to_container(container, options, tar).await
        });
        upload.await
    }

    /// Unpacks `tar` into the directory `path` of a running or stopped container.
    pub async fn put_archive(
        &self,
        container: &str,
        path: &str,
        tar: Bytes,
    ) -> Result<(), EngineError> {
        let tar = stream::iter([Ok(tar)]);
        self.put_archive_stream(container, path, tar, self.call_timeout)
            .await
    }
}
