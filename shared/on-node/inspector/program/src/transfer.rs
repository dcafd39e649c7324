// SPDX-License-Identifier: Apache-2.0

//! Compresses a file or a snapshot for the workstation, or saves a snapshot on the node.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use etcd_files::{DatabaseSummary, SnapshotVerifier, check_streamed};
use flate2::Compression;
use flate2::bufread::GzEncoder;
use serde::{Deserialize, Serialize};

use crate::Error;

/// Each byte of standard input allows this much output.
pub const CREDIT_BYTES: usize = 16 << 10;

#[derive(Serialize, Deserialize)]
pub enum Source {
    File(PathBuf),
    Snapshot(Etcdctl),
}

/// The node's etcdctl.
#[derive(Clone, Serialize, Deserialize)]
pub struct Etcdctl {
    pub path: PathBuf,
    pub flags: Vec<String>,
}

impl Source {
    pub fn send(self) -> io::Result<()> {
        match self {
            Self::File(path) => send(File::open(path)?),
            Self::Snapshot(etcdctl) => send(etcdctl.snapshot()?),
        }
    }
}

/// Writes gzip to standard output, no faster than the workstation asks for it.
fn send(source: impl Read) -> io::Result<()> {
    let mut gzip = GzEncoder::new(
        BufReader::with_capacity(1 << 18, source),
        Compression::new(4),
    );
    let (mut stdout, mut part) = (io::stdout().lock(), Vec::new());
    while (&mut gzip)
        .take(CREDIT_BYTES as u64)
        .read_to_end(&mut part)?
        > 0
    {
        io::stdin().read_exact(&mut [0])?;
        stdout.write_all(&part)?;
        stdout.flush()?;
        part.clear();
    }
    Ok(())
}

impl Etcdctl {
    /// Streams a snapshot. Only its checksum shows whether it is complete.
    ///
    /// etcdctl writes to `NAME.part`, which is made a link to a pipe, so that the snapshot takes no space on the node.
    pub(crate) fn snapshot(&self) -> io::Result<impl Read + use<>> {
        let name = format!("/run/.kubectl-etcd-snapshot-{}", std::process::id());
        let link = format!("{name}.part");
        #[cfg(unix)]
        std::os::unix::fs::symlink("/proc/self/fd/1", &link)?;
        let start = || {
            let child = Command::new(&self.path)
                .env("ETCDCTL_API", "3")
                .args(&self.flags)
                .args(["snapshot", "save", &name])
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()?;
            let mut output = BufReader::new(child.stdout.ok_or(io::ErrorKind::BrokenPipe)?);
            match output.fill_buf()? {
                [] => Err(io::Error::other(format!(
                    "{} received no snapshot",
                    self.path.display()
                ))),
                _ => Ok(output),
            }
        };
        let output = start();
        let _ = fs::remove_file(link);
        output
    }
}

/// Writes a snapshot to a private file, which gets its name only after its checksum and pages are verified.
pub(crate) fn save(mut source: impl Read, path: &Path) -> Result<(u64, String), Error> {
    let partial = path.with_extension("db.part");
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.write(true).create_new(true).open(&partial)?;
    let mut write = || -> Result<_, Error> {
        let (mut verifier, mut part) = (SnapshotVerifier::default(), Vec::new());
        // One large sync at the end could stall the member's own syncs.
        while (&mut source).take(8 << 20).read_to_end(&mut part)? > 0 {
            verifier.push(&part);
            file.write_all(&part)?;
            file.sync_data()?;
            part.clear();
        }
        let sum = verifier.finish()?;
        let summary = DatabaseSummary::from(&check_streamed(&partial, sum.trailer.clone())?);
        if !sum.trailer.matches() || !summary.is_sound {
            return Err(format!("it failed its check ({})", summary.fault_kinds.join(", ")).into());
        }
        fs::rename(&partial, path)?;
        File::open(path.parent().unwrap_or(path))?.sync_all()?;
        Ok((sum.bytes, sum.trailer.computed_sha256))
    };
    write().inspect_err(|_| drop(fs::remove_file(&partial)))
}
