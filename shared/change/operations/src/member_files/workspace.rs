// SPDX-License-Identifier: Apache-2.0

//! A member's data directory, and the scratch directory inside it in which a recovery works.

use machine::queries::transfer::Source;
use node_helper::Command;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use cli::system::create_private_file;
use indicatif::ProgressBar;
use jiff::Timestamp;
use machine::{Machine, Metadata};
use member_manager::{DataPaths, RECOVERY_DIRECTORY};

use super::files::local_error;

/// Files are transferred in parts of this size, which bounds the memory that is used.
const PART_BYTES: u64 = 8 << 20;
/// The part size for a copy within one node. It is larger because each part is synced to disk.
const COPY_PART_BYTES: u64 = 128 << 20;
const TIMEOUT: Duration = Duration::from_secs(300);

/// Where the programs of a recovery run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Host {
    Node,
    /// A container without a network that has the member's image and data.
    Container,
    /// An ephemeral container, with the user and the network of the member's pod.
    Pod,
    /// This machine, which also has the scratch directory, because a Talos node runs no program of ours.
    Workstation,
}

/// Access to one member's files on its node.
pub(crate) struct Workspace {
    pub machine: Arc<dyn Machine>,
    pub host: Host,
    pub paths: DataPaths,
    /// The directory in which a recovery prepares the new data. Its name must end in `.before-TIMESTAMP`,
    /// because the node helper refuses to delete any other directory.
    pub scratch_dir: String,
    /// The directory in which a recovery prepares the new WAL, if the member has a separate WAL directory.
    pub wal_scratch_dir: Option<String>,
}

impl Workspace {
    pub fn new(machine: Arc<dyn Machine>, host: Host, paths: DataPaths, stamp: &str) -> Self {
        let scratch_dir = paths.in_data_dir(&format!("{RECOVERY_DIRECTORY}.before-{stamp}"));
        Self {
            machine,
            host,
            wal_scratch_dir: paths.restored_wal(stamp),
            paths,
            scratch_dir,
        }
    }

    pub(crate) fn scratch_path(&self, name: &str) -> String {
        format!("{}/{name}", self.scratch_dir)
    }

    pub fn error(&self, action: &str, cause: impl std::fmt::Display) -> ShownError {
        ShownError::failed(format!("cannot {action} on {}", self.machine.name())).caused_by(cause)
    }

    /// Awaits `call`, which reads `path`, with a timeout. `None` if the path does not exist.
    async fn read_if_exists<T>(
        &self,
        path: &str,
        call: impl Future<Output = io::Result<T>>,
    ) -> Result<Option<T>, ShownError> {
        match with_io_timeout(call).await {
            Ok(value) => Ok(Some(value)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.error(&format!("read \"{path}\""), error)),
        }
    }

    pub async fn metadata(&self, path: &str) -> Result<Option<Metadata>, ShownError> {
        self.read_if_exists(path, self.machine.metadata(path)).await
    }

    /// The regular files in a directory, which need not exist.
    pub async fn list_files(&self, directory: &str) -> Result<Vec<(String, Metadata)>, ShownError> {
        let names = self
            .read_if_exists(directory, self.machine.list(directory))
            .await?;
        let reads = names.into_iter().flatten().map(async |name| {
            let metadata = self.metadata(&format!("{directory}/{name}")).await?;
            Ok::<_, ShownError>(metadata.filter(Metadata::is_file).map(|it| (name, it)))
        });
        Ok(futures_util::future::try_join_all(reads)
            .await?
            .into_iter()
            .flatten()
            .collect())
    }

    /// Returns the latest modification time of the write-ahead log's segments.
    pub(crate) async fn log_modified(&self) -> Result<Option<Timestamp>, ShownError> {
        let files = self.list_files(&self.paths.wal()).await?.into_iter();
        let segments = files.filter(|(name, _)| name.ends_with(".wal"));
        Ok(segments.map(|(_, metadata)| metadata.modified()).max())
    }

    pub async fn run_helper(&self, command: Command) -> Result<(), ShownError> {
        let result = with_io_timeout(self.machine.call(&command)).await.map(drop);
        result.map_err(|error| self.error(&format!("run `{}`", command.words().join(" ")), error))
    }

    pub async fn mkdir(&self, path: &str) -> Result<(), ShownError> {
        match self.host {
            Host::Workstation => {
                cli::system::create_private_dir(path.as_ref()).map_err(local_error(path.as_ref()))
            }
            _ => self.run_helper(Command::mkdir(path)).await,
        }
    }

    pub(crate) async fn remove_scratch(&self) -> Result<(), ShownError> {
        if self.host == Host::Workstation {
            let path = Path::new(&self.scratch_dir);
            return match path.exists() {
                true => std::fs::remove_dir_all(path).map_err(local_error(path)),
                false => Ok(()),
            };
        }
        if let Some(directory) = &self.wal_scratch_dir {
            self.run_helper(Command::remove_aside(directory)).await?;
        }
        self.run_helper(Command::remove_aside(&self.scratch_dir))
            .await
    }

