// SPDX-License-Identifier: Apache-2.0

//! Turns two readings of the kernel's counters into rates.

use std::collections::BTreeMap;

use model::{ConfiguredLimit, CpuLimit, DeviceLoad, DiskWriter, IoLimit, NodeLoad, Resource};

use super::paths::{Cgroup, CounterPaths};

const SECTOR_BYTES: f64 = 512.0;

/// One reading of the counter files in `/proc` and `/sys`. It maps each readable path to its text.
pub(super) struct Counters(BTreeMap<String, String>);

impl Counters {
    /// Parses the node helper's output, in which paths and contents alternate, separated by NUL.
    pub fn parse(output: &str) -> Self {
        let mut parts = output.split('\0').map(str::to_owned);
        Self(std::iter::from_fn(|| parts.next().zip(parts.next())).collect())
    }

    fn get(&self, path: &str) -> Option<&str> {
        self.0.get(path).map(String::as_str)
    }
}

fn column(text: &str, index: usize) -> Option<f64> {
    text.split_whitespace().nth(index)?.parse().ok()
}

/// The number after the first occurrence of `label`.
fn number_after(text: &str, label: &str) -> Option<f64> {
    column(text.split_once(label)?.1, 0)
}

fn written_bytes(io: &str) -> Option<f64> {
    number_after(io, "\nwrite_bytes:")
}

pub(super) struct CounterInterval {
    before: Counters,
    now: Counters,
    seconds: f64,
}

impl CounterInterval {
    /// Takes the time from the node's uptime, so that a slow connection does not distort the rates.
    /// Returns `None` if the uptime is unknown or has not advanced.
    pub fn new(before: Counters, now: Counters) -> Option<Self> {
        let uptime = |counters: &Counters| column(counters.get("/proc/uptime")?, 0);
        let seconds = uptime(&now)? - uptime(&before)?;
        (seconds > 0.0).then_some(Self {
            before,
            now,
            seconds,
        })
    }

    /// Returns the growth per second of the counter that `value` extracts from the file at `path`.
    fn rate(&self, path: &str, value: impl Fn(&str) -> Option<f64>) -> Option<f64> {
        let growth = value(self.now.get(path)?)? - value(self.before.get(path)?)?;
        (growth >= 0.0).then_some(growth / self.seconds)
    }

    /// Computes the load of etcd and its node. A figure is `None` if its file was not readable.
    pub fn node_load(&self, paths: &CounterPaths) -> NodeLoad {
        let etcd_proc_path = |file: &str| format!("/proc/{}/{file}", paths.pid);
        // `total` is the stall time in microseconds.
        let pressure = |path| Some(self.rate(path, |text| number_after(text, "total="))? / 1e6);
        let files = self.now.0.keys();
        let threads = files.filter(|path| path.ends_with("/schedstat"));
        // The second column of `schedstat` is the time spent waiting for a CPU, in nanoseconds.
        let waits = threads.filter_map(|path| Some(self.rate(path, |text| column(text, 1))? / 1e9));
        // The first eight numbers add up to all CPU time, and the eighth is the steal time.
        let ticks = self.rate("/proc/stat", |text| {
            (1..=8).map(|index| column(text, index)).sum()
        });
        let stolen = self.rate("/proc/stat", |text| column(text, 8));
        let groups = &paths.cpu_groups;
        let stat_path = |group: &Cgroup| format!("{}/cpu.stat", group.directory);
        let can_read_cgroups = groups.iter().any(|g| self.now.get(&stat_path(g)).is_some());
        let cpu_limits = groups.iter().filter_map(|group| self.cpu_limit(group));
        NodeLoad {
            cpu_wait_share: waits.reduce(|a, b| a + b),
            steal_share: stolen.zip(ticks).map(|(stolen, all)| stolen / all.max(1.0)),
            io_pressure_share: pressure("/proc/pressure/io"),
            memory_pressure_share: pressure("/proc/pressure/memory"),
            // `majflt` is the tenth field after the program's name.
            major_faults_per_second: self.rate(&etcd_proc_path("stat"), |text| {
                column(text.rsplit_once(')')?.1, 9)
            }),
            cpu_limits: can_read_cgroups.then(|| cpu_limits.collect()),
            io_limits: groups
                .iter()
                .flat_map(|group| self.io_limits(group))
                .collect(),
            memory_limits: groups
                .iter()
                .flat_map(|group| {
                    ["memory.max", "memory.high"].map(|file| self.memory_limit(group, file))
                })
                .flatten()
                .collect(),
            // A partition competes with the rest of its disk, so prefer the disk, its parent in `/sys`.
            device: paths.device.as_ref().and_then(|directory| {
                self.device(&format!("{directory}/.."))
                    .or_else(|| self.device(directory))
            }),
            written_bytes_per_second: self.rate(&etcd_proc_path("io"), written_bytes),
            top_writer: self.top_writer(paths.pid),
        }
    }

