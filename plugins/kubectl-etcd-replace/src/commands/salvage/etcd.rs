// SPDX-License-Identifier: Apache-2.0

//! Runs an etcd binary on this machine for `salvage`, to apply the write-ahead log to a rebuilt database.

use std::io;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use base::error::ShownError;
use model::Version;
use operations::recover::{etcd_download, parse_version_output};
use salvage::{MinorVersion, REPLAY_FLAGS, STAGED_DATABASE, Salvage, is_replay_finished};

const VERSION_TIMEOUT: Duration = Duration::from_secs(30);

/// Says where to get an etcd for a cluster of this version. etcd 3.5 also replays the logs of 3.4.
pub fn download_hint(cluster: Option<MinorVersion>) -> String {
    let version = match cluster.filter(|cluster| *cluster > MinorVersion(3, 5)) {
        None => Version::new(3, 5, 30),
        Some(MinorVersion(3, 6)) => Version::new(3, 6, 14),
        Some(MinorVersion(major, minor)) => Version::new(major, minor, 0),
    };
    if !cfg!(target_os = "linux") {
        return format!(
            "download etcd {version} from https://github.com/etcd-io/etcd/releases, and add `--etcd-binary FILE`"
        );
    }
    let architecture = if cfg!(target_arch = "aarch64") {
        "arm64"
    } else {
        "amd64"
    };
    let (command, directory) = etcd_download(version, architecture);
    format!("download etcd with `{command}`, and add `--etcd-binary {directory}/etcd`")
}

/// Refuses an etcd that is too old to read every entry of the log correctly.
pub async fn check_version(etcd: &Path, salvage: &Salvage) -> Result<(), ShownError> {
    let output =
        tokio::time::timeout(VERSION_TIMEOUT, command(etcd).arg("--version").output()).await;
    let version = output
        .map_err(io::Error::from)
        .flatten()
        .and_then(|output| {
            parse_version_output(&String::from_utf8_lossy(&output.stdout))
                .ok_or_else(|| io::Error::other("it does not report an etcd version"))
        });
    let (oldest, etcd) = (salvage.oldest_etcd(), etcd.display());
    let error = match version {
        Ok(version) if MinorVersion(version.major, version.minor) >= oldest => return Ok(()),
        Ok(version) => ShownError::refused(format!(
            "this log needs etcd {oldest} or later, and \"{etcd}\" is etcd {version}. An older etcd can misread passwords and permissions"
        )),
        Err(cause) => {
            ShownError::failed(format!("\"{etcd}\" cannot replay the log")).caused_by(cause)
        }
    };
    Err(error.with_hint(download_hint(salvage.cluster_version())))
}

fn command(etcd: &Path) -> tokio::process::Command {
    let mut command = tokio::process::Command::new(etcd);
    // Inherited `ETCD_*` variables could point etcd at the real data, or make it open a port.
    let names = std::env::vars_os().map(|(name, _)| name);
    let settings = names.filter(|name| name.as_encoded_bytes().starts_with(b"ETCD_"));
    for name in settings.filter(|name| name != "ETCD_UNSUPPORTED_ARCH") {
        command.env_remove(name);
    }
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Runs etcd in `directory`, which `Salvage::stage` has prepared, until it has committed the whole log.
pub async fn replay(etcd: &Path, directory: &Path) -> io::Result<()> {
    let log = directory.join("etcd.log");
    let mut child = command(etcd)
        .arg("--data-dir=.")
        .args(REPLAY_FLAGS)
        .current_dir(directory)
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(&log)?)
        .spawn()?;
    // Two checks in a row must succeed, because one can read a page of an uncommitted transaction.
    let mut was_replayed = false;
    while child.try_wait()?.is_none() {
        let is_replayed = is_replay_finished(&directory.join(STAGED_DATABASE));
        if was_replayed && is_replayed {
            return child.kill().await;
        }
        was_replayed = is_replayed;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    // etcd exited by itself, so the replay failed. Its output gives the reason.
    let output = String::from_utf8_lossy(&std::fs::read(log)?).into_owned();
    let reason = member_manager::fatal_line(output.lines());
    let reason = reason.or_else(|| output.lines().next().map(str::to_owned));
    Err(io::Error::other(reason.unwrap_or_else(|| {
        "it exited without a message".to_owned()
    })))
}
