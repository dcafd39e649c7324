// SPDX-License-Identifier: Apache-2.0
//! Streams single files to and from containers in tar archives, which the Docker API requires.

use std::fs::File;
use std::io::{self, Cursor, Read, Write as _};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use docker_client::Engine;
use futures_util::{Stream, StreamExt as _, stream};

use super::error::RehearsalError;

/// The amount of data that is held in memory at once.
const CHUNK_BYTES: usize = 1 << 20;
/// Enough to transfer a database of several gigabytes.
pub const TAR_TRANSFER_TIMEOUT: Duration = Duration::from_secs(1800);
const BLOCK_BYTES: u64 = 512;

/// Streams a tar archive that contains one file.
pub(crate) fn stream_file(
    path: &Path,
    name: &str,
) -> io::Result<impl Stream<Item = io::Result<Bytes>> + Send + use<>> {
    let file = File::open(path)?;
    let size = file.metadata()?.len();
    let mut header = tar::Header::new_gnu();
    header.set_path(name)?;
    header.set_size(size);
    header.set_mode(0o600);
    header.set_cksum();
    let padding = size.next_multiple_of(BLOCK_BYTES) - size;
    // A tar archive ends with two empty blocks.
    let end = vec![0; usize::try_from(padding + 2 * BLOCK_BYTES).unwrap_or_default()];
    let head = Cursor::new(header.as_bytes().to_vec());
    // Limit the content to the size in the header, in case the file grows.
    Ok(stream_chunks(
        head.chain(file.take(size)).chain(Cursor::new(end)),
    ))
}

pub fn stream_chunks(
    mut reader: impl Read + Send + 'static,
) -> impl Stream<Item = io::Result<Bytes>> + Send {
    stream::poll_fn(move |_| {
        let mut chunk = vec![0; CHUNK_BYTES];
        std::task::Poll::Ready(match reader.read(&mut chunk) {
            Ok(0) => None,
            Ok(count) => {
                chunk.truncate(count);
                Some(Ok(Bytes::from(chunk)))
            }
            Err(error) => Some(Err(error)),
        })
    })
}

/// Downloads a container's file as a tar archive to `destination`.
pub async fn fetch(
    engine: &Engine,
    container: &str,
    path: &str,
    destination: &Path,
) -> Result<(), RehearsalError> {
    let failed = |error: io::Error| RehearsalError::File {
        path: destination.display().to_string(),
        why: error.to_string(),
    };
    let engine = engine.clone().with_call_timeout(TAR_TRANSFER_TIMEOUT);
    let mut stream = std::pin::pin!(engine.archive_stream(container, path).await?);
    let mut file = File::create(destination).map_err(failed)?;
    while let Some(chunk) = stream.next().await {
        file.write_all(&chunk?).map_err(failed)?;
    }
    Ok(())
}

/// Returns the offset and size of the first file in a tar archive.
pub(crate) fn locate_file(tar: &Path) -> io::Result<(u64, u64)> {
    let mut archive = tar::Archive::new(File::open(tar)?);
    let entry = archive
        .entries()?
        .next()
        .ok_or_else(|| io::Error::other("it is empty"))??;
    Ok((entry.raw_file_position(), entry.size()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_streamed_archive_is_a_valid_tar_file() {
        let directory = tempfile::tempdir().unwrap();
        let (path, tar) = (directory.path().join("f"), directory.path().join("t"));
        for size in [0, 1, 512, 3_000_000] {
            let content = vec![7_u8; size];
            std::fs::write(&path, &content).unwrap();
            let mut bytes = Vec::new();
            let mut stream = std::pin::pin!(stream_file(&path, "name").unwrap());
            while let Some(chunk) = stream.next().await {
                bytes.extend_from_slice(&chunk.unwrap());
            }
            std::fs::write(&tar, &bytes).unwrap();
            let offset_and_size = (BLOCK_BYTES, u64::try_from(size).unwrap());
            assert_eq!(locate_file(&tar).unwrap(), offset_and_size);
            let mut archive = tar::Archive::new(bytes.as_slice());
            let mut entry = archive.entries().unwrap().next().unwrap().unwrap();
            assert_eq!(entry.path().unwrap().to_str(), Some("name"));
            let mut read = Vec::new();
            entry.read_to_end(&mut read).unwrap();
            assert_eq!(read, content);
        }
    }
}
