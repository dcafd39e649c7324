// SPDX-License-Identifier: Apache-2.0
//! Writes the append-only journal and the other files of a run (one execution of an operation).

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use base::error::{Explain, Kind};
use cli::system::{Lock, create_private_dir, private_executable, private_file, sync_dir};
use jiff::Timestamp;
use serde::Serialize;

use super::event::{Entry, Event};
use super::location::{STATE_VARIABLE, directory_with};

pub const JOURNAL_FILE: &str = "journal.jsonl";
/// [`is_in_use`] holds a journal's lock for less than this time.
const IN_USE_CHECK_TIME: Duration = Duration::from_millis(100);

#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    #[error("there is no directory for the journal: neither XDG_STATE_HOME nor HOME is set")]
    NoHome,
    #[error("the journal \"{path}\" cannot be {what}")]
    Io {
        path: String,
        what: &'static str,
        #[source]
        source: io::Error,
    },
    #[error("another process is using the run in \"{path}\"")]
    Busy { path: String },
    #[error("\"{path}\" is damaged or was not written by this tool: {why}")]
    Content { path: String, why: String },
}

impl Explain for JournalError {
    fn kind(&self) -> Kind {
        match self {
            Self::NoHome => Kind::Usage,
            Self::Busy { .. } => Kind::Refused,
            Self::Io { .. } | Self::Content { .. } => Kind::Failed,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::NoHome => {
                Some("set XDG_STATE_HOME to a directory that only you can read".to_owned())
            }
            Self::Io { .. } => Some(format!(
                "nothing is changed without a journal: free some space, or set {STATE_VARIABLE} to another directory"
            )),
            _ => None,
        }
    }
}

pub(super) fn io_error(path: &Path, what: &'static str) -> impl Fn(io::Error) -> JournalError {
    move |source| JournalError::Io {
        path: path.display().to_string(),
        what,
        source,
    }
}

fn content_error(path: &Path) -> impl FnOnce(serde_json::Error) -> JournalError {
    move |error| JournalError::Content {
        path: path.display().to_string(),
        why: error.to_string(),
    }
}

/// The open journal of one run. No other process can open it at the same time.
#[derive(Debug)]
pub struct Journal {
    directory: PathBuf,
    file: File,
    _lock: Lock,
}

impl Journal {
    /// Opens and locks the journal. Creates the directory with mode 0700 if the run is new.
    pub fn open(runs_dir: &Path, run: &str) -> Result<Self, JournalError> {
        let runs_dir = &directory_with(runs_dir, run);
        let directory = runs_dir.join(run);
        create_private_dir(&directory).map_err(io_error(&directory, "written"))?;
        let path = directory.join(JOURNAL_FILE);
        let file = private_file()
            .append(true)
            .create(true)
            .read(true)
            .open(&path)
            .map_err(io_error(&path, "written"))?;
        let mut lock = Lock::try_acquire(&path, &file).map_err(io_error(&path, "written"))?;
        if lock.is_none() {
            // Another process may only be checking whether the journal is in use.
            thread::sleep(IN_USE_CHECK_TIME);
            lock = Lock::try_acquire(&path, &file).map_err(io_error(&path, "written"))?;
        }
        let Some(lock) = lock else {
            return Err(JournalError::Busy {
                path: directory.display().to_string(),
            });
        };
        let journal = Self {
            directory,
            file,
            _lock: lock,
        };
        // End a line that a killed process left incomplete, so that the next line can be parsed.
        let path = journal.directory.join(JOURNAL_FILE);
        let text = fs::read(&path).map_err(io_error(&path, "read"))?;
        if text.last().is_some_and(|byte| *byte != b'\n') {
            let mut file = &journal.file;
            file.write_all(b"\n").map_err(io_error(&path, "written"))?;
        }
        sync(&journal.directory)?;
        sync(runs_dir)?;
        Ok(journal)
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Appends one event and syncs it.
    pub fn write(&self, event: Event) -> Result<Entry, JournalError> {
        let entry = Entry {
            at: Timestamp::now(),
            event,
        };
        let path = self.directory.join(JOURNAL_FILE);
        let mut line = serde_json::to_vec(&entry).map_err(content_error(&path))?;
        line.push(b'\n');
        let mut file = &self.file;
        file.write_all(&line)
            .and_then(|()| file.sync_data())
            .map_err(io_error(&path, "written"))?;
        Ok(entry)
    }

    pub fn save_script(&self, name: &str, text: &str) -> Result<(), JournalError> {
        self.write_atomically(name, text.as_bytes(), private_executable())?;
        sync(&self.directory)
    }

    /// Renames those of the files that exist, so that others can be saved under their names.
    pub fn archive(&self, names: &[&str], stamp: &str) -> Result<(), JournalError> {
        for name in names {
            let path = self.directory.join(name);
            match fs::rename(&path, self.directory.join(format!("{name}.before-{stamp}"))) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(io_error(&path, "written")(error));
                }
                _ => {}
            }
        }
        sync(&self.directory)
    }

    /// Stores an operation's own record beside the journal, atomically and durably.
    pub fn save_json(&self, name: &str, record: &impl Serialize) -> Result<(), JournalError> {
        let json = serde_json::to_vec_pretty(record).map_err(content_error(Path::new(name)))?;
        self.write_atomically(name, &json, private_file())?;
        sync(&self.directory)
    }

    fn write_atomically(
        &self,
        name: &str,
        content: &[u8],
        mut open_options: OpenOptions,
    ) -> Result<(), JournalError> {
        let path = self.directory.join(name);
        let temporary = self.directory.join(format!(".{name}.new"));
        open_options.write(true).create(true).truncate(true);
        let written = open_options
            .open(&temporary)
            .and_then(|mut file| {
                file.write_all(content)?;
                file.sync_all()
            })
            .and_then(|()| fs::rename(&temporary, &path));
        written.map_err(io_error(&path, "written"))
    }
}

pub fn is_in_use(runs_dir: &Path, run: &str) -> Result<bool, JournalError> {
    let path = directory_with(runs_dir, run).join(run).join(JOURNAL_FILE);
    // NFS locks only what is open for writing (flock(2)).
    let lock = match File::options().read(true).append(true).open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => Err(error),
        Ok(file) => Lock::try_acquire(&path, &file),
    };
    Ok(lock.map_err(io_error(&path, "read"))?.is_none())
}

/// Reads what [`Journal::save_json`] has stored, if anything.
pub fn load_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<Option<T>, JournalError> {
    match read_json(path) {
        Err(JournalError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
            Ok(None)
        }
        other => other.map(Some),
    }
}

pub(super) fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T, JournalError> {
    let text = fs::read(path).map_err(io_error(path, "read"))?;
    serde_json::from_slice(&text).map_err(content_error(path))
}

fn sync(directory: &Path) -> Result<(), JournalError> {
    sync_dir(directory).map_err(io_error(directory, "written"))
}
