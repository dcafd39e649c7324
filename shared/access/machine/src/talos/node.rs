// SPDX-License-Identifier: Apache-2.0

//! Implements [`Machine`] for a Talos node. Questions about etcd's files are answered from a verified copy.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use cli::system::ScratchDirectory;
use etcd_inspector::{FindUnwritable, Query as _, ReadOverlap, RunTrial, SaveSnapshot, Sweep};
use model::definition::is_at_or_below;
use model::{TALOS_DATA_DIR, TalosRole};
use node_helper::Command;
use serde_json::Value;

use super::Talosctl;
use super::copy::{Copy, parse_listing};
use crate::{CommandOutput, Link, Machine, Metadata, NodeFiles, Socket};

/// The fields of the inspector's queries that hold paths.
const PATH_FIELDS: &str = "snap_dir wal_dir files path data_dir segment database location scope";

pub struct TalosNode {
    pub talosctl: Arc<Talosctl>,
    /// The value for `--nodes`.
    pub address: String,
    name: String,
    timeout: Duration,
    /// Where copies are kept while the command runs.
    cache: PathBuf,
    /// Whether the command may bring etcd's data to this machine.
    may_copy: AtomicBool,
    is_serving: AtomicBool,
    copy: tokio::sync::Mutex<Option<Arc<Copy>>>,
    /// Why the last copy failed. It is not tried again before the next observation.
    failure: Mutex<Option<String>>,
}

impl TalosNode {
    pub fn new(talosctl: Arc<Talosctl>, address: &str, timeout: Duration, cache: &Path) -> Self {
        Self {
            talosctl,
            address: address.to_owned(),
            name: format!("talos://{address}"),
            timeout,
            cache: cache.to_owned(),
            may_copy: AtomicBool::new(false),
            is_serving: AtomicBool::new(false),
            copy: tokio::sync::Mutex::default(),
            failure: Mutex::default(),
        }
    }

    pub async fn text(&self, words: &[&str]) -> io::Result<String> {
        self.talosctl.text(&self.address, words, self.timeout).await
    }

    pub async fn get(&self, resource: &[&str]) -> io::Result<Vec<Value>> {
        (self.talosctl.get(&self.address, resource, self.timeout)).await
    }

    pub fn allow_copies(&self) {
        self.may_copy.store(true, Ordering::Relaxed);
    }

    /// Fails with the reason unless etcd's files may be read.
    fn check_copies(&self) -> io::Result<()> {
        let reason = match &self.talosctl.config {
            config if config.is_omni => "files are not read through Omni",
            config if config.role < TalosRole::Admin => "reading them needs the role os:admin",
            _ if self.may_copy.load(Ordering::Relaxed) => return Ok(()),
            _ => {
                "they cannot be read on Talos; `kubectl etcd-health --read-db` copies them to this machine"
            }
        };
        Err(io::Error::other(reason))
    }

    /// The names and sizes of etcd's files, sorted.
    pub async fn data_files(&self) -> io::Result<Vec<(String, u64)>> {
        let files = self.list_data().await?.into_iter();
        Ok(files.map(|(name, file)| (name, file.bytes)).collect())
    }

    /// The start of one of those files, which in a log has the ids and no key.
    pub async fn head_of(&self, name: &str) -> io::Result<Vec<u8>> {
        let path = format!("{TALOS_DATA_DIR}/{name}");
        tokio::time::timeout(self.timeout, self.talosctl.head(&self.address, &path)).await?
    }

    /// The lines of `talosctl logs`, without the node before each.
    pub fn log_lines(&self, text: &str) -> Vec<String> {
        let prefix = format!("{}: ", self.address);
        let lines = text.lines().filter_map(|it| it.strip_prefix(&prefix));
        lines.map(str::to_owned).collect()
    }

    /// Notes whether the member takes writes, and forgets a copy that may be outdated.
    pub async fn observed(&self, is_serving: bool) {
        self.is_serving.store(is_serving, Ordering::Relaxed);
        *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = None;
        let mut copy = self.copy.lock().await;
        if let Some(taken) = &*copy
            && (taken.exact.is_none() || self.list_data().await.ok() != taken.exact)
        {
            *copy = None;
        }
    }

    /// Takes the copy that later reads use. Unlike those, it may take as long as data arrives.
    pub async fn copy_files(&self) -> io::Result<()> {
        self.copy().await.map(drop)
    }

    /// Keeps the copy as a directory in `parent`. Its name ends with a checksum, so no file is ever replaced.
    pub async fn save_files(&self, parent: PathBuf, name: String) -> io::Result<PathBuf> {
        let copy = self.copy().await?;
        tokio::task::spawn_blocking(move || copy.save(&parent, &name)).await?
    }

    pub fn scratch(&self) -> io::Result<ScratchDirectory> {
        cli::system::create_private_dir(&self.cache)?;
        // The checks resolve links, and their answers must have the prefix that is removed from them.
        ScratchDirectory::create(&fs::canonicalize(&self.cache)?)
    }

    async fn copy(&self) -> io::Result<Arc<Copy>> {
        self.check_copies()?;
        let mut copy = self.copy.lock().await;
        self.check_connection()?;
        if let Some(taken) = &*copy {
            return Ok(Arc::clone(taken));
        }
        let is_serving = self.is_serving.load(Ordering::Relaxed);
        match Box::pin(self.take_copy(is_serving)).await {
            Ok(taken) => Ok(Arc::clone(copy.insert(Arc::new(taken)))),
            // The kind is dropped, because a failed copy does not show that a file is absent.
            Err(error) => {
                let reason = format!("the files of {} were not copied: {error}", self.name);
                *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = Some(reason.clone());
                Err(io::Error::other(reason))
            }
        }
    }

