// SPDX-License-Identifier: Apache-2.0

//! Checks the types in saved `docker inspect` output, which other tools may have converted. The
//! `json` module reads a wrong type as empty, so `docker run` would silently lose that setting.

use serde_json::Value;

use super::json::{text, texts};

// The field names of each type. A space-separated string takes less room in the binary than a slice.
const INTEGERS: &str = "BlkioWeight Count CpuCount CpuPercent CpuPeriod CpuQuota CpuRealtimePeriod \
    CpuRealtimeRuntime CpuShares Hard IOMaximumBandwidth IOMaximumIOps Interval KernelMemory \
    MaximumRetryCount Memory MemoryReservation MemorySwap MemorySwappiness Mode NanoCpus \
    OomScoreAdj PidsLimit Rate Retries ShmSize SizeBytes Soft StartInterval StartPeriod \
    StopTimeout Timeout Weight";
const BOOLEANS: &str = "AutoRemove Init OomKillDisable OpenStdin Privileged PublishAllPorts ReadOnly ReadonlyRootfs Tty";
const STRINGS: &str = "CpusetCpus CpusetMems HostPort Hostname User";
const STRING_LISTS: &str = "Binds CapAdd CapDrop Cmd DeviceCgroupRules Dns DnsOptions DnsSearch \
    Entrypoint Env ExtraHosts GroupAdd Links SecurityOpt Test VolumesFrom";
const OBJECT_LISTS: &str = "DeviceRequests Devices Mounts Ulimits";
const OBJECTS: &str = "ExposedPorts Healthcheck LogConfig PortBindings RestartPolicy Volumes";
/// The user chooses the keys of these, so a key says nothing about its type.
const STRING_MAPS: &str = "Annotations Config Labels StorageOpt Sysctls Tmpfs";

/// A field's path, and the type that it must have.
type Mismatch = (String, &'static str);

/// Converts values whose meaning is unambiguous, and reports the first other mismatch.
pub(super) fn normalize(object: &mut Value) -> Result<(), Mismatch> {
    if let Some(words) = split_entrypoint(object)
        && let Some(entrypoint) = object.pointer_mut("/Config/Entrypoint")
    {
        *entrypoint = words;
    }
    for section in ["Config", "HostConfig"] {
        if let Some(value) = object.get_mut(section) {
            check_types(section, "", value)?;
        }
    }
    Ok(())
}

/// Splits an entrypoint that `podman inspect` before version 5 joined with spaces. `Path` and `Args`
/// show where its elements end.
/// Returns `None` if the entrypoint is not a string, or does not match `Path` and `Args`.
fn split_entrypoint(object: &Value) -> Option<Value> {
    let joined = object["Config"]["Entrypoint"].as_str()?;
    if joined.is_empty() {
        return Some(Value::Null);
    }
    if !joined.contains(' ') {
        return Some(vec![joined].into());
    }
    let mut words = vec![text(&object["Path"])];
    let mut rest = joined.strip_prefix(words.first()?)?;
    let mut arguments = texts(&object["Args"]).into_iter();
    while !rest.is_empty() {
        let word = arguments.next()?;
        rest = rest.strip_prefix(' ')?.strip_prefix(word)?;
        words.push(word);
    }
    Some(words.into())
}

/// Checks `value` and its children. `key` determines the type, and `path` appears in the error.
/// An empty `key`, used for sections and list items, allows any type.
fn check_types(path: &str, key: &str, value: &mut Value) -> Result<(), Mismatch> {
    // Convert whole floats such as 1.0 to integers. A float of over 15 digits may have been rounded.
    if let Some(number) = value.as_f64()
        && number.abs() < 1e15
        && number as i64 as f64 == number
    {
        *value = Value::from(number as i64);
    }
    let is_key_in = |names: &str| names.split(' ').any(|name| name == key);
    let is_list_of =
        |test: fn(&Value) -> bool| value.as_array().is_some_and(|all| all.iter().all(test));
    let is_integer = value.is_i64() || value.is_u64();
    let is_string_list = is_list_of(Value::is_string);
    let is_object_list = is_list_of(Value::is_object);
    for (names, is_valid, expected) in [
        (INTEGERS, is_integer, "an integer"),
        (BOOLEANS, value.is_boolean(), "true or false"),
        (STRINGS, value.is_string(), "a string"),
        (STRING_LISTS, is_string_list, "a list of strings"),
        (OBJECT_LISTS, is_object_list, "a list of objects"),
        (OBJECTS, value.is_object(), "an object"),
        (STRING_MAPS, value.is_object(), "an object"),
    ] {
        if !is_valid && !value.is_null() && is_key_in(names) {
            return Err((path.to_owned(), expected));
        }
    }
    match value {
        // The user also chooses the keys of a driver's `Options`.
        Value::Object(map) if !is_key_in(STRING_MAPS) && key != "Options" => map
            .iter_mut()
            .try_for_each(|(key, value)| check_types(&format!("{path}.{key}"), key, value)),
        Value::Array(list) => list
            .iter_mut()
            .try_for_each(|value| check_types(path, "", value)),
        _ => Ok(()),
    }
}