    /// Reads a CPU quota from the files of cgroup v2, or else v1. Periods are in microseconds.
    fn cpu_limit(&self, group: &Cgroup) -> Option<CpuLimit> {
        let path = |file: &str| format!("{}/{file}", group.directory);
        let number =
            |file, index| column(self.now.get(&path(file))?, index).filter(|value| *value > 0.0);
        // v2's `cpu.max` holds `QUOTA PERIOD`, and v1 has a file for each. No limit is `max` or -1.
        let (quota_file, period) = match number("cpu.max", 1) {
            Some(period) => ("cpu.max", period),
            None => ("cpu.cfs_quota_us", number("cpu.cfs_period_us", 0)?),
        };
        let throttled_periods =
            self.rate(&path("cpu.stat"), |text| number_after(text, "nr_throttled"))?;
        Some(CpuLimit {
            cgroup: group.name.clone(),
            file: path(quota_file),
            cores: number(quota_file, 0)? / period,
            throttled_share: (throttled_periods * period / 1e6).min(1.0),
        })
    }

    /// Each line of `io.max` and `io.stat` has a device, and then pairs such as `wiops=10`.
    fn io_limits(&self, group: &Cgroup) -> Vec<IoLimit> {
        let [file, usage] = ["io.max", "io.stat"].map(|name| format!("{}/{name}", group.directory));
        let mut limits = Vec::new();
        for (device, pairs) in self
            .now
            .get(&file)
            .unwrap_or_default()
            .lines()
            .filter_map(|line| line.split_once(' '))
        {
            for (key, counter) in [
                ("wiops=", "wios="),
                ("wbps=", "wbytes="),
                ("riops=", "rios="),
                ("rbps=", "rbytes="),
            ] {
                let used = |text: &str| {
                    number_after(
                        text.lines()
                            .find(|line| line.split(' ').any(|word| word == device))?,
                        counter,
                    )
                };
                if let Some((limit, rate)) = number_after(pairs, key).zip(self.rate(&usage, used)) {
                    limits.push(IoLimit {
                        file: file.clone(),
                        setting: format!("{device} {key}{limit}"),
                        used_share: rate / limit.max(1.0),
                    });
                }
            }
        }
        limits
    }

    fn memory_limit(&self, group: &Cgroup, file: &str) -> Option<ConfiguredLimit> {
        let source = format!("{}/{file}", group.directory);
        let bytes = column(self.now.get(&source)?, 0)?;
        Some(ConfiguredLimit {
            resource: Resource::Memory,
            setting: base::human::human_bytes(bytes as i64),
            source,
        })
    }

    /// Computes a disk's load from the columns in the kernel's Documentation/block/stat.rst. Counted
    /// from 0, column 6 has the sectors written, and column 7 the milliseconds that writes have waited.
    /// The seconds waited per second equal the mean number of writes in progress.
    fn device(&self, directory: &str) -> Option<DeviceLoad> {
        let rate = |index| self.rate(&format!("{directory}/stat"), |text| column(text, index));
        let mut uevent_lines = self.now.get(&format!("{directory}/uevent"))?.lines();
        Some(DeviceLoad {
            name: uevent_lines
                .find_map(|line| line.strip_prefix("DEVNAME="))?
                .to_owned(),
            written_bytes_per_second: rate(6)? * SECTOR_BYTES,
            queued_writes: rate(7)? / 1000.0,
        })
    }

