// SPDX-License-Identifier: Apache-2.0

//! Checks that a boot finds the devices that it needs, and mounts the data where it is now.

use std::path::Path;

use diagnosis::preflight::Part;
use machine::Machine;
use model::{Break, Place, Setting, StartFault};

use super::boot::{enablement, starts_at_boot};
use super::examination::Examination;
use super::fstab::{Entry, Source, find_source, read_fstab};
use super::transient::unstable_device;
use crate::access::source::machine::start::evidence::{ScriptError, script_lines};
use crate::access::source::machine::start::kernel::KernelLog;
use crate::access::source::machine::start::mounts::{RESOLVE, unescape};
use model::DataDirectories;

const ACTIVE: &str = "/proc/self/mounts";
/// The boot loader, the initial file system or a container manager mounts these.
const SYSTEM_MOUNTS: [&str; 3] = ["/", "/var", "/var/lib"];
/// Prints `FILE:LINE:TEXT` for every mount unit. One that was generated from fstab can outlast its line there.
const UNITS: &str = include_str!("disks_units.sh");
const IS_SAME_DIRECTORY: &str = include_str!("disks_is_same_directory.sh");

/// An entry of fstab, or a mount unit.
#[derive(Debug, PartialEq, Eq)]
struct Definition {
    source: String,
    point: String,
    place: Place,
    trigger: Trigger,
}

#[derive(Debug, PartialEq, Eq)]
enum Trigger {
    /// The boot stops without it.
    Required,
    Optional,
    /// It has `noauto`.
    Manual,
    /// The name of the mount unit, without its suffix.
    Unit(String),
}

#[derive(Debug, PartialEq, Eq)]
struct ActiveMount {
    device: String,
    point: String,
    kind: String,
}

impl Examination<'_> {
    /// `directories` are on the node.
    pub async fn check_mounts(&mut self, machine: &dyn Machine, directories: &DataDirectories) {
        if !self.includes_boot() {
            return;
        }
        if let Err(error) = self.check_disks(machine, directories).await {
            self.skip(Part::Boot, error.to_string());
        }
        self.check_selinux(machine).await;
        match KernelLog::read(machine, &directories.data).await {
            Ok(log) => self.report(log.failing_disk),
            Err(error) => self.skip(Part::Disk, error.to_string()),
        }
    }

    async fn check_disks(
        &mut self,
        machine: &dyn Machine,
        directories: &DataDirectories,
    ) -> Result<(), ScriptError> {
        let paths = [directories.snap(), directories.log().clone()];
        let paths = paths.each_ref().map(String::as_str);
        let (entries, units, real, active) = tokio::join!(
            read_fstab(machine),
            script_lines(machine, UNITS, &[]),
            script_lines(machine, RESOLVE, &paths),
            machine.read_text(ACTIVE)
        );
        let (entries, mut paths) = (entries?, real?);
        let active = active.map_err(|error| ScriptError::unreadable(ACTIVE, &error))?;
        let mut definitions = definitions(&entries, &units?);
        let points = Vec::from_iter(definitions.iter().map(|mount| mount.point.as_str()));
        let points = script_lines(machine, RESOLVE, &points).await?;
        for (definition, point) in definitions.iter_mut().zip(points) {
            definition.point = point;
        }
        for entry in entries.iter().filter(|entry| entry.is_automatic()) {
            self.report(unstable_device(entry, &paths));
        }

        // The source of a bind mount is appended, because it has to be mounted too.
        let mut position = 0;
        while let Some(path) = paths.get(position) {
            position += 1;
            let mounts = mounts_above(path, &active);
            self.report(
                mounts
                    .last()
                    .and_then(|mount| undefined_mount(mount, &definitions)),
            );
            for mount in mounts.iter().filter(|mount| mount.point != "/") {
                if let Some(source) = self.check_mount(machine, mount, &definitions).await? {
                    base::list::add_new(
                        &mut paths,
                        script_lines(machine, RESOLVE, &[source]).await?,
                    );
                }
            }
        }

        for entry in entries.iter().filter(|entry| entry.is_required()) {
            if find_source(machine, &entry.source).await? == Source::AbsentDevice {
                let message = format!(
                    "{:?} does not exist, so the boot would stop in emergency mode",
                    entry.source
                );
                let setting = Setting::new("the device", &entry.source, Some(entry.place.clone()));
                self.report([Break::new(StartFault::BootMount, "/etc/fstab", message)
                    .at(setting)
                    .indirectly()]);
            }
        }
        Ok(())
    }

    /// Checks that a boot repeats a mount that holds data. Returns its source if that is a path.
    async fn check_mount<'d>(
        &mut self,
        machine: &dyn Machine,
        mount: &ActiveMount,
        definitions: &'d [Definition],
    ) -> Result<Option<&'d str>, ScriptError> {
        let point = mount.point.as_str();
        let own = Vec::from_iter(
            definitions
                .iter()
                .filter(|definition| definition.point == point),
        );
        let mut applied = None;
        for definition in &own {
            if definition.applies_at_boot(machine).await? {
                applied = Some(*definition);
                break;
            }
        }
        let Some(definition) = applied else {
            if let Some(skipped) = own.first().filter(|_| !mount.needs_no_definition()) {
                let cause = match &skipped.trigger {
                    Trigger::Unit(name) => format!("nothing enables {name}.mount"),
                    _ => "its entry has noauto".to_owned(),
                };
                // A script may mount it.
                self.report([skipped
                    .fault(format!("a boot does not mount {point:?}, because {cause}"))
                    .indirectly()]);
            }
            return Ok(None);
        };

        let source = definition.source.as_str();
        let other = definition.fault(format!(
            "a boot mounts {source:?} at {point:?}, but something else is mounted there now"
        ));
        match find_source(machine, source).await? {
            // That is reported as a boot that stops.
            Source::AbsentDevice if definition.trigger == Trigger::Required => {}
            Source::AbsentDevice => self.report([definition.fault(format!(
                "{source:?} does not exist, so a boot would continue without {point:?}"
            ))]),
            // A btrfs file system can have several devices.
            Source::Device(device)
                if mount.kind != "btrfs" && mount.device.starts_with("/dev/") =>
            {
                let (next, now) =
                    tokio::join!(machine.real_path(&device), machine.real_path(&mount.device));
                if matches!((next, now), (Ok(next), Ok(now)) if next != now) {
                    self.report([other.indirectly()]);
                }
            }
            Source::Path => {
                if script_lines(machine, IS_SAME_DIRECTORY, &[source, point])
                    .await?
                    .is_empty()
                {
                    self.report([other.indirectly()]);
                }
                return Ok(Some(source));
            }
            Source::Device(_) | Source::Other => {}
        }
        Ok(None)
    }
}

