// SPDX-License-Identifier: Apache-2.0

use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

use super::found::under;

/// Units that run etcd: Debian's and kubespray's, CoreOS', k3s' and RKE2's.
const UNITS: &[&str] = &["etcd", "etcd-member", "k3s", "rke2-server"];

/// How long the end of one unit's journal may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// The end of what journald holds of one unit.
#[derive(Clone, Debug, PartialEq)]
pub struct UnitJournal {
    /// The unit, without `.service`.
    pub unit: String,
    /// Its last lines with journald's time before them: etcd 3.4 leaves its own out when systemd
    /// starts it (coreos/pkg capnslog, journald_formatter.go).
    pub lines: Vec<String>,
}

/// The journal of `unit` where it is known, else of the first unit that runs etcd and has one;
/// nothing on a machine without systemd.
pub fn tail(root: &Path, unit: Option<&str>) -> Option<UnitJournal> {
    // sd_booted(3).
    if !under(root, "/run/systemd/system").exists() {
        return None;
    }
    match unit {
        Some(unit) => read(root, unit),
        None => UNITS.iter().find_map(|unit| read(root, unit)),
    }
}

fn read(root: &Path, unit: &str) -> Option<UnitJournal> {
    let mut command = Command::new("journalctl");
    command.args(["--no-pager", "--quiet", "--output=short-iso", "--lines=400"]);
    command.args(["--unit", unit]);
    if root != Path::new("/") {
        command.arg("--root").arg(root);
    }
    // From a disk that fails, journald's files may never be read to their end.
    let (tell, told) = mpsc::channel();
    std::thread::spawn(move || drop(tell.send(command.output())));
    let output = told.recv_timeout(PATIENCE).ok()?;
    let output = output.ok().filter(|o| o.status.success())?;
    let lines: Vec<String> = String::from_utf8_lossy(&output.stdout)
        .lines()
        .map(str::to_owned)
        .collect();
    (!lines.is_empty()).then(|| UnitJournal {
        unit: unit.to_owned(),
        lines,
    })
}
