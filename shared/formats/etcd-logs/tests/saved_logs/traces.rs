// SPDX-License-Identifier: Apache-2.0

//! Whether slow requests were expensive, or only waited.

use super::*;

const WAIT: &str = "agreement among raft nodes before linearized reading";

fn slow_reads(end: &str, waited: &str, read: &str) -> LogDiagnosis {
    let fields = format!(
        r#","detail":"{{range_begin:/registry/pods/; range_end:{end}; response_count:900; response_revision:7; }}","duration":"1.3s","steps":["trace[1] '{WAIT}'  (duration: {waited})","trace[1] 'range keys from bolt db'  (duration: {read})"]"#
    );
    let lines = (2..9).map(|second| {
        zap(
            second,
            "warn",
            "apply request took too long",
            r#","took":"1.3s""#,
        ) + &zap(second, "info", "trace[1] range", &fields)
    });
    diagnose(start(0, "a", "3.5.16") + &ready(1) + &lines.collect::<String>())
}

#[test]
fn a_range_that_took_long_to_read_is_named() {
    let found = slow_reads("/registry/pods0", "950.5µs", "1.29s");
    assert_eq!(cause(&found), "expensive-read");
    assert!(
        found
            .cause
            .unwrap()
            .cause
            .contains("900 keys from /registry/pods/")
    );
}

#[test]
fn the_same_range_is_not_blamed_if_it_only_waited() {
    let found = slow_reads("/registry/pods0", "1.1s", "200ms");
    assert_eq!(cause(&found), "slow-apply");
    let text = found.cause.unwrap().cause;
    assert!(
        text.contains("7 only waited") && !text.contains("pods"),
        "{text}"
    );
}

#[test]
fn one_key_or_an_unreadable_trace_is_not_expensive() {
    for (end, read) in [("", "1.29s"), ("/registry/pods0", "long")] {
        assert_eq!(
            slow_reads(end, "1ms", read).cause.unwrap().cause,
            "requests take too long"
        );
    }
}
