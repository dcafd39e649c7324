// SPDX-License-Identifier: Apache-2.0

//! Estimates the memory that a salvage needs, because a failed allocation aborts without a message.

use std::fs::read_to_string;
use std::path::Path;

use crate::error::SalvageError;
use crate::keys::KeyInterner;

/// The peak memory use for each record, logged write and key, including the spare capacity of collections.
pub(crate) const RECORD_BYTES: usize = 170;
pub(crate) const WRITE_BYTES: usize = 300;
const KEY_BYTES: u64 = 200;

pub(crate) struct MemoryBudget {
    available_bytes: u64,
    used_bytes: u64,
}

impl MemoryBudget {
    /// Reads the lowest memory limit. On systems other than Linux, memory counts as unlimited.
    pub fn available() -> Self {
        let address_space = read_number("/proc/self/limits", "Max address space");
        // `/proc/self/status` and `/proc/meminfo` count in KiB.
        let mapped = read_number("/proc/self/status", "VmSize:").unwrap_or(0) << 10;
        let swap = read_number("/proc/meminfo", "SwapFree:").unwrap_or(0);
        let groups = read_to_string("/proc/self/cgroup").unwrap_or_default();
        // This line names the process's cgroup v2. `memory.limit_in_bytes` is the limit in cgroup v1.
        let group = groups.lines().find_map(|line| line.strip_prefix("0::/"));
        let group = Path::new("/sys/fs/cgroup").join(group.unwrap_or_default());
        let limits = [
            address_space.map(|limit| limit.saturating_sub(mapped)),
            read_number("/proc/self/limits", "Max data size"),
            read_number("/proc/meminfo", "MemAvailable:").map(|free| (free + swap) << 10),
            read_number("/sys/fs/cgroup/memory/memory.limit_in_bytes", ""),
        ];
        let cgroup_limits = group
            .ancestors()
            .map(|group| read_number(group.join("memory.max"), ""));
        Self {
            available_bytes: cgroup_limits
                .chain(limits)
                .flatten()
                .fold(u64::MAX, u64::min),
            used_bytes: 0,
        }
    }

    /// Adds `bytes` to the estimate, and fails if that and `keys` no longer fit.
    pub fn reserve(&mut self, bytes: usize, keys: &KeyInterner) -> Result<(), SalvageError> {
        self.used_bytes += bytes as u64;
        let available_bytes = self.available_bytes;
        if self.used_bytes + keys.count() as u64 * KEY_BYTES + keys.name_bytes > available_bytes {
            return Err(SalvageError::OutOfMemory { available_bytes });
        }
        Ok(())
    }
}

/// The first number on the line that begins with `label`. An empty label selects the first line.
fn read_number(path: impl AsRef<Path>, label: &str) -> Option<u64> {
    let text = read_to_string(path).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(label))?;
    rest.split_whitespace().next()?.parse().ok()
}