impl Definition {
    async fn applies_at_boot(&self, machine: &dyn Machine) -> Result<bool, ScriptError> {
        let name = match &self.trigger {
            Trigger::Required | Trigger::Optional => return Ok(true),
            // A service can ask for it with RequiresMountsFor=. systemctl finds a mount unit by its path.
            Trigger::Manual => return Ok(starts_at_boot(machine, &self.point, "disabled").await),
            Trigger::Unit(name) => name,
        };
        let (mount, automount) = (format!("{name}.mount"), format!("{name}.automount"));
        let Some(state) = enablement(machine, &mount).await else {
            return Err(ScriptError::Failed(format!("systemctl is-enabled {mount}")));
        };
        if starts_at_boot(machine, &mount, &state).await {
            return Ok(true);
        }
        let state = enablement(machine, &automount).await.unwrap_or_default();
        Ok(starts_at_boot(machine, &automount, &state).await)
    }

    fn fault(&self, message: String) -> Break {
        let setting = Setting::new("the mount point", &self.point, Some(self.place.clone()));
        Break::new(StartFault::DataNotPersistent, &self.place.path, message).at(setting)
    }
}

impl ActiveMount {
    /// ZFS keeps its mount points in the pool.
    fn needs_no_definition(&self) -> bool {
        self.kind == "zfs" || SYSTEM_MOUNTS.contains(&self.point.as_str())
    }
}

