// SPDX-License-Identifier: Apache-2.0

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};
use std::task::{Context, Poll, Waker};

use etcd_files::contents::{
    Contents, Depth, KeyGroups, KeyMeasure, Keys, Location, LogGap, Outline, Overlap,
};
use etcd_files::inventory::{Disk as _, Inventory, LocalDisk, Scope};
use etcd_files::{
    CheckOptions, DatabaseState, DatabaseSummary, EntryId, FileCheck, InspectOptions, Member,
    MemberSummary, StartCheck, WalHistory, WalTail,
};
use kube_objects::remains::{Remains, Search};
use kube_objects::{Extract, Profile, Selection};
use serde::{Deserialize, Serialize};

use crate::{Account, Error, Query, Trial, TrialEnd, transfer};

/// Declares each query with its fields, the type of its answer and the code that finds the answer.
macro_rules! queries {
    ($($(#[$doc:meta])* $name:ident { $($field:ident: $type:ty),* } -> $answer:ty $body:block)*) => {
        $(
            $(#[$doc])*
            #[derive(Serialize, Deserialize)]
            pub struct $name { $(pub $field: $type),* }

            impl Query for $name {
                type Answer = $answer;
                const NAME: &'static str = stringify!($name);

                fn answer(self) -> Result<$answer, Error> {
                    let Self { $($field),* } = self;
                    Ok($body)
                }
            }
        )*

        /// Writes the answer to the query called `name`. Both are JSON.
        pub fn answer(name: &str, query: &str, output: impl Write) -> Result<(), Error> {
            match name {
                $($name::NAME => Ok(serde_json::to_writer(output, &serde_json::from_str::<$name>(query)?.answer()?)?),)*
                _ => Err(format!("unknown query {name:?}").into()),
            }
        }
    };
}

/// Only a node runs these, but every workstation must be able to ask.
macro_rules! on_linux {
    ($function:ident($($argument:expr),*)) => {
        cfg_select! {
            target_os = "linux" => { crate::next_start::$function($($argument),*)? }
            _ => {{
                let _ = ($($argument),*);
                None.ok_or("this needs Linux")?
            }}
        }
    };
}

queries! {
    /// Shows that the binary can run.
    Probe {} -> () {}

    /// Fails unless every one of `files` can be read.
    SummariseMember { snap_dir: PathBuf, wal_dir: PathBuf, files: Vec<PathBuf> } -> MemberSummary {
        check_readable(&files)?;
        MemberSummary::read(&snap_dir, &wal_dir)?
    }

    CheckDatabase { path: PathBuf } -> DatabaseSummary {
        DatabaseSummary::from(&etcd_files::check_file(&path, CheckOptions::default(), &|_| {})?)
    }

    CheckFiles { data_dir: PathBuf, wal_dir: Option<PathBuf> } -> FileCheck {
        FileCheck::read(&data_dir, &InspectOptions { check: CheckOptions::default(), wal_dir })
    }

    /// `None` if the log has a fault.
    ReadHistory { wal_dir: PathBuf } -> Option<WalHistory> { etcd_files::sound_history(&wal_dir)? }

    /// Reads the member list without the database.
    ReadLoggedMembers { snap_dir: PathBuf, wal_dir: PathBuf } -> Option<Vec<Member>> {
        etcd_files::logged_members(&snap_dir, &wal_dir)
    }

    ReadRaftState { segment: PathBuf, database: PathBuf } -> (Option<WalTail>, Option<DatabaseState>) {
        let state = finish(etcd_files::read_database_state(|at, bytes| read_range(&database, at, bytes)));
        let tail = finish(WalTail::read(segment.metadata()?.len(), |at, bytes| read_range(&segment, at, bytes)));
        (tail.map(|tail| tail.settled(state.as_ref())), state)
    }

    FindEntry { segment: PathBuf, entry: EntryId } -> Option<bool> {
        finish(entry.is_in_segment(segment.metadata()?.len(), |at, bytes| read_range(&segment, at, bytes)))
    }

    TakeInventory { scope: Scope } -> Option<Inventory> {
        finish(async { Some(Inventory::take(&LocalDisk, &scope).await) })
    }

    ReadOutline { location: Location, depth: Depth } -> Outline { Contents::read(&location)?.outline(depth) }

    ReadOverlap { location: Location, with: Outline } -> Overlap { Contents::read(&location)?.overlap(&with) }

    FindLogGap { location: Location } -> Option<LogGap> { Contents::read(&location)?.log_gap() }

    ReadKeyGroups { location: Location } -> KeyGroups { Contents::read(&location)?.key_groups() }

    ReadKeys { location: Location, groups: Option<Vec<u16>>, measure: KeyMeasure } -> Keys {
        Contents::read(&location)?.keys(groups.as_deref(), measure)
    }

    /// `None` for a backup without Kubernetes objects.
    ReadProfile { path: PathBuf } -> Option<Profile> { Profile::read(&path, &|_, _, _| None)? }

    ReadObjects { location: Location, selection: Selection } -> Extract { Extract::read(&location, &selection)? }

    FindRemains { location: Location, search: Search } -> Remains { Remains::read(&location, &search)? }

    /// Answered with the size and the checksum of the new, verified file.
    SaveSnapshot { etcdctl: transfer::Etcdctl, path: PathBuf } -> (u64, String) {
        transfer::save(etcdctl.snapshot()?, &path)?
    }

    /// `pinned` is the meta page of a transaction that the member keeps open.
    CheckStart { data_dir: PathBuf, wal_dir: PathBuf, pinned: Option<Vec<u8>>, reads_v2: bool } -> StartCheck {
        // The member's own work comes first.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::nice(10);
        StartCheck::read(&data_dir, &wal_dir, pinned.as_deref(), reads_v2)?
    }

    /// Answered with the first path below these directories that `user` cannot write, and the error.
    FindUnwritable { user: Option<Account>, directories: Vec<String> } -> Option<(String, String)> {
        on_linux!(find_unwritable(user.as_ref(), &directories))
    }

    RunTrial { trial: Trial } -> TrialEnd { on_linux!(run_trial(&trial)) }

    /// Deletes the directory of a trial once the input ends. The inspector asks a copy of itself.
    Sweep { directory: String } -> () { on_linux!(sweep(&directory)) }
}

/// Reads every byte of the files. The database check skips free pages, but a bad sector in one of them would
/// make a later copy fail.
fn check_readable(files: &[PathBuf]) -> Result<(), String> {
    for path in files {
        let read = || {
            let mut file = BufReader::with_capacity(1 << 18, File::open(path)?);
            io::copy(&mut file, &mut io::sink())
        };
        read().map_err(|error| format!("cannot read \"{}\": {error}", path.display()))?;
    }
    Ok(())
}

async fn read_range(path: &Path, offset: u64, limit: u64) -> Option<Vec<u8>> {
    LocalDisk.read(path.to_str()?, offset, limit).await.ok()
}

/// Runs a future whose reads block instead of yielding.
fn finish<T>(future: impl Future<Output = Option<T>>) -> Option<T> {
    match std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => None,
    }
}
