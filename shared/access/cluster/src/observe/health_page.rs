// SPDX-License-Identifier: Apache-2.0

//! Interprets the responses of `/health` and `/readyz`.

use std::time::Duration;

use etcd_api::HttpPage;
use model::HttpHealth;

/// Reads `/health`: `{"health":"true","reason":""}` (3.4 has no reason; a plain "true" before 3.3).
pub fn parse_health(url: String, page: &HttpPage) -> HttpHealth {
    let json: serde_json::Value = serde_json::from_str(&page.body).unwrap_or_default();
    let reports_healthy = match &json["health"] {
        serde_json::Value::String(text) => text == "true",
        serde_json::Value::Bool(value) => *value,
        _ => false,
    };
    let reason = json["reason"].as_str().unwrap_or_default().to_owned();
    HttpHealth {
        url,
        status_code: page.status,
        healthy: page.status == 200 && reports_healthy,
        reason,
    }
}

/// Reads `/readyz?verbose`: one line for each check, `[+]name ok` or `[-]name failed: why`.
pub fn parse_readyz(url: String, page: &HttpPage) -> HttpHealth {
    let failed: Vec<&str> = page
        .body
        .lines()
        .filter(|line| line.starts_with("[-]"))
        .collect();
    HttpHealth {
        url,
        status_code: page.status,
        healthy: page.status == 200,
        reason: failed.join("; "),
    }
}

/// A slower response cannot measure the clock, because it is unknown when its Date header was written.
const MAX_CLOCK_LATENCY: Duration = Duration::from_millis(500);

/// Returns the server's clock minus the local clock, in seconds. `Date` is truncated to seconds, so
/// half a second is added. The error is at most half a second plus half the response time.
pub(crate) fn clock_offset(page: &HttpPage) -> Option<f64> {
    if page.latency > MAX_CLOCK_LATENCY {
        return None;
    }
    let server = page.date?.as_second() as f64 + 0.5;
    let local_midpoint =
        page.received_at.as_millisecond() as f64 / 1000.0 - page.latency.as_secs_f64() / 2.0;
    Some(server - local_midpoint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_pages_are_read() {
        let page = |status, body: &str| HttpPage {
            status,
            body: body.to_owned(),
            date: None,
            received_at: jiff::Timestamp::UNIX_EPOCH,
            latency: Duration::ZERO,
        };
        let cases = [
            (200, r#"{"health":"true"}"#, true, ""),
            (200, r#"{"health":"true","reason":""}"#, true, ""),
            (
                503,
                r#"{"health":"false","reason":"ALARM NOSPACE"}"#,
                false,
                "ALARM NOSPACE",
            ),
            (404, "404 page not found\n", false, ""),
        ];
        for (status, body, healthy, reason) in cases {
            let got = parse_health(String::new(), &page(status, body));
            assert_eq!(
                (got.healthy, got.reason.as_str()),
                (healthy, reason),
                "{body}"
            );
        }
        let body = "[+]data_corruption ok\n[-]linearizable_read failed: timed out\n";
        let got = parse_readyz(String::new(), &page(503, body));
        assert_eq!(got.reason, "[-]linearizable_read failed: timed out");
    }
}