    /// Returns the program other than etcd that wrote the most, with the id of its busiest process.
    fn top_writer(&self, etcd_pid: u32) -> Option<DiskWriter> {
        let writers = self.now.0.iter().filter_map(|(path, io)| {
            let pid = path.strip_circumfix("/proc/", "/io")?;
            let pid: u32 = pid.parse().ok()?;
            // A new process has written all of its bytes between the two readings.
            let bytes =
                written_bytes(io)? - self.before.get(path).map_or(Some(0.0), written_bytes)?;
            let program = self.now.get(&format!("/proc/{pid}/comm"))?.trim_end();
            // Process 1 inherits the counters of every service that ends.
            (bytes > 0.0 && pid != etcd_pid && pid != 1).then_some((program, pid, bytes))
        });
        let mut writers = Vec::from_iter(writers);
        // The busiest process comes first, so its id is the one kept for its program.
        writers.sort_by(|(_, _, a), (_, _, b)| b.total_cmp(a));
        let mut totals = BTreeMap::<&str, f64>::new();
        for &(program, _, bytes) in &writers {
            *totals.entry(program).or_default() += bytes;
        }
        let (program, bytes) = totals.into_iter().max_by(|(_, a), (_, b)| a.total_cmp(b))?;
        let &(_, pid, _) = writers.iter().find(|(name, ..)| *name == program)?;
        Some(DiskWriter {
            pid,
            program: program.to_owned(),
            owner: None,
            written_bytes_per_second: bytes / self.seconds,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The samples are from Debian's etcd service under Linux 6.1 and systemd 252, on an emulated NVMe disk. An
    /// empty line separates the two readings.
    #[test]
    fn limits_are_found_in_samples_of_cgroup_v2() {
        let load = |sample: &str| {
            let parse = |text: &str| {
                Counters(
                    text.split("==> ")
                        .filter_map(|it| it.split_once('\n'))
                        .map(|(path, text)| (path.to_owned(), text.to_owned()))
                        .collect(),
                )
            };
            let (before, after) = sample.split_once("\n\n").unwrap();
            let cpu_groups = super::super::paths::cpu_groups(
                "0::/system.slice/etcd.service",
                "1 0 0:1 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw",
            );
            CounterInterval::new(parse(before), parse(after))
                .unwrap()
                .node_load(&CounterPaths {
                    pid: 1,
                    device: None,
                    cpu_groups,
                })
        };
        let io = load(include_str!("samples/io-limit.txt"));
        let [limit] = &io.io_limits[..] else {
            panic!("{io:?}")
        };
        assert_eq!(
            (&*limit.setting, (limit.used_share * 100.0).round()),
            ("259:0 wiops=5", 75.0)
        );
        assert_eq!(
            (io.cpu_limits, &*io.memory_limits[0].setting),
            (Some(Vec::new()), "300.0 MiB")
        );
        let cpu = load(include_str!("samples/cpu-limit.txt"));
        assert!(
            cpu.io_limits.is_empty()
                && matches!(&cpu.cpu_limits.unwrap()[..], [it] if it.cores == 0.01 && it.throttled_share > 0.99)
        );
    }

    /// Every counter grows in proportion to the time.
    fn load(files: impl Fn(u64) -> Vec<(&'static str, String)>) -> NodeLoad {
        let counters_at = |second: u64| {
            let all = files(second)
                .into_iter()
                .chain([("/proc/uptime", format!("{second}.00 1"))]);
            Counters(all.map(|(path, text)| (path.to_owned(), text)).collect())
        };
        let group = |name: &str| Cgroup {
            name: name.to_owned(),
            directory: name.to_owned(),
        };
        let paths = CounterPaths {
            pid: 7,
            device: Some("/d".to_owned()),
            cpu_groups: vec![group("/a/b"), group("/a")],
        };
        CounterInterval::new(counters_at(10), counters_at(12))
            .unwrap()
            .node_load(&paths)
    }

    #[test]
    fn missing_files_leave_the_load_unknown() {
        assert_eq!(load(|_| Vec::new()), NodeLoad::default());
    }

    #[test]
    fn counters_become_rates() {
        let load = load(|t| {
            let io = |rate: u64| {
                format!(
                    "rchar: 1\nwrite_bytes: {}\ncancelled_write_bytes: 0\n",
                    rate * t
                )
            };
            vec![
                (
                    "/proc/stat",
                    format!("cpu  {} 0 0 0 0 0 0 {} 0 0\n", 75 * t, 25 * t),
                ),
                (
                    "/proc/7/stat",
                    format!("7 (a) b) S 1 7 7 0 -1 0 9 9 {} 9", 80 * t),
                ),
                ("/proc/7/io", io(900)),
                ("/proc/7/comm", "etcd\n".to_owned()),
                ("/proc/8/io", io(20)),
                ("/proc/8/comm", "tar\n".to_owned()),
                ("/proc/9/io", io(30)),
                ("/proc/9/comm", "tar\n".to_owned()),
                ("/a/b/cpu.max", "max 100000\n".to_owned()),
                ("/a/cpu.max", "25000 100000\n".to_owned()),
                (
                    "/a/cpu.stat",
                    format!("nr_periods 1\nnr_throttled {}\n", 5 * t),
                ),
                ("/d/../uevent", "MAJOR=8\nDEVNAME=sda\n".to_owned()),
                ("/d/../stat", format!("0 0 0 0 0 0 {t} {}", 2000 * t)),
            ]
        });
        assert_eq!(
            (load.steal_share, load.major_faults_per_second),
            (Some(0.25), Some(80.0))
        );
        let (limits, writer, device) = (
            load.cpu_limits.unwrap(),
            load.top_writer.unwrap(),
            load.device.unwrap(),
        );
        assert_eq!(
            (
                limits[0].file.as_str(),
                limits[0].cores,
                limits[0].throttled_share
            ),
            ("/a/cpu.max", 0.25, 0.5)
        );
        assert_eq!((writer.pid, writer.written_bytes_per_second), (9, 50.0));
        assert_eq!((device.name.as_str(), device.queued_writes), ("sda", 2.0));
    }
}
