// SPDX-License-Identifier: Apache-2.0

//! Copies a member's database out of a container through its Docker engine.

use std::fs::File;
use std::io::{self, Read};
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::{Buf as _, Bytes};
use cli::system::{free_bytes, private_file};
use docker_client::{Engine, EngineError};
use futures_util::StreamExt as _;
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};

const MIN_FREE_BYTES: u64 = 64 * 1024 * 1024;
/// How many chunks of the stream may wait to be written.
const QUEUED_CHUNKS: usize = 16;

#[derive(Debug, Error)]
pub(super) enum CopyError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("its size is {} MiB; to read it anyway, run `kubectl etcd-health --read-db={}`", bytes.div_ceil(1 << 20), bytes.div_ceil(1 << 20))]
    TooLarge { bytes: u64 },
    #[error("the temporary directory does not have enough space for a copy of {} MiB", bytes.div_ceil(1 << 20))]
    NoSpace { bytes: u64 },
    /// The copy could not be written, or the stream ended early.
    #[error("the copy failed: {0}")]
    Io(#[from] io::Error),
}

/// Copies a container's file to a private, unlinked file, which disappears however this program exits.
pub(super) async fn copy_file(
    engine: &Engine,
    container: &str,
    path: &str,
    limit_bytes: u64,
) -> Result<File, CopyError> {
    let bytes = engine.file_size(container, path).await?;
    if bytes > limit_bytes {
        return Err(CopyError::TooLarge { bytes });
    }
    let free = free_bytes(&std::env::temp_dir())?;
    if free.is_some_and(|free| free < bytes.saturating_add(MIN_FREE_BYTES)) {
        return Err(CopyError::NoSpace { bytes });
    }
    let mut stream = std::pin::pin!(engine.archive_stream(container, path).await?);
    let (chunk_sender, receiver) = mpsc::channel(QUEUED_CHUNKS);
    let (result_sender, copied) = oneshot::channel();
    // Disk writes block, and must not delay the checks of other members.
    std::thread::Builder::new().spawn(move || {
        let chunks = ChunkReader {
            receiver,
            chunk: Bytes::new(),
        };
        // The receiver is gone if the caller has timed out.
        let _ = result_sender.send(unpack(chunks, limit_bytes));
    })?;
    while let Some(chunk) = stream.next().await {
        // The writer stops early only after an error, which is returned below.
        if chunk_sender.send(chunk?).await.is_err() {
            break;
        }
    }
    drop(chunk_sender);
    let copied = copied.await;
    Ok(copied.map_err(|_| io::Error::other("writing the file was interrupted"))??)
}

/// Extracts the first file of a tar archive.
fn unpack(chunks: ChunkReader, limit_bytes: u64) -> io::Result<File> {
    let mut archive = tar::Archive::new(chunks);
    for entry in archive.entries()? {
        let entry = entry?;
        if entry.header().entry_type().is_file() {
            let bytes = entry.size();
            let mut file = unlinked_file()?;
            let written = io::copy(&mut entry.take(limit_bytes), &mut file)?;
            return if written == bytes {
                Ok(file)
            } else {
                Err(io::ErrorKind::UnexpectedEof.into())
            };
        }
    }
    Err(io::Error::other("the engine sent no file"))
}

fn unlinked_file() -> io::Result<File> {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let name = format!("kubectl-etcd-health-{}-{number}.db", std::process::id());
    let path = std::env::temp_dir().join(name);
    let file = private_file()
        .read(true)
        .write(true)
        .create_new(true)
        .open(&path)?;
    std::fs::remove_file(&path)?;
    Ok(file)
}

/// A blocking reader for the chunks of an async stream.
struct ChunkReader {
    receiver: mpsc::Receiver<Bytes>,
    chunk: Bytes,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match self.receiver.blocking_recv() {
                Some(chunk) => self.chunk = chunk,
                None => return Ok(0),
            }
        }
        let bytes = self.chunk.len().min(buffer.len());
        self.chunk
            .copy_to_slice(buffer.get_mut(..bytes).unwrap_or_default());
        Ok(bytes)
    }
}