    /// Copies a file to this machine. The inner error is a read error on the node, as on a failing disk.
    pub async fn download(
        &self,
        from: &str,
        size: u64,
        to: &Path,
        progress: &ProgressBar,
    ) -> Result<io::Result<()>, ShownError> {
        // After a failure, the plain transfer shows which side is at fault.
        if self.machine.link().is_slow()
            && size > 1 << 20
            && download_compressed(&*self.machine, from, size, to, progress)
                .await
                .is_ok()
        {
            return Ok(Ok(()));
        }
        let file = create_private_file(to);
        let mut file = file.map_err(local_error(to))?;
        // The zeros at the end of a file are not transferred. `set_len` adds them again below.
        let reply = with_io_timeout(self.machine.call(&Command::data_end(from)))
            .await
            .ok();
        let end = reply
            .and_then(|bytes| bytes.try_into().ok())
            .map_or(size, u64::from_le_bytes);
        progress.inc_length(end);
        for offset in (0..end).step_by(PART_BYTES as usize) {
            let length = PART_BYTES.min(end - offset);
            let part = match with_io_timeout(self.machine.read_range(from, offset, length)).await {
                Ok(part) => part,
                Err(error)
                    if error.kind() == io::ErrorKind::TimedOut
                        || self.machine.check_connection().is_err() =>
                {
                    return Err(self.error(&format!("read \"{from}\""), error));
                }
                Err(error) => return Ok(Err(error)),
            };
            file.write_all(&part).map_err(local_error(to))?;
            progress.inc(part.len() as u64);
        }
        file.set_len(size.max(end)).map_err(local_error(to))?;
        Ok(Ok(()))
    }

    pub async fn append(&self, to: &str, bytes: &[u8]) -> Result<(), ShownError> {
        if self.host == Host::Workstation {
            let file = cli::system::private_file()
                .append(true)
                .create(true)
                .open(to);
            return file
                .and_then(|mut it| it.write_all(bytes))
                .map_err(local_error(to.as_ref()));
        }
        let result = with_io_timeout(self.machine.call(&Command::append(to, bytes)))
            .await
            .map(drop);
        result.map_err(|error| self.error(&format!("write \"{to}\""), error))
    }

    /// Writes the first `size` bytes of a local file to a new file in the scratch directory.
    pub async fn upload(
        &self,
        from: &Path,
        size: u64,
        to: &str,
        progress: &ProgressBar,
    ) -> Result<(), ShownError> {
        let mut file = File::open(from).map_err(local_error(from))?;
        for offset in (0..size).step_by(PART_BYTES as usize) {
            let mut part = vec![0; PART_BYTES.min(size - offset) as usize];
            file.read_exact(&mut part).map_err(local_error(from))?;
            self.append(to, &part).await?;
            progress.inc(part.len() as u64);
        }
        Ok(())
    }

    /// Like [`upload`](Self::upload), for a file on another node. It is not stored on this machine.
    pub async fn relay(
        &self,
        origin: &Self,
        from: &str,
        size: u64,
        to: &str,
        progress: &ProgressBar,
    ) -> Result<(), ShownError> {
        for offset in (0..size).step_by(PART_BYTES as usize) {
            let length = PART_BYTES.min(size - offset);
            let part = with_io_timeout(origin.machine.read_range(from, offset, length)).await;
            let part = part.and_then(|part| match part.len() as u64 == length {
                true => Ok(part),
                false => Err(io::ErrorKind::UnexpectedEof.into()),
            });
            let part = part.map_err(|error| origin.error(&format!("read \"{from}\""), error))?;
            self.append(to, &part).await?;
            progress.inc(length);
        }
        Ok(())
    }

    /// Like [`upload`](Self::upload), for a file that is already on this node.
    pub async fn copy(
        &self,
        from: &str,
        size: u64,
        to: &str,
        progress: &ProgressBar,
    ) -> Result<(), ShownError> {
        if self.host == Host::Workstation {
            return self.relay(self, from, size, to, progress).await;
        }
        // Even and odd parts are copied concurrently, so that one is written while the other is synced.
        let every_other_part = async |start: u64| {
            for offset in (start..size).step_by(2 * COPY_PART_BYTES as usize) {
                let length = COPY_PART_BYTES.min(size - offset);
                self.run_helper(Command::copy_part(from, to, offset, length))
                    .await?;
                progress.inc(length);
            }
            Ok::<_, ShownError>(())
        };
        let (even, odd) = tokio::join!(every_other_part(0), every_other_part(COPY_PART_BYTES));
        even.and(odd)
    }
}

pub(crate) async fn with_io_timeout<T>(call: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::time::timeout(TIMEOUT, call).await?
}

async fn download_compressed(
    machine: &dyn Machine,
    from: &str,
    size: u64,
    to: &Path,
    progress: &ProgressBar,
) -> io::Result<()> {
    let mut download = with_io_timeout(machine.download(&Source::File(from.into()))).await?;
    let mut file = create_private_file(to)?;
    progress.inc_length(size);
    while let Some(part) = with_io_timeout(download.next_part()).await? {
        file.write_all(&part)?;
        progress.inc(part.len() as u64);
    }
    Ok(())
}
