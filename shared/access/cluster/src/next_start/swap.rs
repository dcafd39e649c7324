// SPDX-License-Identifier: Apache-2.0

//! Finds swap that is on, or that a boot turns on. A kubelet exits then, unless it is told not to.

use diagnosis::preflight::Part;
use machine::Machine;
use model::{Break, Setting, StartFault};

use super::boot::enablement;
use super::examination::Examination;
use super::fstab::{Source, find_source, read_fstab};
use crate::access::source::machine::start::evidence::{ScriptError, script_lines};

const ACTIVE: &str = "/proc/swaps";
/// Prints the swap units that swap.target or another unit wants, and the enabled services that set up zram or a swap
/// file. It reads the links, which systemd may not have loaded. A unit that was generated from fstab can outlast its line.
const WANTED: &str = include_str!("swap_wanted.sh");
/// Lists the block devices if the next boot runs systemd-gpt-auto-generator(8).
const DEVICES: &str = include_str!("swap_devices.sh");
/// The type and the flag are from the Discoverable Partitions Specification.
const SWAP_PARTITION: &str = "0657fd6d-a4ab-43c4-84e5-0933c84b4f4f";
const NO_AUTO: u64 = 1 << 63;

impl Examination<'_> {
    pub async fn check_swap(&mut self, machine: &dyn Machine) {
        if self.includes_boot() {
            match swap_at_boot(machine).await {
                Ok(Some(found)) => return self.report([found]),
                Ok(None) => {}
                Err(error) => self.skip(Part::Boot, format!("its swap is unknown: {error}")),
            }
        }
        let active = match machine.read_text(ACTIVE).await {
            Ok(text) => text,
            // The kernel was built without swap.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return,
            Err(error) => {
                return self.skip(
                    Part::Kubelet,
                    ScriptError::unreadable(ACTIVE, &error).to_string(),
                );
            }
        };
        if let Some(device) = active
            .lines()
            .nth(1)
            .and_then(|line| line.split_whitespace().next())
        {
            // Whatever has turned it on may not do so at a boot.
            let found = swap_fault(format!("{device:?} is in use as swap"));
            self.report([if self.includes_boot() {
                found.indirectly()
            } else {
                found
            }]);
        }
    }
}

fn swap_fault(message: String) -> Break {
    Break::new(StartFault::KubeletSwap, "node", message)
}

async fn is_masked(machine: &dyn Machine, unit: &str) -> bool {
    enablement(machine, unit).await.as_deref() == Some("masked")
}

async fn swap_at_boot(machine: &dyn Machine) -> Result<Option<Break>, ScriptError> {
    let (entries, wanted, is_target_masked) = tokio::join!(
        read_fstab(machine),
        script_lines(machine, WANTED, &[]),
        is_masked(machine, "swap.target")
    );
    let mut entries = entries?;
    entries.retain(|entry| entry.kind == "swap");
    for entry in entries
        .iter()
        .filter(|entry| entry.is_automatic() && !is_target_masked)
    {
        let exists = match find_source(machine, &entry.source).await? {
            Source::AbsentDevice => false,
            Source::Path => machine.exists(&entry.source).await,
            Source::Device(_) | Source::Other => true,
        };
        if exists {
            let setting = Setting::new("the swap device", &entry.source, Some(entry.place.clone()));
            return Ok(Some(
                swap_fault("a boot turns swap on".to_owned()).at(setting),
            ));
        }
    }
    if let Some(unit) = wanted?.first() {
        let found = swap_fault(format!("a boot starts {unit}, which turns swap on"))
            .at(Setting::new("the unit", unit, None));
        // A service has settings of its own, which may turn nothing on.
        return Ok(Some(if unit.ends_with(".swap") {
            found
        } else {
            found.indirectly()
        }));
    }
    // The generator leaves swap to fstab if that has any, so deleting the last line there gives it work.
    if is_target_masked || !entries.is_empty() {
        return Ok(None);
    }
    for name in discovered_partitions(&script_lines(machine, DEVICES, &[]).await?) {
        if !is_masked(machine, &format!("dev-{name}.swap")).await {
            let message = format!(
                "systemd turns on the GPT swap partition /dev/{name} at a boot, although /etc/fstab does not list it"
            );
            return Ok(Some(swap_fault(message).indirectly()));
        }
    }
    Ok(None)
}

/// The swap partitions on the disk of the root file system, or on any disk if that is unknown. `lines` are from [`DEVICES`].
fn discovered_partitions(lines: &[String]) -> Vec<&str> {
    let devices = Vec::from_iter(lines.iter().map(|line| Vec::from_iter(line.split(' '))));
    let mut below_root = Vec::new();
    // lsblk lists a device after its parent.
    for fields in devices.iter().rev() {
        if let [name, parent, _, _, _, point] = fields[..]
            && (point == "/" || below_root.contains(&name))
        {
            below_root.extend([name, parent]);
        }
    }
    let mut found = Vec::new();
    for fields in &devices {
        if let [name, disk, SWAP_PARTITION, flags, "swap", _] = fields[..]
            && u64::from_str_radix(flags.trim_start_matches("0x"), 16).unwrap_or(0) & NO_AUTO == 0
            && (below_root.is_empty() || below_root.contains(&disk))
        {
            found.push(name);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_automatic_swap_partition_beside_the_root_is_discovered() {
        let lines = [
            "sda     ".to_owned(),
            "sda1 sda other  LVM2_member ".to_owned(),
            "dm-0 sda1   ext4 /".to_owned(),
            format!("sda2 sda {SWAP_PARTITION}  swap "),
            format!("sda3 sda {SWAP_PARTITION} 0x8000000000000000 swap "),
            format!("sda4 sda {SWAP_PARTITION}   "),
            "sda5 sda 0x82  swap ".to_owned(),
            format!("sdb1 sdb {SWAP_PARTITION}  swap "),
        ];
        assert_eq!(discovered_partitions(&lines), ["sda2"]);
        assert_eq!(discovered_partitions(&lines[3..]), ["sda2", "sdb1"]);
    }
}
