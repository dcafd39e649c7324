// SPDX-License-Identifier: Apache-2.0

//! Copies a member's files to this machine, because Talos runs no program of ours.
//!
//! A stream can end early without an error, and a copy of a database that takes writes looks corrupt. So the files
//! of a member that serves are its snapshot and its log, and those of any other must arrive twice unchanged.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Read as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use cli::system::{
    ScratchDirectory, create_private_dir, create_private_file, free_bytes, sync_dir,
};
use etcd_files::SnapshotVerifier;
use flate2::bufread::GzDecoder;
use flate2::{Crc, CrcReader};
use model::TALOS_DATA_DIR;
use tokio::task::spawn_blocking;

use super::TalosNode;

const ATTEMPTS: usize = 3;
const DATABASE: &str = "member/snap/db";
/// A listing has whole seconds, so a write in the same second as the last one would not show.
const CLOCK_STEP: Duration = Duration::from_millis(1100);

/// The regular files below a directory, by their relative paths.
pub(super) type Listing = BTreeMap<String, ListedFile>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ListedFile {
    pub bytes: u64,
    /// As talosctl prints it.
    modified: String,
}

/// The size and CRC-32 of each copied file.
type Sums = BTreeMap<String, (u64, u32)>;

/// A private directory that stands for the node's root. It is deleted on drop.
pub(super) struct Copy {
    pub root: ScratchDirectory,
    /// The node's files, if the copy is identical to them.
    pub exact: Option<Listing>,
}

impl Copy {
    pub fn path(&self, on_node: &str) -> PathBuf {
        self.root.path.join(on_node.trim_start_matches('/'))
    }

    pub fn save(&self, parent: &Path, name: &str) -> io::Result<PathBuf> {
        create_private_dir(parent)?;
        let (draft, data) = (ScratchDirectory::create(parent)?, self.path(TALOS_DATA_DIR));
        let (mut sum, mut directories) = (Crc::new(), Vec::new());
        for entry in walkdir::WalkDir::new(&data).sort_by_file_name() {
            let entry = entry?;
            let relative = entry.path().strip_prefix(&data).map_err(io::Error::other)?;
            let target = draft.path.join("data").join(relative);
            if entry.file_type().is_dir() {
                create_private_dir(&target)?;
                directories.push(target);
                continue;
            }
            let mut reader =
                BufReader::with_capacity(1 << 18, CrcReader::new(File::open(entry.path())?));
            let mut file = create_private_file(&target)?;
            io::copy(&mut reader, &mut file)?;
            file.sync_all()?;
            sum.combine(reader.get_ref().crc());
        }
        let path = parent.join(format!("{name}-{:08x}", sum.sum()));
        if !path.exists() {
            directories.iter().try_for_each(|it| sync_dir(it))?;
            fs::rename(draft.path.join("data"), &path)?;
        }
        sync_dir(parent).map(|()| path)
    }
}

/// Parses `talosctl list --long`, whose time has three words and may be followed by a label.
pub(super) fn parse_listing(text: &str) -> Listing {
    let mut files = Listing::new();
    for line in text.lines() {
        let words = Vec::from_iter(line.split_whitespace());
        if let [_, mode, _, _, bytes, month, day, time, .., name] = words[..]
            && let Ok(bytes) = bytes.parse()
            && mode.starts_with('-')
        {
            let modified = format!("{month} {day} {time}");
            files.insert(name.to_owned(), ListedFile { bytes, modified });
        }
    }
    files
}

/// etcd allocates its next log segment under such a name at each start.
fn is_temporary(name: &str) -> bool {
    name.starts_with("member/wal/") && name.ends_with(".tmp")
}

impl TalosNode {
    /// Lists etcd's files. A missing directory is an error, because its volume may not be mounted.
    pub(super) async fn list_data(&self) -> io::Result<Listing> {
        let words = ["list", "--long", "--recurse", TALOS_DATA_DIR];
        let text = self.text(&words).await?;
        if text.lines().count() < 2 {
            return Err(io::Error::other("the listing was cut off"));
        }
        let mut files = parse_listing(&text);
        files.retain(|name, _| !is_temporary(name));
        Ok(files)
    }

