// SPDX-License-Identifier: Apache-2.0

//! Limits, devices and privileges in a Compose service. A *loss* is a setting that it cannot hold.
//! `ComposeFile::set` ignores empty values, so lists and maps are set unconditionally.

use serde_json::{Map, Value, json};

use super::compose_file::ComposeFile;
use crate::inspect::json::{int, is_empty, is_true, list, map_get, pairs, text, texts};
use crate::inspect::options::{DEFAULT_SHM_BYTES, device_value, format_cpus};
use crate::inspect::system_paths::{EXTRA_PATHS_NOTE, system_paths_of};
use crate::inspect::{CreateRequest, EngineFacts};

/// The Compose keys that take the value of a `HostConfig` field unchanged.
const COPIED_FIELDS: &[(&str, &str)] = &[
    ("mem_limit", "Memory"),
    ("memswap_limit", "MemorySwap"),
    ("mem_reservation", "MemoryReservation"),
    ("oom_score_adj", "OomScoreAdj"),
    ("cpu_shares", "CpuShares"),
    ("cpu_period", "CpuPeriod"),
    ("cpu_quota", "CpuQuota"),
    ("cpu_rt_period", "CpuRealtimePeriod"),
    ("cpu_rt_runtime", "CpuRealtimeRuntime"),
    ("cpuset", "CpusetCpus"),
    ("cgroup_parent", "CgroupParent"),
    ("cpu_count", "CpuCount"),
    ("cpu_percent", "CpuPercent"),
    ("cap_add", "CapAdd"),
    ("cap_drop", "CapDrop"),
    ("group_add", "GroupAdd"),
    ("userns_mode", "UsernsMode"),
    ("uts", "UTSMode"),
    ("pid", "PidMode"),
    ("isolation", "Isolation"),
    ("sysctls", "Sysctls"),
    ("annotations", "Annotations"),
    ("storage_opt", "StorageOpt"),
    ("device_cgroup_rules", "DeviceCgroupRules"),
];

/// Fields for which Compose has no key.
const UNSUPPORTED_FIELDS: &[&str] = &[
    "CpusetMems",
    "KernelMemory",
    "IOMaximumBandwidth",
    "IOMaximumIOps",
];

/// Adds the container's limits, devices and privileges to the service, omitting engine defaults.
pub(super) fn add(request: &CreateRequest, facts: &EngineFacts, file: &mut ComposeFile) {
    let host = |key: &str| map_get(&request.host_config, key);
    for (key, field) in COPIED_FIELDS {
        if !is_empty(host(field)) {
            file.set(key, host(field).clone());
        }
    }
    for field in UNSUPPORTED_FIELDS {
        if !is_empty(host(field)) {
            file.add_loss(&format!("HostConfig.{field}"), "compose has no key for it");
        }
    }
    for (key, field) in [
        ("privileged", "Privileged"),
        ("read_only", "ReadonlyRootfs"),
        ("oom_kill_disable", "OomKillDisable"),
    ] {
        if is_true(host(field)) {
            file.set(key, json!(true));
        }
    }
    if let Value::Bool(init) = host("Init") {
        file.set("init", json!(init));
    }
    // Zero is a real setting, and -1 means unset.
    if let Some(swappiness @ 0..) = host("MemorySwappiness").as_i64() {
        file.set("mem_swappiness", json!(swappiness));
    }
    let pids = int(host("PidsLimit"));
    if pids > 0 {
        file.set("pids_limit", json!(pids));
    }
    let nano = int(host("NanoCpus"));
    if nano > 0 {
        file.set("cpus", json!(format_cpus(nano)));
    }
    let shm = int(host("ShmSize"));
    if shm != 0 && shm != DEFAULT_SHM_BYTES {
        file.set("shm_size", json!(shm));
    }
    let ipc = text(host("IpcMode"));
    if !matches!(ipc, "" | "private") {
        file.set("ipc", json!(ipc));
    }
    let cgroup = text(host("CgroupnsMode"));
    let default = facts.cgroup_namespace(is_true(host("Privileged")));
    if !cgroup.is_empty() && cgroup != default {
        file.set("cgroup", json!(cgroup));
    }
    let runtime = text(host("Runtime"));
    if !runtime.is_empty() && runtime != facts.default_runtime.as_deref().unwrap_or("runc") {
        file.set("runtime", json!(runtime));
    }
    add_security_options(request, file);
    let mut ulimits = Map::new();
    for ulimit in list(host("Ulimits")) {
        let limits = json!({ "soft": &ulimit["Soft"], "hard": &ulimit["Hard"] });
        ulimits.insert(text(&ulimit["Name"]).to_owned(), limits);
    }
    file.set("ulimits", Value::Object(ulimits));
    add_block_io_limits(request, file);
    add_devices(request, file);
}

