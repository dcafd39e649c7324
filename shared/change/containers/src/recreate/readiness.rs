// SPDX-License-Identifier: Apache-2.0
//! Waits for a new container to become ready.

use std::time::{Duration, Instant};

use docker_client::{Engine, EngineError, if_exists};
use serde_json::Value;

use super::retry::retry_transient;
use crate::inspect::json::{int, is_true};
use crate::inspect::mask_text;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const ENGINE_DEFAULT_RETRIES: u64 = 3;
const MIN_HEALTH_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns the time that a health check needs for its start period and all its retries. A setting
/// of zero means the engine's default (moby `daemon/health.go`).
fn health_check_timeout(container: &Value) -> Duration {
    let check = &container["Config"]["Healthcheck"];
    let number = |key: &str| check[key].as_u64().filter(|number| *number > 0);
    let time = |key, default| number(key).map_or(default, Duration::from_nanos);
    let engine_default = Duration::from_secs(30);
    let attempt = time("Interval", engine_default).saturating_add(time("Timeout", engine_default));
    let retries = number("Retries").unwrap_or(ENGINE_DEFAULT_RETRIES);
    let attempts = u32::try_from(retries).unwrap_or(u32::MAX);
    let total =
        time("StartPeriod", Duration::ZERO).saturating_add(attempt.saturating_mul(attempts));
    total.max(MIN_HEALTH_TIMEOUT)
}

/// Waits until a started container is healthy or, without a health check, has stayed up. Returns
/// `None` on success, or else the reason for the failure.
pub(super) async fn wait_until_ready(
    engine: &Engine,
    id: &str,
    min_uptime: Duration,
    health_timeout: Option<Duration>,
) -> Result<Option<String>, EngineError> {
    let start = Instant::now();
    loop {
        let inspected = retry_transient(async || engine.inspect_container(id).await).await;
        let Some(container) = if_exists(inspected)? else {
            return Ok(Some("it exited and was removed".to_owned()));
        };
        let state = &container["State"];
        if !is_true(&state["Running"]) {
            let code = int(&state["ExitCode"]);
            let log = log_excerpt(engine, id).await;
            return Ok(Some(format!("it stopped with exit code {code}{log}")));
        }
        let health = state["Health"]["Status"].as_str();
        let health_timeout = health_timeout.unwrap_or_else(|| health_check_timeout(&container));
        match health {
            None | Some("none" | "") if start.elapsed() >= min_uptime => return Ok(None),
            Some("healthy") => return Ok(None),
            Some("unhealthy") => {
                let log = log_excerpt(engine, id).await;
                return Ok(Some(format!("it is unhealthy{log}")));
            }
            Some("starting") if start.elapsed() >= health_timeout => {
                let seconds = health_timeout.as_secs();
                return Ok(Some(format!(
                    "it did not become healthy within {seconds} s"
                )));
            }
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Formats the last lines of a container's log as the suffix of an error message.
async fn log_excerpt(engine: &Engine, id: &str) -> String {
    let (line_count, since) = (3, None);
    match engine.logs_tail(id, line_count, since).await {
        Ok(lines) if !lines.is_empty() => {
            let texts: Vec<String> = lines
                .iter()
                .map(|line| mask_text(&line.text).escape_debug().to_string())
                .collect();
            format!("; its log ends with: {}", texts.join(" | "))
        }
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_timeout_covers_the_start_period_and_all_retries() {
        const SECOND: u64 = 1_000_000_000;
        let seconds = |check| {
            let container = json!({ "Config": { "Healthcheck": check } });
            health_check_timeout(&container).as_secs()
        };
        let slow = json!({"Interval": 300 * SECOND, "Timeout": 10 * SECOND, "Retries": 2, "StartPeriod": 60 * SECOND});
        assert_eq!(seconds(slow), 60 + 2 * 310);
        assert_eq!(seconds(json!({"Test": ["CMD", "true"]})), 180);
        assert_eq!(seconds(json!({"Interval": SECOND, "Timeout": SECOND})), 120);
        assert_eq!(seconds(json!(null)), 180);
    }
}
