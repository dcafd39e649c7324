// SPDX-License-Identifier: Apache-2.0

//! Finds what works now only because of a state that a boot does not restore.

use std::path::Path;

use diagnosis::preflight::Part;
use machine::Machine;
use machine::systemd::Unit;
use model::{Break, Setting, StartFault};

use super::examination::Examination;
use super::fstab::{Entry, active_mount};
use crate::access::source::machine::start::evidence::{Files, script_lines};

const SELINUX: &str = "/etc/selinux/config";
/// Prints a line if the address `$1` is a lease that may change. A cloud binds a lease to the machine, and a data
/// directory `$2` that is older than this boot shows that the address has outlasted one.
const IS_LEASED: &str = include_str!("transient_is_leased.sh");

fn differs(message: String) -> Break {
    Break::new(StartFault::BootDiffers, "node", message).indirectly()
}

impl Examination<'_> {
    pub async fn check_selinux(&mut self, machine: &dyn Machine) {
        if machine
            .read_text("/sys/fs/selinux/enforce")
            .await
            .is_ok_and(|it| it.trim() == "0")
        {
            let command_line = machine.read_text("/proc/cmdline").await.unwrap_or_default();
            self.report(enforced_at_boot(
                &Files::read(machine, &[SELINUX]).await,
                &command_line,
            ));
        }
    }

    pub async fn check_lease(&mut self, machine: &dyn Machine, address: &str, data_dir: &str) {
        if !self.includes_boot() {
            return;
        }
        let reason = match script_lines(machine, IS_LEASED, &[address, data_dir]).await {
            Ok(lines) if lines.is_empty() => return,
            Ok(_) => format!(
                "{address} is a DHCP lease that has not outlasted a boot yet; make it static"
            ),
            Err(error) => error.to_string(),
        };
        self.skip(Part::Address, reason);
    }

    pub async fn check_image_store(&mut self, machine: &dyn Machine, path: &str) {
        let active = machine
            .read_text("/proc/self/mounts")
            .await
            .unwrap_or_default();
        if let Some((_, "tmpfs" | "ramfs")) = active_mount(path, &active) {
            self.report([differs(format!(
                "the images in {path:?} are in memory, so the start depends on a registry"
            ))]);
        }
    }
}

fn enforced_at_boot(config: &Files, command_line: &str) -> Option<Break> {
    let (place, line) = config.find(|line| line.starts_with("SELINUX="))?;
    let is_enforced = line.contains("enforcing") && !command_line.contains("enforcing=0");
    let found = differs("SELinux is permissive now, and would be enforcing".to_owned());
    is_enforced.then(|| found.at(Setting::new("SELINUX", "enforcing", Some(place))))
}

/// A generator writes its files again at each boot, and into another directory.
pub(super) fn runtime_unit_file(unit: &Unit) -> Option<Break> {
    let own = format!("/run/systemd/system/{}", unit.name());
    let path = unit.files().find(|path| path.starts_with(&own))?;
    Some(differs(format!(
        "{path:?} is deleted at a boot, unless it is moved to /etc"
    )))
}

/// The kernel names SCSI and NVMe disks in the order in which they answer.
pub(super) fn unstable_device(entry: &Entry, data: &[String]) -> Option<Break> {
    let holds_data = entry.point != "/"
        && data
            .iter()
            .any(|path| Path::new(path).starts_with(&entry.point));
    let is_unstable = ["/dev/sd", "/dev/nvme"]
        .iter()
        .any(|it| entry.source.starts_with(it));
    let found = differs(format!(
        "{:?} can be another disk after a boot, unlike its UUID",
        entry.source
    ));
    (holds_data && is_unstable).then(|| {
        found.at(Setting::new(
            "the device",
            &entry.source,
            Some(entry.place.clone()),
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::next_start::fstab::fstab;

    #[test]
    fn selinux_is_enforced_by_its_file_unless_the_kernel_is_told_otherwise() {
        for (text, command_line, is_found) in [
            ("# SELINUX=permissive\nSELINUX=enforcing\n", "ro", true),
            ("# SELINUX=enforcing\nSELINUX=permissive\n", "ro", false),
            ("SELINUX=enforcing\n", "ro enforcing=0", false),
        ] {
            let config = Files(vec![(SELINUX.to_owned(), text.to_owned())]);
            assert_eq!(
                enforced_at_boot(&config, command_line).is_some(),
                is_found,
                "{text}"
            );
        }
    }

    #[test]
    fn only_the_data_disk_needs_a_stable_name() {
        let entries = fstab(
            "/dev/sda1 / ext4\n/dev/sdb /var/log ext4\nUUID=a /var ext4\n/dev/sdc1 /var/lib/etcddisk auto defaults,nofail\n",
        );
        let data = ["/var/lib/etcddisk/member/wal".to_owned()];
        let unstable = entries
            .iter()
            .filter(|it| unstable_device(it, &data).is_some());
        assert_eq!(Vec::from_iter(unstable.map(|it| it.place.line)), [4]);
    }
}
