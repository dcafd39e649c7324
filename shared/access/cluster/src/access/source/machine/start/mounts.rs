// SPDX-License-Identifier: Apache-2.0

//! Finds a file system that should hold a member's data, but is not mounted.

use std::path::Path;

use machine::Machine;
use model::{Break, Place, Setting, StartFault};

use super::evidence::script_lines;

/// Prints `FILE:LINE:TEXT` for fstab and for the enabled mount units.
const CONFIGURED: &str = "grep -Hn . /etc/fstab; grep -Hn ^Where= /etc/systemd/system/*.wants/*.mount \
                          /etc/systemd/system/*.requires/*.mount";

pub(super) async fn inactive(machine: &dyn Machine, directories: &[&str]) -> Option<Break> {
    // A link into the missing file system has no target, so it is resolved without one.
    let (configured, real) = tokio::join!(
        script_lines(machine, CONFIGURED, &[]),
        script_lines(machine, r#"realpath -m -- "$@""#, directories)
    );
    let paths = Vec::from_iter(
        directories
            .iter()
            .copied()
            .chain(real.iter().map(String::as_str)),
    );
    for (point, place) in Vec::from_iter(configured.iter().filter_map(|line| mount_point(line))) {
        let holds = |path: &&str| {
            ["member/wal", "member/snap"]
                .iter()
                .any(|part| Path::new(path).join(part).starts_with(&point))
        };
        if !paths.iter().any(holds) {
            continue;
        }
        let list = "cut -d' ' -f2 /proc/self/mounts | grep -vE \
                    '^/(run|var/lib/kubelet)/.*[0-9a-f]{12}'";
        let (active, real) =
            tokio::join!(script_lines(machine, list, &[]), machine.real_path(&point));
        let real = real.unwrap_or_else(|_| point.clone());
        if !active.is_empty()
            && !active
                .iter()
                .any(|path| Path::new(&unescape(path)) == Path::new(&real))
        {
            let found = Break::new(
                StartFault::DataNotMounted,
                "/proc/self/mounts",
                format!("nothing is mounted at {point:?}"),
            );
            return Some(found.at(Setting::new("the mount point", &point, Some(place))));
        }
    }
    None
}

/// Parses a line of [`CONFIGURED`]. The options are not kept, because they can hold a password.
fn mount_point(line: &str) -> Option<(String, Place)> {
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

fn unescape(field: &str) -> String {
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
