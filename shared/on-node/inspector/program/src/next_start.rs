// SPDX-License-Identifier: Apache-2.0

//! Answers the requests that tell whether a member would start again. The caller has taken away the network.

use std::fs::{self, DirBuilder};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, chown, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use rustix::fs::{Access, Gid, Uid};

use crate::{Account, Error, Query as _, Sweep, Trial, TrialEnd};

const TIME_LIMIT: Duration = Duration::from_secs(20);
/// This is also the name of the process, so that nothing mistakes it for the member.
const PREFIX: &str = "kubectl-etcd-trial";
/// `/var/tmp` comes first, because `/tmp` is often in memory.
const TEMPORARY_DIRECTORIES: [&str; 2] = ["/var/tmp", "/tmp"];
/// The directory may be on the member's disk, which a trial must not fill.
const SPARE_BYTES: u64 = 256_000_000;
const KEPT_LINES: usize = 30;

pub fn find_unwritable(
    user: Option<&Account>,
    directories: &[String],
) -> io::Result<Option<(String, String)>> {
    become_user(user)?;
    let found = directories
        .iter()
        .find_map(|it| first_unwritable(it.as_ref()));
    Ok(found.map(|(path, error)| (path.display().to_string(), error)))
}

pub fn run_trial(trial: &Trial) -> Result<TrialEnd, Error> {
    let directory = create_directory(trial)?;
    let sweeper = start_sweeper(&directory);
    // Only this thread loses its privileges, so the main thread can still delete the directory.
    let end = std::thread::scope(|scope| scope.spawn(|| run(trial, &directory)).join());
    fs::remove_dir_all(&directory)?;
    if let Ok(mut sweeper) = sweeper {
        let _ = sweeper.kill().and_then(|()| sweeper.wait());
    }
    Ok(end.map_err(|_| "the trial failed")??)
}

pub fn sweep(directory: &str) -> Result<(), Error> {
    if !directory.contains(PREFIX) {
        return Err("that is not the directory of a trial".into());
    }
    io::copy(&mut io::stdin(), &mut io::sink())?;
    // The program may still be creating files.
    std::thread::sleep(Duration::from_secs(1));
    Ok(fs::remove_dir_all(directory)?)
}

/// Starts a process that outlives this one if the user interrupts the check.
fn start_sweeper(directory: &Path) -> Result<Child, Error> {
    let mut command = Command::new("/proc/self/exe");
    command.arg(Sweep::NAME).process_group(0);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let request = serde_json::to_string(&Sweep {
        directory: directory.to_string_lossy().into_owned(),
    })?;
    if let Some(input) = &mut child.stdin {
        writeln!(input, "{request}")?;
    }
    Ok(child)
}

/// Changes the user of the calling thread, and of the processes that it starts.
fn become_user(account: Option<&Account>) -> io::Result<()> {
    if let Some(account) = account {
        rustix::thread::set_thread_groups(&Vec::from_iter(
            account.groups.iter().map(|id| Gid::from_raw(*id)),
        ))?;
        rustix::thread::set_thread_gid(Gid::from_raw(account.group))?;
        rustix::thread::set_thread_uid(Uid::from_raw(account.user))?;
    }
    Ok(())
}

/// Asks the kernel about a file, or a directory and the files in it that etcd writes. Nothing is opened.
fn first_unwritable(directory: &Path) -> Option<(PathBuf, String)> {
    let mode = match directory.is_file() {
        true => Access::WRITE_OK,
        false => Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK,
    };
    let mut paths = vec![(directory.to_owned(), mode)];
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if entry.file_name() == "db" || path.extension().is_some_and(|it| it == "wal") {
            paths.push((path, Access::READ_OK | Access::WRITE_OK));
        }
    }
    paths.into_iter().find_map(|(path, mode)| {
        let error = io::Error::from(rustix::fs::access(&path, mode).err()?);
        // The check of the files reports what is missing, and etcd purges old segments at any time.
        (error.kind() != io::ErrorKind::NotFound).then(|| (path, error.kind().to_string()))
    })
}

fn create_directory(trial: &Trial) -> Result<PathBuf, Error> {
    for parent in TEMPORARY_DIRECTORIES
        .into_iter()
        .chain(trial.spare_directory.as_deref())
    {
        // Delete the directories of trials whose inspector was killed.
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
            if entry
                .file_name()
                .to_string_lossy()
                .starts_with(&format!(".{PREFIX}-"))
                && age() > Some(10 * TIME_LIMIT)
            {
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        let free =
            rustix::fs::statvfs(parent).map_or(0, |it| it.f_bavail.saturating_mul(it.f_frsize));
        let nanoseconds = std::time::UNIX_EPOCH.elapsed()?.as_nanos();
        let directory = Path::new(parent).join(format!(".{PREFIX}-{nanoseconds}"));
        if (trial.bytes == 0 || free >= trial.bytes + SPARE_BYTES)
            && DirBuilder::new().mode(0o700).create(&directory).is_ok()
        {
            if let Some(account) = &trial.user {
                chown(&directory, Some(account.user), Some(account.group))?;
            }
            return Ok(directory);
        }
    }
    Err(format!(
        "no temporary directory is writable and has {} MB free",
        (trial.bytes + SPARE_BYTES) / 1_000_000
    )
    .into())
}

/// If the inspector is killed, the program's next line of output ends it.
fn run(trial: &Trial, directory: &Path) -> io::Result<TrialEnd> {
    become_user(trial.user.as_ref())?;
    if let Some((name, content)) = &trial.file {
        fs::write(directory.join(name), content)?;
    }
    symlink(&trial.program, directory.join(PREFIX))?;
    let (output, input) = io::pipe()?;
    let mut child = Command::new(directory.join(PREFIX))
        .arg0(PREFIX)
        .args(&trial.arguments)
        .env_clear()
        .envs(
            trial
                .environment
                .iter()
                .filter_map(|pair| pair.split_once('=')),
        )
        .current_dir(directory)
        .stdin(Stdio::null())
        .stdout(input.try_clone()?)
        .stderr(input)
        .spawn()?;
    let (sender, receiver) = mpsc::sync_channel(KEPT_LINES);
    std::thread::spawn(move || {
        let lines = BufReader::new(output).split(b'\n').map_while(Result::ok);
        lines
            .map(String::from_utf8_lossy_owned)
            .try_for_each(|line| sender.send(line))
    });
    let (deadline, mut lines) = (Instant::now() + TIME_LIMIT, Vec::new());
    let end = loop {
        match receiver.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(line) if trial.goals.iter().any(|goal| line.contains(goal)) => {
                break TrialEnd::Reached(line);
            }
            Ok(_) if Instant::now() > deadline => break TrialEnd::TimedOut,
            Ok(line) => {
                if lines.len() == 2 * KEPT_LINES {
                    lines.remove(KEPT_LINES);
                }
                lines.push(line);
            }
            Err(RecvTimeoutError::Disconnected) => break TrialEnd::Exited(lines),
            Err(RecvTimeoutError::Timeout) => break TrialEnd::TimedOut,
        }
    };
    child.kill()?;
    child.wait()?;
    Ok(end)
}
