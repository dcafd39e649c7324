// SPDX-License-Identifier: Apache-2.0

//! The options that limit memory, processors, block devices, processes and other resources.

use serde_json::Value;

use super::client;
use super::view::{OptionFamily, RequestView};
use crate::inspect::json::{int, is_true, list, pairs, text};
use crate::inspect::spec::RunSpec;

pub(super) const FAMILY: OptionFamily = OptionFamily {
    fields: &[
        "HostConfig.Memory",
        "HostConfig.MemorySwap",
        "HostConfig.MemoryReservation",
        "HostConfig.MemorySwappiness",
        "HostConfig.KernelMemory",
        "HostConfig.OomKillDisable",
        "HostConfig.OomScoreAdj",
        "HostConfig.PidsLimit",
        "HostConfig.NanoCpus",
        "HostConfig.CpuShares",
        "HostConfig.CpuPeriod",
        "HostConfig.CpuQuota",
        "HostConfig.CpuRealtimePeriod",
        "HostConfig.CpuRealtimeRuntime",
        "HostConfig.CpusetCpus",
        "HostConfig.CpusetMems",
        "HostConfig.BlkioWeight",
        "HostConfig.BlkioWeightDevice",
        "HostConfig.BlkioDeviceReadBps",
        "HostConfig.BlkioDeviceWriteBps",
        "HostConfig.BlkioDeviceReadIOps",
        "HostConfig.BlkioDeviceWriteIOps",
        "HostConfig.Ulimits",
        "HostConfig.ShmSize",
        "HostConfig.CgroupParent",
        "HostConfig.CpuCount",
        "HostConfig.CpuPercent",
        "HostConfig.IOMaximumBandwidth",
        "HostConfig.IOMaximumIOps",
        "HostConfig.StorageOpt",
    ],
    emit,
};

/// Docker's default `--shm-size`. Podman's default differs, so there this size must be printed.
pub(in crate::inspect) const DEFAULT_SHM_BYTES: i64 = 64 * 1024 * 1024;

/// Options whose number is printed as it is, omitted at 0.
const NUMERIC_OPTIONS: &[(&str, &str)] = &[
    ("--oom-score-adj", "HostConfig.OomScoreAdj"),
    ("--cpu-shares", "HostConfig.CpuShares"),
    ("--cpu-period", "HostConfig.CpuPeriod"),
    ("--cpu-quota", "HostConfig.CpuQuota"),
    ("--cpu-rt-period", "HostConfig.CpuRealtimePeriod"),
    ("--cpu-rt-runtime", "HostConfig.CpuRealtimeRuntime"),
    ("--blkio-weight", "HostConfig.BlkioWeight"),
    ("--cpu-count", "HostConfig.CpuCount"),
    ("--cpu-percent", "HostConfig.CpuPercent"),
    ("--io-maxiops", "HostConfig.IOMaximumIOps"),
];

/// The limits per block device: the option, its `HostConfig` key, and each entry's key for the number.
const DEVICE_LISTS: &[(&str, &str, &str)] = &[
    ("--blkio-weight-device", "BlkioWeightDevice", "Weight"),
    ("--device-read-bps", "BlkioDeviceReadBps", "Rate"),
    ("--device-write-bps", "BlkioDeviceWriteBps", "Rate"),
    ("--device-read-iops", "BlkioDeviceReadIOps", "Rate"),
    ("--device-write-iops", "BlkioDeviceWriteIOps", "Rate"),
];