/// `units` is the output of [`UNITS`]. The result is in systemd's order of precedence.
fn definitions(entries: &[Entry], units: &[String]) -> Vec<Definition> {
    let mut found = Vec::new();
    for entry in entries {
        let trigger = if entry.is_required() {
            Trigger::Required
        } else if entry.is_automatic() {
            Trigger::Optional
        } else {
            Trigger::Manual
        };
        found.push(Definition {
            source: entry.source.clone(),
            point: entry.point.clone(),
            place: entry.place.clone(),
            trigger,
        });
    }
    let settings = Vec::from_iter(units.iter().filter_map(|line| unit_setting(line)));
    for (place, _, source) in settings.iter().filter(|(_, key, _)| *key == "What") {
        let point = settings
            .iter()
            .rfind(|(other, key, _)| other.path == place.path && *key == "Where");
        let name = place
            .path
            .rsplit('/')
            .next()
            .and_then(|file| file.strip_suffix(".mount"));
        if let (Some((.., point)), Some(name)) = (point, name) {
            found.push(Definition {
                source: (*source).to_owned(),
                point: (*point).to_owned(),
                place: place.clone(),
                trigger: Trigger::Unit(name.to_owned()),
            });
        }
    }
    found.retain(|definition| definition.point.starts_with('/'));
    found.sort_by_key(|definition| !definition.place.path.starts_with("/etc/systemd/"));
    found
}

fn unit_setting(line: &str) -> Option<(Place, &str, &str)> {
    let (path, rest) = line.split_once(':')?;
    let (number, text) = rest.split_once(':')?;
    let (key, value) = text.split_once('=')?;
    let place = Place {
        path: path.to_owned(),
        line: number.parse().ok()?,
    };
    Some((place, key.trim(), value.trim()))
}

/// The visible mounts on the way to `path`, the innermost last.
fn mounts_above(path: &str, active: &str) -> Vec<ActiveMount> {
    let mut mounts: Vec<ActiveMount> = Vec::new();
    for line in active.lines() {
        let [device, point, kind, ..] = Vec::from_iter(line.split(' '))[..] else {
            continue;
        };
        let point = unescape(point);
        if Path::new(path).starts_with(&point) {
            mounts.retain(|hidden| hidden.point != point);
            mounts.push(ActiveMount {
                device: unescape(device),
                point,
                kind: kind.to_owned(),
            });
        }
    }
    mounts.sort_by_key(|mount| mount.point.len());
    mounts
}

/// Reports a file system that is in memory, or that nothing describes.
fn undefined_mount(mount: &ActiveMount, definitions: &[Definition]) -> Option<Break> {
    let point = &mount.point;
    let found = |message| Break::new(StartFault::DataNotPersistent, ACTIVE, message);
    if matches!(mount.kind.as_str(), "tmpfs" | "ramfs") {
        return Some(found(format!("{point:?} is a file system in memory")));
    }
    if mount.needs_no_definition()
        || definitions
            .iter()
            .any(|definition| definition.point == *point)
    {
        return None;
    }
    Some(
        found(format!(
            "{point:?} is mounted, but neither /etc/fstab nor a mount unit has it"
        ))
        .indirectly(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::next_start::fstab::fstab;

    #[test]
    fn only_a_mount_that_nothing_repeats_is_volatile() {
        let active = "/dev/a / ext4 rw\n/dev/b /my\\040disk xfs rw\nt /mem tmpfs rw\np/etcd /pool zfs rw\n/dev/c /data xfs rw\n";
        let defined = definitions(&fstab("/dev/c /data xfs\nt /mem tmpfs"), &[]);
        for (path, is_volatile) in [
            ("/var/lib/etcd", false),
            ("/my disk/etcd", true),
            ("/mem/etcd", true),
            ("/pool/etcd", false),
            ("/data/etcd", false),
            ("/memory", false),
        ] {
            let mount = mounts_above(path, active).pop().unwrap();
            assert_eq!(
                undefined_mount(&mount, &defined).is_some(),
                is_volatile,
                "{path}"
            );
        }
    }

    #[test]
    fn each_definition_says_what_makes_a_boot_apply_it() {
        let entries = fstab(
            "a /a xfs defaults\nb /b xfs nofail\nc /c xfs noauto\nd /d xfs noauto,x-systemd.automount\n\
             e /e xfs noauto,x-systemd.device-timeout=5\nf none swap sw",
        );
        let units = ["2:Where = /my-disk", "3:What=UUID=g"]
            .map(|line| format!(r"/etc/systemd/system/my\x2ddisk.mount:{line}"));
        let found = definitions(&entries, &units);
        assert_eq!(
            Vec::from_iter(
                found
                    .iter()
                    .map(|mount| (mount.source.as_str(), &mount.trigger))
            ),
            [
                ("UUID=g", &Trigger::Unit(r"my\x2ddisk".to_owned())),
                ("a", &Trigger::Required),
                ("b", &Trigger::Optional),
                ("c", &Trigger::Manual),
                ("d", &Trigger::Optional),
                ("e", &Trigger::Manual),
            ]
        );
    }
}
