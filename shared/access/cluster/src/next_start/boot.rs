// SPDX-License-Identifier: Apache-2.0

//! Checks what only a boot decides: which services start, and which file systems are mounted.

use std::path::Path;

use diagnosis::preflight::Part;
use machine::Machine;
use machine::systemd::Unit;
use model::{Break, Setting, StartFault};

use super::examination::Examination;
use super::files::Directories;
use super::fstab::{active_mount, fstab, is_absent};
use super::transient::unstable_device;
use crate::access::source::machine::start::evidence::script_lines;
use crate::access::source::machine::start::kernel::KernelLog;
use crate::access::source::machine::start::mounts::{RESOLVE, mount_point};
use crate::access::source::machine::start::not_enabled;

/// The boot loader, the initial file system or a container manager mounts these.
const SYSTEM_MOUNTS: [&str; 3] = ["/", "/var", "/var/lib"];
/// Prints `FILE:LINE:TEXT` for fstab and for every mount unit.
const CONFIGURED: &str = r#"search() { [ ! -e "$2" ] || grep -Hn "$@" || [ $? = 1 ] || exit; }
search . /etc/fstab
for unit in /etc/systemd/system/*.mount /usr/lib/systemd/system/*.mount /run/systemd/generator*/*.mount; do search ^Where= "$unit"; done"#;
/// How many services may lie between an enabled one and the one that it starts.
const MAX_DEPTH: usize = 3;

impl Examination<'_> {
    pub async fn check_enabled(&mut self, machine: &dyn Machine, unit: &str) {
        if !self.includes_boot() {
            return;
        }
        let Some(state) = enablement(machine, unit).await else {
            return self.skip(
                Part::Boot,
                format!("`systemctl is-enabled {unit}` does not work on its node"),
            );
        };
        if !starts_at_boot(machine, unit, &state, MAX_DEPTH).await {
            self.report([not_enabled(unit, &state)]);
        }
    }

    /// `directories` are on the node.
    pub async fn check_mounts(&mut self, machine: &dyn Machine, directories: &Directories) {
        if !self.includes_boot() {
            return;
        }
        let paths = [directories.snap(), directories.log.clone()];
        let paths = paths.each_ref().map(String::as_str);
        let (configured, real, active) = tokio::join!(
            script_lines(machine, CONFIGURED, &[]),
            script_lines(machine, RESOLVE, &paths),
            machine.read_text("/proc/self/mounts")
        );
        let (Ok(configured), Ok(real), Ok(active)) = (configured, real, active) else {
            return self.skip(Part::Boot, "the mounts of its node cannot be read");
        };
        let points = Vec::from_iter(
            configured
                .iter()
                .filter_map(|line| Some(mount_point(line)?.0)),
        );
        let mut points = Vec::from_iter(points.iter().map(String::as_str));
        let resolved = match script_lines(machine, RESOLVE, &points).await {
            Ok(resolved) => resolved,
            Err(error) => return self.skip(Part::Boot, error.to_string()),
        };
        points.extend(resolved.iter().map(String::as_str));
        for path in &real {
            self.report(volatile_mount(path, &active, &points));
        }
        self.check_selinux(machine).await;
        match KernelLog::read(machine, &directories.data).await {
            Ok(log) => self.report(log.failing_disk),
            Err(error) => self.skip(Part::Disk, error.to_string()),
        }
        for entry in fstab(&machine.read_text("/etc/fstab").await.unwrap_or_default()) {
            self.report(unstable_device(&entry, &real));
            if entry.is_required() && is_absent(machine, &entry).await {
                let message = format!(
                    "{:?} does not exist, so the boot would stop in emergency mode",
                    entry.source
                );
                let setting = Setting::new("the device", &entry.source, Some(entry.place));
                self.report([Break::new(StartFault::BootMount, "/etc/fstab", message)
                    .at(setting)
                    .indirectly()]);
            }
        }
    }
}

/// Reads the links on the disk, which systemd may not have loaded.
pub(super) async fn enablement(machine: &dyn Machine, unit: &str) -> Option<String> {
    let output = machine
        .run(&["systemctl", "is-enabled", "--", unit])
        .await
        .ok()?;
    let is_missing = String::from_utf8_lossy(&output.stderr).contains("No such file");
    match String::from_utf8_lossy(&output.stdout).trim() {
        "" if is_missing && output.code != Some(127) => Some("not-found".to_owned()),
        "" => None,
        state => Some(state.to_owned()),
    }
}

async fn starts_at_boot(machine: &dyn Machine, name: &str, state: &str, depth: usize) -> bool {
    match state {
        "enabled" | "alias" | "generated" => return true,
        "masked" | "not-found" | "transient" => return false,
        _ => {}
    }
    let Some(unit) = Unit::show(machine, name).await.filter(|_| depth > 0) else {
        return false;
    };
    for parent in unit.wanted_by() {
        let starts = match parent.ends_with(".target") {
            // systemd still shows a link in /etc that was deleted by hand.
            true => {
                state == "static"
                    || machine
                        .exists(&format!("/usr/lib/systemd/system/{parent}.wants/{name}"))
                        .await
            }
            false => {
                let state = enablement(machine, parent).await.unwrap_or_default();
                Box::pin(starts_at_boot(machine, parent, &state, depth - 1)).await
            }
        };
        if starts {
            return true;
        }
    }
    false
}

/// Reports the file system of `path` if a boot would not bring it back.
fn volatile_mount(path: &str, active: &str, configured: &[&str]) -> Option<Break> {
    let (point, kind) = active_mount(path, active)?;
    let found = |message| Break::new(StartFault::DataNotPersistent, "/proc/self/mounts", message);
    if matches!(kind, "tmpfs" | "ramfs") {
        return Some(found(format!("{point:?} is a file system in memory")));
    }
    // ZFS keeps its mount points in the pool.
    let returns = kind == "zfs"
        || SYSTEM_MOUNTS
            .iter()
            .chain(configured)
            .any(|it| Path::new(it) == Path::new(&point));
    (!returns).then(|| {
        found(format!(
            "{point:?} is mounted, but neither /etc/fstab nor a mount unit has it"
        ))
        .indirectly()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_mount_that_nothing_repeats_is_volatile() {
        let active = "/dev/a / ext4 rw\n/dev/b /my\\040disk xfs rw\nt /mem tmpfs rw\np/etcd /pool zfs rw\n/dev/c /data xfs rw\n";
        for (path, is_volatile) in [
            ("/var/lib/etcd", false),
            ("/my disk/etcd", true),
            ("/mem/etcd", true),
            ("/pool/etcd", false),
            ("/data/etcd", false),
            ("/memory", false),
        ] {
            assert_eq!(
                volatile_mount(path, active, &["/data/", "/mem"]).is_some(),
                is_volatile,
                "{path}"
            );
        }
    }
}
