// SPDX-License-Identifier: Apache-2.0

//! Combines a database with its log.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::database;
use super::database::Pages;
use super::facts::{Beginning, Condition, Facts};
use super::log::Log;
use super::records::Records;
use super::replay::Replay;
use crate::files::{find_files, snapshot_database_index, sorted_file_names};
use crate::meta_pages::looks_like_bbolt;
use crate::wal::list_segments;
use crate::{DbError, FileSource, Source as _};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Location {
    /// A snapshot, a database or a data directory, which must exist.
    Path(PathBuf),
    /// A member's files, any of which may be missing.
    Member { snap_dir: PathBuf, wal_dir: PathBuf },
    /// Files under any names, with the oldest segment first.
    Files {
        database: Option<PathBuf>,
        segments: Vec<PathBuf>,
    },
}

#[derive(Debug, Default)]
pub struct Contents {
    pub facts: Facts,
    pub(super) stored: Records,
    pub(super) log: Log,
    pub(super) replay: Replay,
    /// Whether the replay began at the database's last entry. Otherwise it covers the whole log.
    pub(super) is_continued: bool,
}

impl Contents {
    pub fn read(location: &Location) -> Result<Self, DbError> {
        let (database, segments) = location.files()?;
        let read_database =
            |pages| read_if_present(database.as_deref(), |path| database::read(path, pages));
        let (mut stored, mut facts) = read_database(Pages::Committed)?;

        let wal_dir = segments.first().and_then(|it| it.parent());
        let log = read_if_present(wal_dir, |_| Log::read(&segments, &mut facts))?;
        let is_named = matches!(location, Location::Files { .. });
        // The readers take a failed read for damage, but unlike damage it can hide data that a second try would find.
        if is_named && [facts.database, facts.log].contains(&Condition::Damaged) {
            for path in database.iter().chain(&segments) {
                read_if_present(Some(path), |path| {
                    io::copy(&mut std::fs::File::open(path)?, &mut io::sink())
                })?;
            }
        }

        let is_directory = !matches!(location, Location::Path(path) if !path.is_dir());
        facts.may_have_log_elsewhere =
            is_directory && matches!(location, Location::Path(_)) && facts.log == Condition::Absent;
        // Beside a log, such a file has taken the place of a database that was lost.
        if is_directory && facts.is_database_unused && facts.log == Condition::Absent {
            facts.database = Condition::Absent;
        }
        if is_directory
            && !is_named
            && let Some(snap_dir) = database.as_deref().and_then(Path::parent)
        {
            facts.has_received_database = sorted_file_names(snap_dir)?
                .iter()
                .any(|name| snapshot_database_index(name) > Some(facts.applied_index()));
        }
        let lacks_last_entries = facts.log == Condition::Absent
            || facts.is_database_ahead_of_log()
            || facts.has_unread_end && facts.last_index == facts.applied_index();
        if is_directory && lacks_last_entries && facts.database == Condition::Whole {
            let all;
            (stored, all) = read_database(Pages::All)?;
            (facts.revision, facts.stored_records) = (all.revision, all.stored_records);
        }

        facts.is_database_from_log = log.may_have_written(stored.all.iter(), &facts);
        let has_no_gap_after =
            |index| log.after(index).len() as u64 == facts.last_index.saturating_sub(index);
        let (applied, commit) = (
            facts.applied_index(),
            facts.commit_index.max(facts.applied_index()),
        );
        // An older copy of the database's own log adds nothing to it.
        let is_log_in_database = || {
            let last = log.puts.iter().max_by_key(|put| put.index);
            last.is_none_or(|put| {
                stored
                    .all
                    .iter()
                    .any(|record| record.content() == put.content)
            })
        };
        let is_continued = facts.database == Condition::Whole
            && (facts.is_database_from_log || is_log_in_database())
            && has_no_gap_after(applied);
        let has_whole_history = facts.beginning == Beginning::Empty && has_no_gap_after(0);
        facts.has_unrelated_log = facts.database == Condition::Whole
            && facts.log == Condition::Whole
            && (has_whole_history && !is_continued || facts.is_log_of_stranger());
        let replay = if is_continued {
            Replay::default().run(&stored, facts.revision, log.after(applied), commit)
        } else if has_whole_history || facts.log == Condition::Absent {
            Replay::default().run(&Records::default(), 1, &log.entries, commit)
        } else {
            Replay::guessing().run(&Records::default(), 1, &log.entries, commit)
        };
        let is_restricted = replay.is_restricted
            || !facts.identity.alarms.is_empty()
            || facts.identity.auth_is_enabled;
        facts
            .auth
            .take_if(|_| replay.has_auth_change && is_continued);
        facts.is_replay_exact = !replay.has_guessed
            && !replay.has_auth_change
            && (!is_restricted || replay.records.all.is_empty());
        Ok(Self {
            facts,
            stored,
            log,
            replay,
            is_continued,
        })
    }

    /// Stands for data of which only the revision is known.
    pub fn at_revision(revision: i64) -> Self {
        let facts = Facts {
            revision,
            compact_revision: revision,
            ..Facts::default()
        };
        Self {
            facts,
            ..Self::default()
        }
    }
}

impl Location {
    /// The database and the segments of the log.
    pub fn files(&self) -> Result<(Option<PathBuf>, Vec<PathBuf>), DbError> {
        Ok(match self {
            Self::Member { snap_dir, wal_dir } => {
                (Some(snap_dir.join("db")), segments_in(Some(wal_dir))?)
            }
            Self::Path(path) => locate(path)?,
            Self::Files { database, segments } => (database.clone(), segments.clone()),
        })
    }
}

fn segments_in(directory: Option<&Path>) -> Result<Vec<PathBuf>, DbError> {
    read_if_present(directory, |directory| {
        Ok(list_segments(directory)?
            .iter()
            .map(|it| directory.join(&it.name))
            .collect())
    })
}

fn locate(path: &Path) -> Result<(Option<PathBuf>, Vec<PathBuf>), DbError> {
    let files = find_files(path, None)?;
    let is_database =
        || FileSource::open(path).map(|file| !file.is_empty() && looks_like_bbolt(&file));
    if !path.is_dir()
        && (files.database.is_none() || !is_database().map_err(|error| DbError::io(path, error))?)
    {
        return Err(DbError::NotEtcd {
            path: path.to_owned(),
            why: "it is neither a snapshot nor a database".to_owned(),
        });
    }
    Ok((files.database, segments_in(files.wal_dir.as_deref())?))
}

pub(super) fn read_if_present<T: Default>(
    path: Option<&Path>,
    read: impl FnOnce(&Path) -> io::Result<T>,
) -> Result<T, DbError> {
    let Some(path) = path else {
        return Ok(T::default());
    };
    match read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        result => result.map_err(|error| DbError::io(path, error)),
    }
}
