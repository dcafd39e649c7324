// SPDX-License-Identifier: Apache-2.0

use std::process::{Command, Stdio};
use std::time::Duration;

/// Runs a command that must succeed, and returns its peak resident memory in megabytes.
pub(super) fn peak_megabytes(command: &mut Command) -> std::io::Result<u64> {
    peak_megabytes_with(command, &[0])
}

/// The same for a command that must exit with one of `codes`.
pub(super) fn peak_megabytes_with(command: &mut Command, codes: &[i32]) -> std::io::Result<u64> {
    let mut child = command.stdout(Stdio::null()).spawn()?;
    let mut peak_kib = 0;
    loop {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id()))?;
        let peak = status.lines().find_map(|line| {
            line.strip_prefix("VmHWM:")?
                .split_whitespace()
                .next()?
                .parse()
                .ok()
        });
        peak_kib = peak.unwrap_or(peak_kib);
        match child.try_wait()? {
            Some(status) if status.code().is_some_and(|code| codes.contains(&code)) => {
                return Ok(peak_kib * 1024 / 1_000_000);
            }
            Some(status) => return Err(std::io::Error::other(status.to_string())),
            None => std::thread::sleep(Duration::from_millis(10)),
        }
    }
}