/// Adds an option for each resource limit that is set. For most limits, 0 means unset.
fn emit(view: &RequestView<'_>, spec: &mut RunSpec) {
    add_memory_options(view, spec);
    let pids = int(view.host_config("PidsLimit"));
    // Docker stores "unlimited" as null. Podman stores -1, which differs from its default.
    if pids > 0 || (pids == -1 && view.facts.podman) {
        spec.add_option("--pids-limit", pids.to_string(), "HostConfig.PidsLimit");
    }
    let nano_cpus = int(view.host_config("NanoCpus"));
    if nano_cpus != 0 {
        spec.add_option("--cpus", format_cpus(nano_cpus), "HostConfig.NanoCpus");
    }
    for (option, field) in NUMERIC_OPTIONS {
        let number = int(view.field(field));
        if number != 0 {
            spec.add_option(option, number.to_string(), field);
        }
    }
    view.add_if_set("--cpuset-cpus", "HostConfig.CpusetCpus", spec);
    view.add_if_set("--cpuset-mems", "HostConfig.CpusetMems", spec);
    view.add_if_set("--cgroup-parent", "HostConfig.CgroupParent", spec);
    for (option, list_key, number_key) in DEVICE_LISTS {
        let field = &format!("HostConfig.{list_key}");
        for device in list(view.field(field)) {
            let path = text(&device["Path"]);
            if path.contains(':') {
                let why =
                    format!("the path {path:?} has a colon, which docker treats as a separator");
                spec.add_loss(field, why);
                continue;
            }
            let limit = format_number(&device[number_key]);
            spec.add_option(option, format!("{path}:{limit}"), field);
        }
    }
    for ulimit in list(view.host_config("Ulimits")) {
        let (soft, hard) = (int(&ulimit["Soft"]), int(&ulimit["Hard"]));
        let name = text(&ulimit["Name"]);
        let value = format!("{name}={soft}:{hard}");
        if client::accepts_ulimit(name, soft, hard) {
            spec.add_option("--ulimit", value, "HostConfig.Ulimits");
        } else {
            spec.add_loss("HostConfig.Ulimits", format!("docker rejects {value:?}"));
        }
    }
    let shm = int(view.host_config("ShmSize"));
    if shm != 0 && (shm != DEFAULT_SHM_BYTES || view.facts.podman) {
        spec.add_option("--shm-size", format_size(shm), "HostConfig.ShmSize");
    }
    if view.is_set("HostConfig.IOMaximumBandwidth") {
        let value = format_number(view.host_config("IOMaximumBandwidth"));
        spec.add_option("--io-maxbandwidth", value, "HostConfig.IOMaximumBandwidth");
    }
    for (key, value) in pairs(view.host_config("StorageOpt")) {
        let value = format!("{key}={}", text(value));
        spec.add_option("--storage-opt", value, "HostConfig.StorageOpt");
    }
}

/// Adds the memory and swap limits that are set. A swap limit of -1 means unlimited.
fn add_memory_options(view: &RequestView<'_>, spec: &mut RunSpec) {
    let memory = int(view.host_config("Memory"));
    if memory != 0 {
        spec.add_option("--memory", format_size(memory), "HostConfig.Memory");
    }
    match int(view.host_config("MemorySwap")) {
        0 => {}
        -1 => spec.add_option("--memory-swap", "-1", "HostConfig.MemorySwap"),
        swap => spec.add_option("--memory-swap", format_size(swap), "HostConfig.MemorySwap"),
    }
    if view.is_set("HostConfig.MemoryReservation") {
        let reserved = int(view.host_config("MemoryReservation"));
        let field = "HostConfig.MemoryReservation";
        spec.add_option("--memory-reservation", format_size(reserved), field);
    }
    // Zero is a real setting, and -1 means unset.
    match view.host_config("MemorySwappiness").as_i64() {
        None | Some(-1) => {}
        Some(swappiness) => {
            let field = "HostConfig.MemorySwappiness";
            spec.add_option("--memory-swappiness", swappiness.to_string(), field);
        }
    }
    let kernel = int(view.host_config("KernelMemory"));
    if kernel != 0 {
        let field = "HostConfig.KernelMemory";
        spec.add_option("--kernel-memory", format_size(kernel), field);
    }
    if is_true(view.host_config("OomKillDisable")) {
        spec.add_switch("--oom-kill-disable", "HostConfig.OomKillDisable");
    }
}

/// Formats a JSON number without converting it, because a rate can exceed `i64`.
fn format_number(value: &Value) -> String {
    if value.is_number() {
        value.to_string()
    } else {
        "0".to_owned()
    }
}

/// Formats a size in the largest exact unit. Docker's units are powers of 1024.
fn format_size(bytes: i64) -> String {
    for (shift, unit) in [(30, "g"), (20, "m"), (10, "k")] {
        if bytes > 0 && bytes % (1 << shift) == 0 {
            return format!("{}{unit}", bytes >> shift);
        }
    }
    bytes.to_string()
}

/// Formats billionths of a processor as an exact decimal number.
pub(in crate::inspect) fn format_cpus(nano_cpus: i64) -> String {
    let (whole, billionths) = (nano_cpus / 1_000_000_000, nano_cpus % 1_000_000_000);
    let text = format!("{whole}.{billionths:09}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_exact_and_short() {
        assert_eq!(format_size(536_870_912), "512m");
        assert_eq!(format_size(536_870_913), "536870913");
        assert_eq!(format_size(1024), "1k");
        assert_eq!(format_cpus(1_500_000_000), "1.5");
        assert_eq!(format_cpus(1), "0.000000001");
        assert_eq!(format_cpus(2_000_000_000), "2");
        assert_eq!(format_cpus(10_000_000_000), "10");
    }
}
