// SPDX-License-Identifier: Apache-2.0

//! Parses the values of duration flags.

use std::time::Duration;

/// Reads a duration as kubectl and etcdctl write them: `5s`, `1m30s`, `500ms`, or plain seconds.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    let bad = || format!("{text:?} is not a duration such as 5s, 1m30s or 500ms");
    let seconds = text.parse().map(jiff::SignedDuration::from_secs);
    let parsed = seconds.or_else(|_| text.parse()).map_err(|_| bad())?;
    // Go has the same limit. Callers add and multiply timeouts, which panics on overflow.
    if parsed.as_nanos() > i128::from(i64::MAX) {
        return Err(format!("{text:?} exceeds the limit of 292 years"));
    }
    Duration::try_from(parsed).map_err(|_| bad())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_go_writes_them() {
        let cases = [
            ("5s", Some(5000)),
            ("1m30s", Some(90_000)),
            ("500ms", Some(500)),
            ("2", Some(2000)),
            ("0", Some(0)),
            ("-1s", None),
            ("9223372036854775807", None),
            ("18446744073709551615", None),
            ("2562048h", None),
            ("soon", None),
            ("", None),
        ];
        for (text, want) in cases {
            let got = parse_duration(text).ok().map(|d| d.as_millis());
            assert_eq!(got, want, "{text}");
        }
    }
}
