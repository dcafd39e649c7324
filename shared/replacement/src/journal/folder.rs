// SPDX-License-Identifier: Apache-2.0

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use base::error::{Explain, Kind};
use cli::system::{Lock, make_private_folder, private_file, private_program, sync_folder};
use etcetera::BaseStrategy as _;
use jiff::Timestamp;

use super::event::{Entry, Event};
use node::MemberDefinition;
pub use node::{RESCUE_AFTER, RESCUE_BEFORE};

/// File name of the journal proper.
pub const JOURNAL: &str = "journal.jsonl";
/// File name of the saved definition.
pub(crate) const DEFINITION: &str = "definition.json";
/// Longer than a look at a journal's lock takes.
const LOOK: Duration = Duration::from_millis(100);

/// The journal could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// No home folder.
    #[error("there is no directory for the journal: neither XDG_STATE_HOME nor HOME is set")]
    NoHome,
    /// A file.
    #[error("the journal \"{path}\" cannot be {what}")]
    Io {
        /// Path.
        path: String,
        /// "written", "read".
        what: &'static str,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// Another process works on this run.
    #[error("another process is using the run in \"{path}\"")]
    Busy {
        /// Its folder.
        path: String,
    },
    /// A file's content.
    #[error("\"{path}\" is damaged or was not written by this tool: {why}")]
    Content {
        /// Path.
        path: String,
        /// Why.
        why: String,
    },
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
            Self::NoHome => Some("set XDG_STATE_HOME to a directory that only you can read".to_owned()),
            Self::Io { .. } => Some(
                "nothing is changed without a journal: free some space, or set XDG_STATE_HOME to another directory".to_owned(),
            ),
            _ => None,
        }
    }
}

fn io_error<'a>(path: &'a Path, what: &'static str) -> impl FnOnce(io::Error) -> JournalError + 'a {
    move |source| JournalError::Io {
        path: path.display().to_string(),
        what,
        source,
    }
}

/// `$XDG_STATE_HOME/kubectl-etcd/replace`.
///
/// # Errors
/// No home folder.
pub fn runs_folder() -> Result<PathBuf, JournalError> {
    let strategy = etcetera::choose_base_strategy().map_err(|_| JournalError::NoHome)?;
    let state = strategy.state_dir().unwrap_or_else(|| strategy.data_dir());
    Ok(state.join("kubectl-etcd").join("replace"))
}

/// One run's journal, open for appending; while it is open no other process can open it.
#[derive(Debug)]
pub struct Journal {
    folder: PathBuf,
    file: File,
    _lock: Lock,
}

impl Journal {
    /// Makes the folder of a new run (0700) or opens that of an old one.
    ///
    /// # Errors
    /// It cannot be written, or another process works on it.
    pub fn open(runs: &Path, run: &str) -> Result<Self, JournalError> {
        let folder = runs.join(run);
        make_private_folder(&folder).map_err(io_error(&folder, "written"))?;
        let path = folder.join(JOURNAL);
        let file = private_file()
            .append(true)
            .create(true)
            .read(true)
            .open(&path)
            .map_err(io_error(&path, "written"))?;
        let mut lock = Lock::take(&path, &file).map_err(io_error(&path, "written"))?;
        if lock.is_none() {
            // Another process may only have looked whether somebody is at work.
            thread::sleep(LOOK);
            lock = Lock::take(&path, &file).map_err(io_error(&path, "written"))?;
        }
        let Some(lock) = lock else {
            return Err(JournalError::Busy {
                path: folder.display().to_string(),
            });
        };
        let journal = Self {
            folder,
            file,
            _lock: lock,
        };
        journal.end_torn_line()?;
        sync(&journal.folder)?;
        sync(runs)?;
        Ok(journal)
    }