    pub(super) async fn take_copy(&self, is_serving: bool) -> io::Result<Copy> {
        let mut attempts = ATTEMPTS;
        loop {
            let root = self.scratch()?;
            let mut copy = Copy { root, exact: None };
            create_private_dir(&copy.path(TALOS_DATA_DIR))?;
            let taken = match is_serving {
                true => self.copy_while_serving(&copy).await,
                false => self.copy_twice(&mut copy).await,
            };
            attempts -= 1;
            match taken {
                Ok(()) => return Ok(copy),
                Err(error) if attempts > 0 && is_worth_repeating(&error) => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn copy_twice(&self, copy: &mut Copy) -> io::Result<()> {
        let listing = self.list_data().await?;
        check_space(&copy.root.path, &listing)?;
        let clock_step = tokio::time::sleep(CLOCK_STEP);
        let first = self.receive(copy, "", /* is_kept */ true).await?;
        clock_step.await;
        let second = self.receive(copy, "", /* is_kept */ false).await?;
        let sizes = first.iter().map(|(name, (bytes, _))| (name, bytes));
        if !sizes.eq(listing.iter().map(|(name, file)| (name, &file.bytes))) || first != second {
            return Err(io::Error::other(
                "etcd's files changed or were cut off during each copy",
            ));
        }
        copy.exact = Some(listing);
        Ok(())
    }

    /// The snapshot comes first, so that the log reaches at least as far.
    async fn copy_while_serving(&self, copy: &Copy) -> io::Result<()> {
        let listing = self.list_data().await?;
        check_space(&copy.root.path, &listing)?;
        let data = copy.path(TALOS_DATA_DIR);
        create_private_dir(&data.join("member/snap"))?;
        let database = data.join(DATABASE);
        self.save_snapshot(&database).await?;
        let file = File::options().write(true).open(&database)?;
        // A database has no checksum after it.
        file.set_len(file.metadata()?.len().saturating_sub(32))?;
        for name in listing.keys().filter(|it| it.ends_with(".snap")) {
            self.receive(copy, name, /* is_kept */ true).await?;
        }
        let segments = self.receive(copy, "member/wal", /* is_kept */ true).await?;
        let newest = listing.keys().rfind(|it| it.ends_with(".wal"));
        let history = spawn_blocking(move || etcd_files::sound_history(&data.join("member/wal")));
        if !newest.is_some_and(|it| segments.contains_key(it))
            || !matches!(history.await?, Ok(Some(_)))
        {
            return Err(io::Error::other("each copy of etcd's log was incomplete"));
        }
        Ok(())
    }

    /// Saves a snapshot, and verifies its checksum. talosctl only checks that there is one.
    pub async fn save_snapshot(&self, to: &Path) -> io::Result<()> {
        let path = to.to_string_lossy();
        let (words, partial) = (["etcd", "snapshot", &path], format!("{path}.part"));
        let talosctl = &self.talosctl;
        let call = talosctl.transfer(&self.address, &words, Stdio::null(), partial.as_ref());
        // talosctl then reads the file, and can fail or panic on damage that our own check should name.
        if let Err(error) = call.await
            && !to.exists()
        {
            return Err(error);
        }
        let mut file = File::open(to)?;
        let verify = move || {
            let (mut verifier, mut buffer) = (SnapshotVerifier::default(), vec![0; 1 << 18]);
            while let count @ 1.. = file.read(&mut buffer)? {
                verifier.push(&buffer[..count]);
            }
            let is_whole = verifier.finish().is_ok_and(|it| it.trailer.matches());
            is_whole.ok_or_else(|| io::Error::other("the snapshot has a wrong checksum"))
        };
        spawn_blocking(verify).await?
    }

    /// Copies a file or a directory below the data directory. gzip's checksum shows that the stream was whole.
    async fn receive(&self, copy: &Copy, part: &str, is_kept: bool) -> io::Result<Sums> {
        let archive = copy.root.path.join("copy.tar.gz");
        let _ = fs::remove_file(&archive);
        let stdout = create_private_file(&archive)?.into();
        let path = format!("{TALOS_DATA_DIR}/{part}");
        let words = ["copy", path.trim_end_matches('/'), "-"];
        (self.talosctl)
            .transfer(&self.address, &words, stdout, &archive)
            .await?;
        // Talos names the entries relative to the directory, or to the directory of the file.
        let directory = match part.ends_with(".snap") {
            true => "member/snap/".to_owned(),
            false => format!("{part}/").trim_start_matches('/').to_owned(),
        };
        let data = is_kept.then(|| copy.path(TALOS_DATA_DIR));
        spawn_blocking(move || unpack(&archive, &directory, data.as_deref())).await?
    }
}

fn unpack(path: &Path, directory: &str, data: Option<&Path>) -> io::Result<Sums> {
    let mut archive = tar::Archive::new(GzDecoder::new(BufReader::new(File::open(path)?)));
    let mut sums = Sums::new();
    for entry in archive.entries()? {
        let entry = entry?;
        let name = format!("{directory}{}", entry.path()?.to_string_lossy());
        if !entry.header().entry_type().is_file() || is_temporary(&name) {
            continue;
        }
        if name.contains(['\\', ':']) || name.split('/').any(|it| matches!(it, "" | "..")) {
            return Err(io::Error::other(format!("the copy has the path {name:?}")));
        }
        let modified = std::time::UNIX_EPOCH + Duration::from_secs(entry.header().mtime()?);
        let mut reader = BufReader::with_capacity(1 << 18, CrcReader::new(entry));
        let bytes = match data.map(|it| it.join(&name)) {
            Some(path) => {
                create_private_dir(path.parent().unwrap_or(&path))?;
                let mut file = create_private_file(&path)?;
                let bytes = io::copy(&mut reader, &mut file)?;
                file.set_modified(modified)?;
                bytes
            }
            None => io::copy(&mut reader, &mut io::sink())?,
        };
        sums.insert(name, (bytes, reader.get_ref().crc().sum()));
    }
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    fs::remove_file(path)?;
    Ok(sums)
}

/// The archive and its contents are on the disk at the same time.
fn check_space(directory: &Path, listing: &Listing) -> io::Result<()> {
    let needed = 2 * listing.values().map(|it| it.bytes).sum::<u64>();
    if free_bytes(directory)?.is_some_and(|free| free < needed) {
        let message = format!(
            "the copy needs {} MB in {directory:?}; to use another disk, set XDG_CACHE_HOME",
            needed / 1_000_000
        );
        return Err(io::Error::new(io::ErrorKind::StorageFull, message));
    }
    Ok(())
}

fn is_worth_repeating(error: &io::Error) -> bool {
    use io::ErrorKind::{PermissionDenied, StorageFull, TimedOut};
    !matches!(error.kind(), PermissionDenied | StorageFull | TimedOut)
}
