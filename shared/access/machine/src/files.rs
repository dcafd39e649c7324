// SPDX-License-Identifier: Apache-2.0

//! What every way of reaching a node provides.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;

/// The limit of `read_text`. It is the kubelet's limit for a manifest, and our other files are far smaller.
const MAX_FILE_BYTES: u64 = 10 << 20;

/// The files of a Linux node. Paths are absolute and are strings, because the workstation may run Windows.
///
/// No call has a deadline of its own. Dropping a call kills the process that it started. Once the
/// connection is lost, every call fails: an error never means that a file or process is absent,
/// unless its kind is `NotFound`.
#[async_trait]
pub trait NodeFiles: Send + Sync {
    /// Returns `this machine` or `ssh://USER@HOST`.
    fn name(&self) -> &str;

    /// Whether this program runs on the machine.
    fn is_local(&self) -> bool;

    /// Fails once the connection is lost. Call it after a series of reads whose errors were ignored.
    fn check_connection(&self) -> io::Result<()>;

    /// Reads up to `limit` bytes of a file, starting at `offset`.
    async fn read_range(&self, path: &str, offset: u64, limit: u64) -> io::Result<Vec<u8>>;

    /// Returns a file's metadata, following symbolic links.
    async fn metadata(&self, path: &str) -> io::Result<Metadata>;

    /// Lists the names in a directory, sorted.
    async fn list(&self, directory: &str) -> io::Result<Vec<String>>;

    /// Resolves the symbolic links in a path.
    async fn real_path(&self, path: &str) -> io::Result<String>;

    fn link(&self) -> Link;

    /// Reads a whole text file of at most 10 MiB.
    async fn read_text(&self, path: &str) -> io::Result<String> {
        let bytes = self.read_range(path, 0, MAX_FILE_BYTES + 1).await?;
        if bytes.len() as u64 > MAX_FILE_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        Ok(String::from_utf8_lossy_owned(bytes))
    }

    /// Whether the path is known to exist.
    async fn exists(&self, path: &str) -> bool {
        self.metadata(path).await.is_ok()
    }
}

/// The way to a node, as far as it was measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    /// Zero until a request has been answered.
    pub round_trip: Duration,
}

impl Link {
    /// Whether saving bytes is worth more than the time that it takes.
    pub fn is_slow(self) -> bool {
        self.round_trip >= Duration::from_millis(15)
    }

    /// The timeout of a series of requests, which may include the upload of the inspector.
    pub fn deadline(self, on_node: Duration) -> Duration {
        on_node + self.round_trip * 40
    }
}

/// The part of stat(2) that callers need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
pub struct Metadata {
    pub size_bytes: u64,
    pub(super) mode: u32,
    pub(super) modified_seconds: i64,
    pub(super) modified_nanoseconds: i32,
    pub(super) changed_seconds: i64,
}

impl Metadata {
    /// Whether the file type (`S_IFMT`) is that of a regular file (`S_IFREG`).
    pub fn is_file(&self) -> bool {
        self.mode & 0o170_000 == 0o100_000
    }

    pub fn is_directory(&self) -> bool {
        self.mode & 0o170_000 == 0o040_000
    }

    pub fn is_executable(&self) -> bool {
        self.is_file() && self.mode & 0o111 != 0
    }

    /// When the file was last written, by the machine's clock.
    pub fn modified(&self) -> Timestamp {
        Timestamp::new(self.modified_seconds, self.modified_nanoseconds).unwrap_or_default()
    }

    /// When the file was last created, written or renamed, rounded down to the second.
    pub fn changed(&self) -> Timestamp {
        Timestamp::from_second(self.changed_seconds).unwrap_or_default()
    }
}