    /// Its folder.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Appends one event and makes it lasting.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn write(&self, event: Event) -> Result<(), JournalError> {
        let entry = Entry {
            at: Timestamp::now(),
            event,
        };
        let path = self.folder.join(JOURNAL);
        let mut line = serde_json::to_vec(&entry).map_err(|error| JournalError::Content {
            path: path.display().to_string(),
            why: error.to_string(),
        })?;
        line.push(b'\n');
        let mut file = &self.file;
        file.write_all(&line)
            .and_then(|()| file.sync_data())
            .map_err(io_error(&path, "written"))
    }

    /// Keeps the definition of the process and the two scripts beside the journal.
    ///
    /// # Errors
    /// They cannot be written.
    pub fn keep_definition(&self, saved: &MemberDefinition) -> Result<(), JournalError> {
        let json = serde_json::to_vec_pretty(saved).map_err(|error| JournalError::Content {
            path: DEFINITION.to_owned(),
            why: error.to_string(),
        })?;
        self.keep(DEFINITION, &json, private_file())?;
        self.keep(
            RESCUE_BEFORE,
            saved.rescue_before.as_bytes(),
            private_program(),
        )?;
        self.keep(
            RESCUE_AFTER,
            saved.rescue_after.as_bytes(),
            private_program(),
        )?;
        sync(&self.folder)
    }

    /// Keeps the definition of the member before under other names: another one takes its place.
    ///
    /// # Errors
    /// They cannot be renamed.
    pub(crate) fn keep_earlier_definition(&self, stamp: &str) -> Result<(), JournalError> {
        for name in [DEFINITION, RESCUE_BEFORE, RESCUE_AFTER] {
            let path = self.folder.join(name);
            match fs::rename(&path, self.folder.join(format!("{name}.before-{stamp}"))) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(io_error(&path, "written")(error));
                }
                _ => {}
            }
        }
        sync(&self.folder)
    }

    /// The definition that an earlier life of this run kept.
    ///
    /// # Errors
    /// It is there and cannot be read.
    pub fn kept_definition(&self) -> Result<Option<MemberDefinition>, JournalError> {
        definition_in(&self.folder)
    }

    /// Writes a private file beside the journal, atomically and durably.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn keep_file(&self, name: &str, content: &[u8]) -> Result<(), JournalError> {
        self.keep(name, content, private_file())?;
        sync(&self.folder)
    }

    fn keep(
        &self,
        name: &str,
        content: &[u8],
        mut private: OpenOptions,
    ) -> Result<(), JournalError> {
        let path = self.folder.join(name);
        let beside = self.folder.join(format!(".{name}.new"));
        let written = private
            .write(true)
            .create(true)
            .truncate(true)
            .open(&beside)
            .and_then(|mut file| {
                file.write_all(content)?;
                file.sync_all()
            })
            .and_then(|()| fs::rename(&beside, &path));
        written.map_err(io_error(&path, "written"))
    }

    /// A line that a kill cut off must not swallow the next one.
    fn end_torn_line(&self) -> Result<(), JournalError> {
        let path = self.folder.join(JOURNAL);
        let text = fs::read(&path).map_err(io_error(&path, "read"))?;
        if text.last().is_some_and(|byte| *byte != b'\n') {
            let mut file = &self.file;
            file.write_all(b"\n").map_err(io_error(&path, "written"))?;
        }
        Ok(())
    }
}

/// Whether a process works on a run right now.
///
/// # Errors
/// Its journal cannot be read.
pub fn is_at_work(runs: &Path, run: &str) -> Result<bool, JournalError> {
    let path = runs.join(run).join(JOURNAL);
    // NFS locks only what is open for writing (flock(2)).
    let lock = match File::options().read(true).append(true).open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => Err(error),
        Ok(file) => Lock::take(&path, &file),
    };
    Ok(lock.map_err(io_error(&path, "read"))?.is_none())
}

/// The definition that a run kept in its folder.
///
/// # Errors
/// It is there and cannot be read.
pub fn definition_in(folder: &Path) -> Result<Option<MemberDefinition>, JournalError> {
    let path = folder.join(DEFINITION);
    let text = match fs::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error(&path, "read")(error)),
    };
    serde_json::from_slice(&text)
        .map(Some)
        .map_err(|error| JournalError::Content {
            path: path.display().to_string(),
            why: error.to_string(),
        })
}

fn sync(folder: &Path) -> Result<(), JournalError> {
    sync_folder(folder).map_err(io_error(folder, "written"))
}
