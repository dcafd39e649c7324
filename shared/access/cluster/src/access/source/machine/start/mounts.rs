// SPDX-License-Identifier: Apache-2.0

//! Finds a file system that should hold a member's data, but that etcd does not use.

use std::path::Path;

use machine::Machine;
use model::{Break, Place, Setting, StartFault};

use super::evidence::{ScriptError, script_lines};

/// Prints `FILE:LINE:TEXT` for fstab and for the enabled mount units.
const CONFIGURED: &str = include_str!("mounts_configured.sh");

const ACTIVE: &str = "cut -d' ' -f2 /proc/self/mounts | grep -vE \
                      '^/(run|var/lib/kubelet)/.*[0-9a-f]{12}'";
/// A link into a missing file system has no target, so it is resolved without one.
pub(crate) const RESOLVE: &str = include_str!("mounts_resolve.sh");
/// For each etcd that has a database open in the directory `$1`, prints whether it is the one in `$2`.
const OPEN: &str = include_str!("mounts_open.sh");

/// `directories` are on the node, with the data directory first. `running_in` is a running etcd's name for that.
pub(crate) async fn examine(
    machine: &dyn Machine,
    directories: &[&str],
    running_in: Option<&str>,
) -> Result<Option<Break>, ScriptError> {
    let (configured, real) = tokio::join!(
        script_lines(machine, CONFIGURED, &[]),
        script_lines(machine, RESOLVE, directories)
    );
    let configured = Vec::from_iter(configured?.iter().filter_map(|line| mount_point(line)));
    if configured.is_empty() {
        return Ok(None);
    }
    let real = real?;
    let paths = Vec::from_iter(
        directories
            .iter()
            .copied()
            .chain(real.iter().map(String::as_str)),
    );
    let holds_data = |point: &str| {
        paths.iter().any(|path| {
            ["member/wal", "member/snap"]
                .iter()
                .any(|part| Path::new(path).join(part).starts_with(point))
        })
    };
    let open = async {
        match running_in.filter(|_| configured.iter().any(|(point, _)| holds_data(point))) {
            Some(own) => script_lines(machine, OPEN, &[&[own], directories].concat()).await,
            None => Ok(Vec::new()),
        }
    };
    let (active, open) = tokio::join!(script_lines(machine, ACTIVE, &[]), open);
    let active = active?;
    let is_active = |point: &str| {
        active
            .iter()
            .any(|path| Path::new(&unescape(path)) == Path::new(point))
    };
    for (point, place) in configured {
        // An active mount is not touched, because a network file system can hang.
        let real = if is_active(&point) {
            None
        } else {
            script_lines(machine, RESOLVE, &[&point]).await?.pop()
        };
        let real = real.as_deref().unwrap_or(&point);
        let found = match is_active(real) {
            _ if !holds_data(&point) && !holds_data(real) => continue,
            false => Break::new(
                StartFault::DataNotMounted,
                "/proc/self/mounts",
                format!("nothing is mounted at {point:?}"),
            ),
            true if open.clone()? == ["other"] => Break::new(
                StartFault::DataHidden,
                "node",
                format!("the database that etcd has open is not the one on {point:?}"),
            ),
            true => continue,
        };
        return Ok(Some(found.at(Setting::new(
            "the mount point",
            &point,
            Some(place),
        ))));
    }
    Ok(None)
}

/// Parses a line of [`CONFIGURED`]. The options are not kept, because they can hold a password.
pub(crate) fn mount_point(line: &str) -> Option<(String, Place)> {
    let [path, number, text] = Vec::from_iter(line.splitn(3, ':'))[..] else {
        return None;
    };
    let point = match text.strip_prefix("Where=") {
        Some(point) => point.trim().to_owned(),
        None => {
            let fields = Vec::from_iter(text.split_whitespace());
            let is_manual = fields.get(3).is_some_and(|options| {
                options.contains("noauto") && !options.contains("x-systemd")
            });
            if fields.first()?.starts_with('#') || is_manual {
                return None;
            }
            unescape(fields.get(1)?)
        }
    };
    let place = Place {
        path: path.to_owned(),
        line: number.parse().ok()?,
    };
    (point.starts_with('/') && point != "/").then_some((point, place))
}

pub(crate) fn unescape(field: &str) -> String {
    field.replace(r"\040", " ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_mounts_of_a_boot_count() {
        for (text, expected) in [
            ("nfs:/a\t/my\\040disk nfs nofail 0 0\r", Some("/my disk")),
            ("Where=/data", Some("/data")),
            (" #/dev/sdb /data ext4", None),
            ("/dev/sdb /data ext4 noauto", None),
            ("/dev/sda / ext4 defaults", None),
            ("/swap none swap sw", None),
        ] {
            let found = super::mount_point(&format!("/etc/fstab:3:{text}"));
            assert_eq!(found.map(|(point, _)| point).as_deref(), expected);
        }
    }
}
