// SPDX-License-Identifier: Apache-2.0

//! A cause that another program reports gives the same result in every wrapper and position, and no alarm alone.

use serde_json::json;

use super::*;

/// `zap(0, …)` has this time.
const TIME: &str = "2027-01-15T08:00:00.000000Z";

const WRAPPERS: &[fn(&str, &str) -> String] = &[
    |_, text| text.to_owned(),
    |_, text| format!("[ 8123.000412] {text}"),
    |program, text| format!("Jan 15 08:00:00 cp1 {program}[77]: {text}"),
    |program, text| format!("2027-01-15T08:00:00+0000 cp1 {program}[77]: {text}"),
    |_, text| format!("{TIME} stderr F {text}"),
    |_, text| format!("{TIME} {text}"),
    |_, text| json!({"log": format!("{text}\n"), "stream": "stderr", "time": TIME}).to_string(),
    |program, text| {
        json!({"MESSAGE": text, "SYSLOG_IDENTIFIER": program, "_HOSTNAME": "cp1"}).to_string()
    },
    |_, text| format!("E0115 08:00:00.000000       7 manager.go:91] {text}"),
    |_, text| format!("time=\"{TIME}\" level=warning msg={}", json!(text)),
    |_, text| format!("192.0.2.7: kern: warning: [{TIME}]: {text}"),
    |_, text| format!("> {text}"),
];

fn failure(second: i64) -> String {
    let error = r#","error":"rpc error: code = DeadlineExceeded desc = context deadline exceeded""#;
    zap(second, "warn", "retrying of unary invoker failed", error)
}

fn each_line_of_a_cause(mut check: impl FnMut(&str, String)) {
    for line in include_str!("../data/general-causes.tsv").lines().skip(1) {
        let [id, program, text] = Vec::from_iter(line.split('\t'))[..] else {
            panic!("three columns: {line}");
        };
        for wrap in WRAPPERS {
            check(id, wrap(program, text) + "\n");
        }
    }
}

#[test]
fn the_result_is_the_same_in_every_wrapper_and_position() {
    let (first, second) = (failure(1), failure(2));
    let alone = diagnose(format!("{first}{second}"));
    let mut wrong = Vec::new();
    each_line_of_a_cause(|id, line| {
        for log in [
            format!("{line}{first}{second}"),
            format!("{first}{line}{second}"),
            format!("{first}{second}{line}"),
        ] {
            let members = read(&log).unwrap();
            let is_right = |log: &MemberLog| {
                cause(&log.diagnosis) == id && log.diagnosis.verdict == alone.verdict
            };
            wrong.extend(
                (members.len() != 1 || !is_right(&members[0]))
                    .then(|| format!("{id} {:?}: {line}", causes(&members))),
            );
        }
    });
    wrong.dedup();
    assert!(wrong.is_empty(), "{}", wrong.concat());
}

#[test]
fn a_working_member_gets_no_finding() {
    let healthy = start(0, "cp1", "3.5.30") + &ready(1);
    each_line_of_a_cause(|_, line| {
        let members = read(format!("{healthy}{line}")).unwrap();
        for log in &members {
            assert_eq!(
                (cause(&log.diagnosis), log.diagnosis.noted.len()),
                ("", 0),
                "{line}"
            );
        }
    });
}
