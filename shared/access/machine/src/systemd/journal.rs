// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use model::LogTail;

use crate::Machine;

/// On a failing disk, journalctl may never finish.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads the end of a unit's journal with its timestamps, because etcd 3.4 omits its own under systemd.
pub async fn journal_tail(machine: &dyn Machine, unit: &str) -> Option<LogTail> {
    // Return early without systemd, which sd_booted(3) detects by this directory.
    machine.metadata("/run/systemd/system").await.ok()?;
    let command = [
        "journalctl",
        "--no-pager",
        "--quiet",
        "--output=short-iso",
        "--lines=400",
        "--unit",
        unit,
    ];
    let output = tokio::time::timeout(
        machine.link().deadline(JOURNAL_TIMEOUT),
        machine.run(&command),
    );
    let output = output.await.ok()?.ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    (output.code == Some(0) && !text.is_empty()).then(|| LogTail {
        source: format!("journalctl --unit {unit} on {}", machine.name()),
        lines: text.lines().map(str::to_owned).collect(),
    })
}
