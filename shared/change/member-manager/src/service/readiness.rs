// SPDX-License-Identifier: Apache-2.0

//! Waits until an RKE2 or k3s server has started. Its unit becomes active only when its own API
//! server is up, which can be minutes after etcd is healthy.

use std::time::{Duration, Instant};

use base::shell::join;
use base::stop_flag::StopFlag;

use super::state::ServiceManager;

/// This is long because the server defragments the new member's database before it becomes active.
const DEADLINE: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const LOG_LINES: u32 = 5;

impl ServiceManager {
    /// Returns a sentence for the final report, as an error if the unit is not active.
    pub(super) async fn wait_until_active(&self, stop: &StopFlag) -> Result<String, String> {
        let (name, began) = (&self.control.name, Instant::now());
        let state = loop {
            let unit = self.control.unit().await;
            let unit =
                unit.map_err(|error| format!("cannot check whether {name} has started: {error}"))?;
            match unit.get("ActiveState") {
                "active" => return Ok(format!("{name} is active")),
                "activating" if !stop.is_set() && began.elapsed() < DEADLINE => {}
                state => break state.to_owned(),
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let log = self.control.journal(LOG_LINES, /* since */ None).await;
        let journalctl = join(["journalctl", "--follow", "--unit", name]);
        Err(format!(
            "etcd is healthy, but {name} has not started yet: it is {state}. Do not stop another \
             server until it is active. Its last log lines are:\n{}To follow the log, run:\n  {}",
            format_log_lines(&log.unwrap_or_default()),
            self.control.manual_command(&journalctl)
        ))
    }
}

/// Indents, shortens and masks log lines. Drops control characters, and lines that may reveal the cluster's token.
fn format_log_lines(lines: &[String]) -> String {
    let shown = lines
        .iter()
        .filter(|line| !line.to_lowercase().contains("token"));
    let shown = shown.map(|line| etcd_logs::sanitize(&line.replace(char::is_control, "")));
    shown
        .map(|line| format!("  {}\n", String::from_iter(line.chars().take(200))))
        .collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn quoted_log_lines_have_no_token_and_no_control_characters() {
        let lines = ["invalid Token K10abc", "waiting\u{1b}[2J"].map(str::to_owned);
        assert_eq!(super::format_log_lines(&lines), "  waiting[2J\n");
    }
}
