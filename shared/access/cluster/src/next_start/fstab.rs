// SPDX-License-Identifier: Apache-2.0

//! Reads the tables of file systems: those that a boot mounts, and those that are mounted.

use std::io::ErrorKind;
use std::path::Path;

use machine::Machine;
use model::Place;

use crate::access::source::machine::start::evidence::{ScriptError, script_lines};
use crate::access::source::machine::start::mounts::unescape;

/// A line of /etc/fstab.
pub(super) struct Entry {
    pub source: String,
    pub point: String,
    pub kind: String,
    options: String,
    pub place: Place,
}

/// The mount point and the type of the file system that holds `path`.
pub(super) fn active_mount<'a>(path: &str, active: &'a str) -> Option<(String, &'a str)> {
    let mounts = active.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1);
        Some((unescape(fields.next()?), fields.next()?))
    });
    mounts
        .filter(|(point, _)| Path::new(path).starts_with(point))
        .max_by_key(|(point, _)| point.len())
}

pub(super) async fn read_fstab(machine: &dyn Machine) -> Result<Vec<Entry>, ScriptError> {
    match machine.read_text("/etc/fstab").await {
        Ok(text) => Ok(fstab(&text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(ScriptError::unreadable("/etc/fstab", &error)),
    }
}

pub(super) fn fstab(text: &str) -> Vec<Entry> {
    let entry = |(line, text): (usize, &str)| {
        let mut fields = text.split_whitespace();
        let source = unescape(fields.next().filter(|it| !it.starts_with('#'))?).replace('"', "");
        let point = unescape(fields.next()?);
        let kind = fields.next()?.to_owned();
        let options = fields.next().unwrap_or_default().to_owned();
        let place = Place {
            path: "/etc/fstab".to_owned(),
            line,
        };
        Some(Entry {
            source,
            point,
            kind,
            options,
            place,
        })
    };
    (1..).zip(text.lines()).filter_map(entry).collect()
}

impl Entry {
    fn has_option(&self, name: &str) -> bool {
        self.options.split(',').any(|it| it == name)
    }

    /// Whether a boot applies it, even if no other unit asks for it (systemd.mount(5)).
    pub fn is_automatic(&self) -> bool {
        let triggers = [
            "x-systemd.automount",
            "x-systemd.wanted-by=",
            "x-systemd.required-by=",
        ];
        !self.has_option("noauto") || triggers.iter().any(|name| self.options.contains(name))
    }

    /// Whether the boot fails without it (systemd.mount(5)).
    pub fn is_required(&self) -> bool {
        self.kind != "swap"
            && !["nofail", "noauto", "_netdev", "x-systemd.automount"]
                .iter()
                .any(|it| self.has_option(it))
    }
}

/// What the source of a mount or of swap names.
#[derive(PartialEq, Eq)]
pub(super) enum Source {
    Device(String),
    AbsentDevice,
    /// A file, or the directory of a bind mount.
    Path,
    /// A server, or a file system without a device.
    Other,
}

pub(super) async fn find_source(
    machine: &dyn Machine,
    source: &str,
) -> Result<Source, ScriptError> {
    let tags = ["UUID=", "LABEL=", "PARTUUID=", "PARTLABEL="];
    if tags.iter().any(|tag| source.starts_with(tag)) {
        let mut devices = script_lines(machine, r#"findfs "$1" || [ $? = 1 ]"#, &[source]).await?;
        return Ok(devices.pop().map_or(Source::AbsentDevice, Source::Device));
    }
    // The kernel's name for the root device has no file.
    if !source.starts_with('/') || source.starts_with("//") || source == "/dev/root" {
        return Ok(Source::Other);
    }
    if !source.starts_with("/dev/") {
        return Ok(Source::Path);
    }
    match machine.metadata(source).await {
        Ok(_) => Ok(Source::Device(source.to_owned())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Source::AbsentDevice),
        Err(error) => Err(ScriptError::unreadable(source, &error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_boot_needs_only_the_entries_that_are_not_optional() {
        let text = "# /dev/a /a ext4\r\nUUID=\"b\" /b ext4 defaults\r\n/dev/c /c ext4 nofail\n/dev/d /d ext4 ro,noauto\n/dev/e none swap sw\n\n/dev/f /f xfs";
        let required = fstab(text).into_iter().filter(Entry::is_required);
        assert_eq!(
            Vec::from_iter(required.map(|it| (it.source, it.place.line))),
            [("UUID=b".to_owned(), 2), ("/dev/f".to_owned(), 7)]
        );
    }
}