    /// The copy, and the place of `path` in it.
    async fn copied(&self, path: &str) -> io::Result<(Arc<Copy>, PathBuf)> {
        if !is_at_or_below(path, TALOS_DATA_DIR) || path.contains("/..") {
            return Err(unsupported());
        }
        let copy = self.copy().await?;
        let path = copy.path(path);
        Ok((copy, path))
    }

    /// `read` can exit with 0 after part of a file.
    async fn read_whole(&self, path: &str) -> io::Result<String> {
        let (read, list) = (["read", path], ["list", "--long", path]);
        let (text, listing) = tokio::try_join!(self.text(&read), self.text(&list))?;
        let listed = parse_listing(&listing).into_values().next();
        if listed.is_none_or(|it| it.bytes != text.len() as u64 && !path.starts_with("/proc/")) {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(text)
    }
}

impl std::fmt::Debug for TalosNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

fn unsupported() -> io::Error {
    io::Error::new(ErrorKind::Unsupported, "the API of Talos does not offer it")
}

#[async_trait]
impl NodeFiles for TalosNode {
    fn name(&self) -> &str {
        &self.name
    }

    fn is_local(&self) -> bool {
        false
    }

    fn check_connection(&self) -> io::Result<()> {
        let failure = self.failure.lock().unwrap_or_else(PoisonError::into_inner);
        failure
            .clone()
            .map_or(Ok(()), |it| Err(io::Error::other(it)))
    }

    async fn read_range(&self, path: &str, offset: u64, limit: u64) -> io::Result<Vec<u8>> {
        let config = &self.talosctl.config;
        if path.starts_with("/system/secrets/kubernetes/") && offset == 0 && !config.is_omni {
            return Ok(self.read_whole(path).await?.into_bytes());
        }
        let (_copy, path) = self.copied(path).await?;
        let (mut file, mut bytes) = (File::open(path)?, Vec::new());
        file.seek(SeekFrom::Start(offset))?;
        file.take(limit).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    async fn metadata(&self, path: &str) -> io::Result<Metadata> {
        let (_copy, path) = self.copied(path).await?;
        let stat = fs::metadata(path)?;
        let modified = jiff::Timestamp::try_from(stat.modified()?).unwrap_or_default();
        Ok(Metadata {
            size_bytes: stat.len(),
            mode: if stat.is_dir() { 0o040_700 } else { 0o100_600 },
            modified_seconds: modified.as_second(),
            modified_nanoseconds: 0,
            changed_seconds: modified.as_second(),
        })
    }

    async fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let (_copy, directory) = self.copied(directory).await?;
        let mut names = Vec::new();
        for entry in fs::read_dir(directory)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    async fn real_path(&self, path: &str) -> io::Result<String> {
        self.metadata(path).await.map(|_| path.to_owned())
    }

    fn link(&self) -> Link {
        Link::default()
    }
}

#[async_trait]
impl Machine for TalosNode {
    fn as_talos(&self) -> Option<&TalosNode> {
        Some(self)
    }

    async fn start_query(&self, _: Command, name: &str, line: String) -> io::Result<CommandOutput> {
        if [
            SaveSnapshot::NAME,
            RunTrial::NAME,
            FindUnwritable::NAME,
            Sweep::NAME,
        ]
        .contains(&name)
        {
            return Err(unsupported());
        }
        // The other side of a comparison was read first, so this side must be at least as recent.
        if name == ReadOverlap::NAME {
            self.copy.lock().await.take_if(|it| it.exact.is_none());
        }
        let (copy, name) = (self.copy().await?, name.to_owned());
        let answer = move || {
            let root = copy.root.path.to_string_lossy();
            let mut query: Value = serde_json::from_str(&line)?;
            for field in PATH_FIELDS.split(' ') {
                if let Some(value) = query.get_mut(field) {
                    move_below(&root, value);
                }
            }
            let mut output = Vec::new();
            etcd_inspector::answer(&name, &query.to_string(), &mut output)
                .map_err(|error| io::Error::other(error.to_string().replace(&*root, "")))?;
            let prefix = Value::from(&*root).to_string();
            let output = String::from_utf8_lossy(&output).replace(prefix.trim_matches('"'), "");
            Ok(CommandOutput {
                code: Some(0),
                stdout: output.into_bytes(),
                stderr: Vec::new(),
            })
        };
        tokio::task::spawn_blocking(answer).await?
    }

    async fn process_ids(&self, _: &[&str]) -> io::Result<Vec<u32>> {
        Err(unsupported())
    }

    async fn run(&self, _: &[&str]) -> io::Result<CommandOutput> {
        Err(unsupported())
    }

    async fn connect(&self, _: Socket<'_>) -> io::Result<Box<dyn etcd_api::Stream>> {
        Err(unsupported())
    }

    async fn run_helper(&self, _: &Command) -> io::Result<CommandOutput> {
        Err(unsupported())
    }

    async fn detach_helper(&self, _: &[&str]) -> io::Result<String> {
        Err(unsupported())
    }

    fn uncached(&self) -> &dyn Machine {
        self
    }
}

/// A path outside the data directory then names nothing, because the copy has only that directory.
fn move_below(root: &str, value: &mut Value) {
    match value {
        Value::String(path) => {
            *path = format!("{root}/{}", path.trim_start_matches('/').replace("..", "_"))
        }
        Value::Array(items) => items.iter_mut().for_each(|it| move_below(root, it)),
        Value::Object(fields) => fields.values_mut().for_each(|it| move_below(root, it)),
        _ => {}
    }
}
