// SPDX-License-Identifier: Apache-2.0

//! Checks etcd's files where they are, and prints the result as JSON. It changes none of them.
//!
//! | Arguments | Output |
//! |---|---|
//! | `member SNAP_DIRECTORY WAL_DIRECTORY FILE…` | A `MemberSummary`, if every FILE can be read |
//! | `database FILE` | A `DatabaseSummary` |
//! | `inventory SCOPE` | The `Inventory` of a `Scope`, which is given as JSON |
//! | `profile FILE` | The `Profile` of a backup, or `null` without Kubernetes objects |
//! | `objects REQUEST` | The `Extract` for a `Location` and a `Selection`, which are given as JSON |
//! | `remains` | The `Remains` for a `Location` and a `Search`, which are one line of JSON on standard input |
//! | `log DIRECTORY` | The `WalHistory`, or `null` if the log has a fault |
//! | `contents` | The answer to a `Location` and a `Query`, which are one line of JSON on standard input |
//! | `check DATA_DIRECTORY [WAL_DIRECTORY]` | A `FileCheck` |
//! | `raft SEGMENT DATABASE` | The `WalTail` and the `DatabaseState` |
//! | `members SNAP_DIRECTORY WAL_DIRECTORY` | The member list, read without the database |
//! | `find SEGMENT ENTRY` | Whether the segment has an `EntryId`, which is given as JSON |
//! | `send FILE`, `send-snapshot ETCDCTL FLAG…` | Compressed bytes. See [`transfer`]. |
//! | `save-snapshot FILE ETCDCTL FLAG…` | The size and checksum of the new, verified file |
//! | `next-start [FILE]` | The answer to a `Request`, which is one line of JSON in FILE or on standard input |
//! | `stay` | Its process id. It then waits, so that `/proc/PID/exe` needs no second upload. |
//! | `probe` | `null`, which shows that the binary can run |
//!
//! The plugin that embeds this binary is its only caller, so the output has no stable format.

#[cfg(target_os = "linux")]
mod next_start;
#[cfg(target_os = "linux")]
mod requests;
mod transfer;

use std::error::Error;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::task::{Context, Poll, Waker};

use etcd_files::contents::{Contents, Query};
use etcd_files::inventory::{Disk as _, Inventory, LocalDisk};
use etcd_files::{
    CheckOptions, DatabaseSummary, EntryId, MemberSummary, WalTail, check_file,
    read_database_state, sound_history,
};

fn main() -> ExitCode {
    let mut arguments = std::env::args_os().skip(1);
    let command = arguments.next().unwrap_or_default();
    let paths: Vec<_> = arguments.map(PathBuf::from).collect();
    match run(command.to_str().unwrap_or_default(), &paths) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let cause = error.source().map(|cause| format!(": {cause}"));
            let _ = writeln!(io::stderr(), "{error}{}", cause.unwrap_or_default());
            ExitCode::FAILURE
        }
    }
}

fn run(command: &str, paths: &[PathBuf]) -> Result<(), Box<dyn Error>> {
    match (command, paths) {
        ("member", [snap_dir, wal_dir, files @ ..]) => {
            check_readable(files)?;
            print(&MemberSummary::read(snap_dir, wal_dir)?)
        }
        ("database", [path]) => {
            let report = check_file(path, CheckOptions::default(), &|_| {})?;
            print(&DatabaseSummary::from(&report))
        }
        ("contents", []) => {
            let mut line = String::new();
            io::stdin().read_line(&mut line)?;
            let (location, query) = serde_json::from_str(&line)?;
            let contents = Contents::read(&location)?;
            match query {
                Query::Outline(depth) => print(&contents.outline(depth)),
                Query::Overlap(member) => print(&contents.overlap(&member)),
                Query::LogGap => print(&contents.log_gap()),
                Query::KeyGroups => print(&contents.key_groups()),
                Query::Keys(groups, measure) => print(&contents.keys(groups.as_deref(), measure)),
            }
        }
        ("inventory", [scope]) => {
            let scope = serde_json::from_str(&scope.to_string_lossy())?;
            print(&finish(async {
                Some(Inventory::take(&LocalDisk, &scope).await)
            }))
        }
        ("profile", [path]) => print(&kube_objects::Profile::read(path, &|_, _, _| None)?),
        ("objects", [request]) => {
            let (location, selection) = serde_json::from_str(&request.to_string_lossy())?;
            print(
                &kube_objects::Extract::read(&location, &selection)
                    .map_err(|it| it as Box<dyn Error>)?,
            )
        }
        ("remains", []) => {
            let mut line = String::new();
            io::stdin().read_line(&mut line)?;
            let (location, search) = serde_json::from_str(&line)?;
            let remains = kube_objects::remains::Remains::read(&location, &search);
            print(&remains.map_err(|it| it as Box<dyn Error>)?)
        }
        ("log", [directory]) => print(&sound_history(directory)?),
        ("check", [data_dir, wal_dir @ ..]) => {
            let options = etcd_files::InspectOptions {
                check: CheckOptions::default(),
                wal_dir: wal_dir.first().cloned(),
            };
            print(&etcd_files::FileCheck::read(data_dir, &options))
        }
        ("raft", [segment, database]) => {
            let database = finish(read_database_state(|offset, bytes| {
                read_range(database, offset, bytes)
            }));
            let tail = finish(WalTail::read(segment.metadata()?.len(), |offset, bytes| {
                read_range(segment, offset, bytes)
            }));
            print(&(tail.map(|tail| tail.settled(database.as_ref())), database))
        }
        ("members", [snap_dir, wal_dir]) => print(&etcd_files::logged_members(snap_dir, wal_dir)),
        ("find", [segment, entry]) => {
            let entry: EntryId = serde_json::from_str(&entry.to_string_lossy())?;
            print(&finish(
                entry.is_in_segment(segment.metadata()?.len(), |offset, bytes| {
                    read_range(segment, offset, bytes)
                }),
            ))
        }
        ("send", [path]) => Ok(transfer::send(File::open(path)?)?),
        ("send-snapshot", [etcdctl, flags @ ..]) => {
            Ok(transfer::send(transfer::snapshot(etcdctl, flags)?)?)
        }
        ("save-snapshot", [path, etcdctl, flags @ ..]) => {
            print(&transfer::save(transfer::snapshot(etcdctl, flags)?, path)?)
        }
        #[cfg(target_os = "linux")]
        ("next-start", file) => {
            let mut line = String::new();
            match file {
                [path] => line = std::fs::read_to_string(path)?,
                _ => drop(io::stdin().read_line(&mut line)?),
            }
            next_start::answer(serde_json::from_str(&line)?)
        }
        ("stay", []) => {
            writeln!(io::stdout(), "{}", std::process::id())?;
            loop {
                std::thread::park();
            }
        }
        ("probe", []) => print(&()),
        _ => Err(format!("unknown command \"{command}\"").into()),
    }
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

fn print(value: &impl serde::Serialize) -> Result<(), Box<dyn Error>> {
    let mut stdout = BufWriter::with_capacity(1 << 16, io::stdout().lock());
    serde_json::to_writer(&mut stdout, value)?;
    Ok(stdout.flush()?)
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
