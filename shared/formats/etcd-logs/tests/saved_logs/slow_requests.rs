// SPDX-License-Identifier: Apache-2.0

//! Which slow requests are evidence of a problem.

use super::*;

fn slow(second: i64, took: &str) -> String {
    zap(
        second,
        "warn",
        "apply request took too long",
        &format!(r#","took":"{took}""#),
    )
}

fn series(count: i64, interval: i64, took: &str) -> String {
    (1..=count).map(|it| slow(it * interval, took)).collect()
}

fn serving(lines: &str) -> String {
    start(0, "m1", "3.5.19") + &ready(0) + lines
}

#[test]
fn a_few_slightly_slow_requests_are_minor() {
    for lines in [
        series(6, 3000, "110ms"),
        series(6, 1, "110ms"),
        series(20, 1800, "130ms"),
    ] {
        let found = diagnose(serving(&lines));
        assert_eq!(found.verdict, Verdict::Sound);
        assert_eq!(found.noted[0].id, "slow-apply");
    }
}

#[test]
fn frequent_or_long_requests_warn_even_if_brief_ones_follow() {
    for lines in [series(30, 10, "110ms"), series(5, 1000, "800ms")] {
        let log = serving(&(lines + &slow(12_000, "105ms")));
        assert_eq!(cause(&diagnose(&log)), "slow-apply");
        assert_eq!(cause(&diagnose(reversed(&log))), "slow-apply");
    }
}

#[test]
fn the_tools_own_reads_are_not_evidence() {
    let request = r#""key:\"health\" limit:1 serializable:true keys_only:true ""#;
    let fields = format!(r#","took":"2s","request":{request}"#);
    let refused = format!(r#"{fields},"error":"auth: user name is empty""#);
    for line in [
        zap(1, "warn", "apply request took too long", &fields),
        zap(1, "warn", "apply request took too long", &refused),
        zap(
            1,
            "warn",
            "failed to apply request",
            &refused.replace("auth", "etcdserver"),
        ),
        format!(
            "2027-01-15 08:00:01.000000 W | etcdserver: read-only range request {request} with result \"error:auth: user name is empty\" took too long (2s) to execute\n"
        ),
    ] {
        let log = serving(&line.repeat(20));
        assert!(
            catalogue()
                .unwrap()
                .scan(log.lines())
                .unwrap()
                .hits
                .is_empty(),
            "{line}"
        );
        assert_eq!(diagnose(&log).verdict, Verdict::Sound, "{line}");
        assert_eq!(
            diagnose(log.replace("health", "orders")).verdict,
            Verdict::Warning,
            "{line}"
        );
    }
}

#[test]
fn a_check_without_a_login_is_not_evidence() {
    let lines = (1..50).map(|at| zap(at, "error", "cannot find a user for permission check", ""));
    let diagnosis = diagnose(String::from_iter(lines));
    assert!(!matches!(
        diagnosis.verdict,
        Verdict::Warning | Verdict::Damaged
    ));
}
