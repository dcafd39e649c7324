// SPDX-License-Identifier: Apache-2.0

//! Reads the kernel's log for errors of the data's device and kills for memory, and how the previous boot ended.

use machine::Machine;
use model::{Break, NodeCheck, NodeEvent, NodeEventKind, StartChain, StartFault};

use super::evidence::{ScriptError, script_lines};

/// Prints the devices below the directory `$1`, the uptime, a selection of the log, and the end of the previous boot.
const SCRIPT: &str = include_str!("kernel.sh");
/// A disk whose last error is older than this no longer counts as failing.
const FAILING_SECONDS: u64 = 24 * 3600;
const MEMORY_SECONDS: u64 = 3600;
const SHUTDOWN: [&str; 5] = [
    "Journal stopped",
    "Shutting down",
    "Reached target",
    "Stopped target",
    "Syncing filesystems",
];

#[derive(Debug, Default)]
pub(crate) struct KernelLog {
    pub events: Vec<NodeEvent>,
    pub failing_disk: Option<Break>,
}

impl KernelLog {
    pub async fn read(machine: &dyn Machine, data_dir: &str) -> Result<Self, ScriptError> {
        Ok(Self::parse(
            &script_lines(machine, SCRIPT, &[data_dir]).await?,
        ))
    }

    pub fn record(log: Result<Self, ScriptError>, chain: &mut StartChain) {
        match log {
            Ok(log) => {
                base::list::add_new(&mut chain.dormant, log.failing_disk);
                chain.node_events = log.events;
            }
            Err(error) => chain.add_failure(NodeCheck::KernelLog, error),
        }
    }

    fn parse(lines: &[String]) -> Self {
        let values = |prefix: &'static str| {
            lines
                .iter()
                .filter_map(move |line| line.strip_prefix(prefix))
        };
        let devices = Vec::from_iter(values("device "));
        let uptime: u64 = values("uptime ")
            .find_map(|it| it.parse().ok())
            .unwrap_or_default();
        let (mut disk, mut memory) = (None, None);
        for (time, message) in values("[").filter_map(|it| it.split_once("] ")) {
            let seconds = time.trim().split('.').next().and_then(|it| it.parse().ok());
            let age = uptime.saturating_sub(seconds.unwrap_or(uptime));
            let cause = etcd_logs::catalogue()
                .ok()
                .and_then(|it| it.general_cause(message));
            match (
                cause.map(|it| it.id.as_str()),
                names_device(message, &devices),
            ) {
                (Some("disk-failing" | "disk-ro"), true) => disk = Some((age, message)),
                // Another disk has taken the name.
                (None, true)
                    if message.contains("Attached") || message.contains("change from 0") =>
                {
                    disk = None
                }
                (Some("node-memory"), _) if age < MEMORY_SECONDS => memory = Some(message),
                _ => {}
            }
        }
        let is_shutdown = |line: &str| SHUTDOWN.iter().any(|it| line.contains(it));
        let unclean = values("previous ")
            .next_back()
            .filter(|_| !values("previous ").any(is_shutdown));
        let found = [
            (NodeEventKind::DiskError, disk.map(|(_, message)| message)),
            (NodeEventKind::MemoryKill, memory),
            // The last line is that of any program, and says nothing about the cause.
            (
                NodeEventKind::UncleanBoot,
                unclean.map(|_| "the journal of the previous boot ends without a shutdown"),
            ),
        ];
        let event = |(kind, message): (_, Option<&str>)| {
            Some(NodeEvent {
                kind,
                message: etcd_logs::sanitize(message?),
            })
        };
        let failing = disk.filter(|(age, _)| *age < FAILING_SECONDS);
        Self {
            events: found.into_iter().filter_map(event).collect(),
            failing_disk: failing.map(|(_, message)| {
                Break::new(
                    StartFault::DiskFailing,
                    "the kernel",
                    etcd_logs::sanitize(message),
                )
                .indirectly()
            }),
        }
    }
}

/// The controller `nvme0` has the disk `nvme0n1`.
fn names_device(message: &str, devices: &[&str]) -> bool {
    let mut words = message.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    words.any(|word| {
        let is_controller = |device: &&str| {
            word.len() > "nvme".len()
                && word.starts_with("nvme")
                && device.starts_with(&format!("{word}n"))
        };
        devices.contains(&word) || devices.iter().any(is_controller)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(log: &str) -> (Vec<NodeEventKind>, bool) {
        let text = format!("device dm-1\ndevice nvme1n1\ndevice sdb\nuptime 100000\n{log}");
        let log = KernelLog::parse(&Vec::from_iter(text.lines().map(str::to_owned)));
        (
            log.events.iter().map(|it| it.kind).collect(),
            log.failing_disk.is_some(),
        )
    }

    #[test]
    fn only_a_recent_error_of_the_same_disk_counts_as_failing() {
        let disk = vec![NodeEventKind::DiskError];
        for (log, events, is_failing) in [
            ("[99000.1] I/O error, dev sdb, sector 8", &disk, true),
            (
                "[99000.1] nvme nvme1: Disabling device after reset failure: -19",
                &disk,
                true,
            ),
            (
                "[99000.1] EXT4-fs (dm-1): Remounting filesystem read-only",
                &disk,
                true,
            ),
            ("[  100.1] I/O error, dev sdb, sector 8", &disk, false),
            (
                "[99000.1] I/O error, dev sdb, sector 8\n[99500.0] sd 2:0:0:0: [sdb] Attached SCSI disk",
                &vec![],
                false,
            ),
            (
                "[99000.1] I/O error, dev sdba, sector 8\n[99000.2] EXT4-fs error (device dm-10): x",
                &vec![],
                false,
            ),
            (
                "[99000.1] nvme nvme0: Disabling device after reset failure: -19",
                &vec![],
                false,
            ),
        ] {
            assert_eq!(parse(log), (events.clone(), is_failing), "{log}");
        }
    }

    #[test]
    fn a_recent_kill_and_a_boot_without_a_shutdown_are_found() {
        assert_eq!(
            parse("[99000.1] Out of memory: Killed process 7 (java)\nprevious Started session").0,
            [NodeEventKind::MemoryKill, NodeEventKind::UncleanBoot]
        );
        assert_eq!(
            parse("[100.1] Out of memory: Killed process 7 (java)\nprevious Journal stopped").0,
            []
        );
    }
}
