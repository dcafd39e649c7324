// SPDX-License-Identifier: Apache-2.0

//! Finds a unit's limits on CPU, memory and I/O, and the files that set them.

use futures_util::future::join_all;
use model::ConfiguredLimit;
use model::Resource::{self, Cpu, Io, Memory};

use super::Unit;
use crate::Machine;

const DIRECTIVES: [(Resource, &str); 8] = [
    (Cpu, "CPUQuota"),
    (Memory, "MemoryMax"),
    (Memory, "MemoryHigh"),
    (Memory, "MemoryLimit"),
    (Io, "IOReadBandwidthMax"),
    (Io, "IOWriteBandwidthMax"),
    (Io, "IOReadIOPSMax"),
    (Io, "IOWriteIOPSMax"),
];

impl Unit {
    pub async fn limits(&self, machine: &dyn Machine) -> Vec<ConfiguredLimit> {
        let value = |directive| {
            self.get(if directive == "CPUQuota" {
                "CPUQuotaPerSecUSec"
            } else {
                directive
            })
        };
        let mut directives = DIRECTIVES.to_vec();
        directives.retain(|(_, directive)| {
            !matches!(value(directive), "" | "infinity" | "18446744073709551615")
        });
        if directives.is_empty() {
            return Vec::new();
        }
        let paths = Vec::from_iter(self.files());
        let texts = join_all(paths.iter().map(|path| machine.read_text(path))).await;
        let limit = |(resource, directive)| {
            let sets_it = |line: &&str| line.split('=').next().map(str::trim) == Some(directive);
            // The last assignment applies.
            let found = paths.iter().zip(&texts).rev().find_map(|(path, text)| {
                Some((
                    text.as_ref()
                        .ok()?
                        .lines()
                        .rfind(sets_it)?
                        .trim()
                        .to_owned(),
                    *path,
                ))
            });
            let (setting, source) =
                found.unwrap_or_else(|| (format!("{directive}={}", value(directive)), self.name()));
            ConfiguredLimit {
                resource,
                setting,
                source: source.to_owned(),
            }
        };
        directives.into_iter().map(limit).collect()
    }
}