/// Sets `security_opt`. An inline seccomp profile and custom system paths are recorded as losses.
fn add_security_options(request: &CreateRequest, file: &mut ComposeFile) {
    let mut options: Vec<Value> = list(map_get(&request.host_config, "SecurityOpt")).to_vec();
    let is_inline_profile = |option: &Value| {
        let text = text(option);
        let profile = text
            .strip_prefix("seccomp=")
            .or(text.strip_prefix("seccomp:"));
        profile.is_some_and(|profile| profile.trim_start().starts_with('{'))
    };
    if options.iter().any(is_inline_profile) {
        options.retain(|option| !is_inline_profile(option));
        let why = "compose reads a seccomp profile only from a file";
        file.add_loss("HostConfig.SecurityOpt", why);
    }
    let paths = system_paths_of(&request.host_config);
    if paths.unconfined {
        options.push(json!("systempaths=unconfined"));
    }
    for field in paths.custom_fields {
        file.add_loss(field, "compose has no key for individual paths");
    }
    for field in paths.extended_fields {
        file.add_harmless_loss(field, EXTRA_PATHS_NOTE);
    }
    file.set("security_opt", Value::Array(options));
}

fn add_block_io_limits(request: &CreateRequest, file: &mut ComposeFile) {
    let host = |key: &str| map_get(&request.host_config, key);
    let mut config = Map::new();
    if int(host("BlkioWeight")) != 0 {
        config.insert("weight".to_owned(), host("BlkioWeight").clone());
    }
    for (key, field, inspect_key, compose_key) in [
        ("weight_device", "BlkioWeightDevice", "Weight", "weight"),
        ("device_read_bps", "BlkioDeviceReadBps", "Rate", "rate"),
        ("device_write_bps", "BlkioDeviceWriteBps", "Rate", "rate"),
        ("device_read_iops", "BlkioDeviceReadIOps", "Rate", "rate"),
        ("device_write_iops", "BlkioDeviceWriteIOps", "Rate", "rate"),
    ] {
        let entries: Vec<Value> = list(host(field))
            .iter()
            .map(|device| json!({ "path": &device["Path"], compose_key: &device[inspect_key] }))
            .collect();
        if !entries.is_empty() {
            config.insert(key.to_owned(), Value::Array(entries));
        }
    }
    file.set("blkio_config", Value::Object(config));
}

/// Lists host devices under `devices`, and device requests, such as GPUs, under `deploy`.
fn add_devices(request: &CreateRequest, file: &mut ComposeFile) {
    let host = |key: &str| map_get(&request.host_config, key);
    let mut devices = Vec::new();
    for device in list(host("Devices")) {
        match device_value(device) {
            Ok(word) => devices.push(word),
            Err(why) => file.add_loss("HostConfig.Devices", why),
        }
    }
    file.set("devices", json!(devices));
    let mut requests = Vec::new();
    for device_request in list(host("DeviceRequests")) {
        let mut entry = Map::new();
        if !is_empty(&device_request["Driver"]) {
            entry.insert("driver".to_owned(), device_request["Driver"].clone());
        }
        match int(&device_request["Count"]) {
            0 => {}
            -1 => drop(entry.insert("count".to_owned(), json!("all"))),
            count => drop(entry.insert("count".to_owned(), json!(count))),
        }
        if !is_empty(&device_request["DeviceIDs"]) {
            entry.insert("device_ids".to_owned(), device_request["DeviceIDs"].clone());
        }
        let capabilities = list(&device_request["Capabilities"]);
        if capabilities.len() > 1 {
            let why = "compose accepts only one list of capabilities";
            file.add_loss("HostConfig.DeviceRequests", why);
        }
        let first = capabilities.first().map(texts).unwrap_or_default();
        entry.insert("capabilities".to_owned(), json!(first));
        if !pairs(&device_request["Options"]).is_empty() {
            entry.insert("options".to_owned(), device_request["Options"].clone());
        }
        requests.push(Value::Object(entry));
    }
    if !requests.is_empty() {
        let mut reservations = json!({ "devices": requests });
        let memory = host("MemoryReservation");
        // If `reservations` exists, Compose requires it to repeat `mem_reservation`.
        if !is_empty(memory) {
            reservations["memory"] = json!(memory.to_string());
        }
        let deploy = json!({ "resources": { "reservations": reservations } });
        file.set("deploy", deploy);
    }
}
