// SPDX-License-Identifier: Apache-2.0

//! Checks etcd's files where they are, and prints the result as JSON. It writes no file.
//!
//! | Arguments | Output |
//! |---|---|
//! | `member SNAP_DIRECTORY WAL_DIRECTORY FILE…` | A `MemberSummary`, if every FILE can be read |
//! | `database FILE` | A `DatabaseSummary` |
//! | `log DIRECTORY` | The `WalHistory`, or `null` if the log has a fault |
//! | `probe` | `null`, which shows that the binary can run |
//!
//! The plugin that embeds this binary is its only caller, so the output has no stable format.

use std::error::Error;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use etcd_files::{CheckOptions, DatabaseSummary, MemberSummary, check_file, sound_history};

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
        ("log", [directory]) => print(&sound_history(directory)?),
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
