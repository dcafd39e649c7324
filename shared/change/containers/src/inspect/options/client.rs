// SPDX-License-Identifier: Apache-2.0

//! The docker CLI's validation rules. Other API clients can set values that the CLI rejects.

use std::net::IpAddr;

/// The `kernel.` sysctls that the CLI allows (docker/cli `opts/opts.go`, `ValidateSysctl`).
const SYSCTLS: [&str; 8] = [
    "kernel.msgmax",
    "kernel.msgmnb",
    "kernel.msgmni",
    "kernel.sem",
    "kernel.shmall",
    "kernel.shmmax",
    "kernel.shmmni",
    "kernel.shm_rmid_forced",
];
/// The limits that `--ulimit` accepts (docker/go-units `ulimit.go`).
const ULIMITS: [&str; 15] = [
    "core",
    "cpu",
    "data",
    "fsize",
    "locks",
    "memlock",
    "msgqueue",
    "nice",
    "nofile",
    "nproc",
    "rss",
    "rtprio",
    "rttime",
    "sigpending",
    "stack",
];

pub(super) fn accepts_sysctl(name: &str) -> bool {
    SYSCTLS.contains(&name) || name.starts_with("net.") || name.starts_with("fs.mqueue.")
}

/// Converts a per-interface sysctl such as `net.ipv4.conf.eth0.forwarding` to the form with `IFNAME`. From
/// API 1.48, such a sysctl must be an endpoint option (moby `container_routes.go`, `handleSysctlBC`).
pub(super) fn interface_sysctl(name: &str) -> Option<String> {
    match name.splitn(5, '.').collect::<Vec<_>>()[..] {
        ["net", protocol, group, interface, setting] if interface.starts_with("eth") => {
            Some(format!("net.{protocol}.{group}.IFNAME.{setting}"))
        }
        _ => None,
    }
}

/// Checks the name, and that the soft limit does not exceed the hard one. -1 means unlimited.
pub(super) fn accepts_ulimit(name: &str, soft: i64, hard: i64) -> bool {
    ULIMITS.contains(&name) && (hard == -1 || (soft != -1 && soft <= hard))
}

/// Checks the address of a DNS server (docker/cli `opts/opts.go`, `ValidateIPAddress`).
pub(super) fn accepts_address(address: &str) -> bool {
    address.trim().parse::<IpAddr>().is_ok()
}

/// Checks for the form `c 42:* rmw` (docker/cli `cli/command/container/opts.go`).
pub(super) fn accepts_device_rule(rule: &str) -> bool {
    let is_device_number =
        |text: &str| text == "*" || (!text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()));
    let parts: Vec<&str> = rule.split(' ').collect();
    let [kind, numbers, modes] = parts.as_slice() else {
        return false;
    };
    matches!(*kind, "a" | "b" | "c")
        && numbers
            .split_once(':')
            .is_some_and(|(major, minor)| is_device_number(major) && is_device_number(minor))
        && (1..=3).contains(&modes.len())
        && modes.bytes().all(|b| b"rwm".contains(&b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validation_matches_the_docker_cli() {
        assert!(accepts_sysctl("net.core.somaxconn") && !accepts_sysctl("kernel.domainname"));
        assert!(accepts_ulimit("nofile", 1, 2) && accepts_ulimit("core", -1, -1));
        assert!(!accepts_ulimit("nofile", 2, 1) && !accepts_ulimit("nofile", -1, 1));
        assert!(!accepts_ulimit("weird", 1, 1));
        assert!(accepts_address("fd00::1") && !accepts_address("a"));
        assert!(accepts_device_rule("c 42:* rmw") && accepts_device_rule("a *:* r"));
        for bad in ["", "nonsense", "c 1:2", "c 1 r", "d 1:2 r", "c 1:2 rwmm"] {
            assert!(!accepts_device_rule(bad), "{bad}");
        }
    }
}
