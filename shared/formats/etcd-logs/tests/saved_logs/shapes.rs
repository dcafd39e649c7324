// SPDX-License-Identifier: Apache-2.0

//! Tests that a diagnosis does not depend on the log's shape: the prefix, export format, encoding or
//! line wrapping with which it was saved.

use serde_json::{Value, json};

use super::*;

/// Line templates that name a member. `@` is its name, `$L` the line and `$J` the line as a JSON string.
pub const LABELLED: &[&str] = &[
    "[pod/@/etcd] $L",
    "kube-system @ etcd $L",
    "\x1b[1;32m@\x1b[0m \x1b[35metcd\x1b[0m $L",
    "@    | $L",
    "@: $L",
    "mars 03 04:05:06 @ etcd[71]: $L",
    " 3월 03 04:05:06.123456 @ k3s[71]: $L",
    "Wed 2027-03-03 04:05:06 CET @ etcd[71]: $L",
    "2027-03-03T04:05:06+01:00 @ etcd[71] $L",
    "[   81.123456] @ etcd[71]: $L",
    "1804046706.123456 @ etcd.service[71]: $L",
    "Mar  3 04:05:06 @ etcd: $L",
    "@.log.1:17:2027-03-03T04:05:06Z stderr F $L",
    r#"{"MESSAGE":$J,"_HOSTNAME":"@","SYSLOG_IDENTIFIER":"etcd"}"#,
    r#"{"_source":{"message":$J,"kubernetes":{"pod":{"name":"@"}}}}"#,
    r#"{"stream":{"pod":"@"},"values":[["1804046706000000000",$J]]}"#,
    r#"2027-03-03 04:05:06 +0100 kube.var.log.containers.@_kube-system_etcd-9a.log: {"log":$J}"#,
    "__CURSOR=s=9\nMESSAGE=$L\n_HOSTNAME=@\n",
    "Mi 2027-03-03 04:05:06.100000 CET [s=9;i=8]\n    _HOSTNAME=@\n    MESSAGE=$L",
];

const UNLABELLED: &[&str] = &[
    "$L\r",
    "$L\n",
    "\t$L",
    "> > $L",
    "  412\t$L",
    "412:$L",
    "\0\0\0$L",
    "2027-03-03T04:05:06.7Z $L",
    "2027-03-03 04:05:06.700\t$L",
    "Mar 3, 2027 04:05:06 PM $L",
    "2027-03-03T04:05:06.7Z stdout F $L",
    r#"{"log":$J,"stream":"stderr","time":"2027-03-03T04:05:06.7Z"}"#,
    r#"time="2027-03-03 04:05:06" level=info msg=$J component=etcd"#,
];

pub fn wrapped(template: &str, member: &str, log: &str) -> String {
    let template = template.replace('@', member);
    each_line(log, |line| {
        template
            .replace("$J", &json!(line).to_string())
            .replace("$L", line)
    })
}

fn folded(log: &str, columns: usize) -> String {
    each_line(log, |line| {
        Vec::from_iter(line.chars())
            .chunks(columns)
            .map(String::from_iter)
            .collect::<Vec<_>>()
            .join("\n")
    })
}

fn truncated(log: &str, columns: usize, mark: &str) -> String {
    each_line(log, |line| match line.char_indices().nth(columns) {
        Some((offset, _)) => format!("{}{mark}", &line[..offset]),
        None => line.to_owned(),
    })
}

/// Every shape that loses nothing, by name.
pub fn shapes(log: &str) -> Vec<(&'static str, Vec<u8>)> {
    let hits: Vec<Value> = log
        .lines()
        .map(|line| json!({"_source": {"log": line, "host": "n1"}}))
        .collect();
    let search = json!({"hits": {"total": 9, "hits": hits}});
    let sorted = |line: &str| {
        serde_json::from_str::<Value>(line).map_or(line.to_owned(), |mut value| {
            value.sort_all_objects();
            format!("{value:#}")
        })
    };
    let texts = [
        ("newest first", reversed(log)),
        ("byte order mark", format!("\u{feff}{log}")),
        ("carriage returns", log.replace('\n', "\r")),
        (
            "chat message",
            format!("Can someone look at this?\n```\n$ docker logs etcd\n{log}```\n"),
        ),
        ("terminal", folded(log, 100)),
        (
            "framed",
            each_line(&folded(log, 132), |line| format!("│ {line:132} │")),
        ),
        ("typographic quotes", log.replace('"', "”")),
        (
            "HTML",
            log.replace('&', "&amp;")
                .replace('"', "&#34;")
                .replace('>', "&gt;"),
        ),
        ("search result", search.to_string()),
        ("indented search result", format!("{search:#}")),
        ("jq -S", each_line(log, sorted)),
        (
            "Ansible",
            format!(
                "changed: [n1] => {:#}",
                json!({"stderr_lines": Vec::from_iter(log.lines())})
            ),
        ),
        (
            "CSV",
            "Time;Line;pod\n".to_owned()
                + &each_line(log, |line| {
                    format!("3.3.2027;\"{}\";n1", line.replace('"', "\"\""))
                }),
        ),
    ];
    let templates = LABELLED
        .iter()
        .chain(UNLABELLED)
        .map(|template| (*template, wrapped(template, "etcd-n1", log)));
    let utf16: Vec<u8> = format!("\u{feff}{log}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let encoded = [
        ("UTF-16LE", utf16),
        (
            "UTF-16BE without a mark",
            log.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ),
    ];
    templates
        .chain(texts)
        .map(|(name, text)| (name, text.into_bytes()))
        .chain(encoded)
        .collect()
}

#[track_caller]
pub fn assert_same_in_every_shape(log: &str, expected_cause: &str) {
    let plain = diagnose(log);
    assert_eq!(cause(&plain), expected_cause);
    let mut mismatches = Vec::new();
    for (name, bytes) in shapes(log) {
        let found = read(bytes)
            .map(|members| Vec::from_iter(members.iter().map(|log| outcome(&log.diagnosis))));
        if !found
            .as_ref()
            .is_ok_and(|found| *found == [outcome(&plain)])
        {
            mismatches.push(format!("{name:?}: {found:?}"));
        }
    }
    assert!(
        mismatches.is_empty(),
        "expected {:?}\n{}",
        outcome(&plain),
        mismatches.join("\n")
    );
}

#[test]
fn a_problem_is_the_same_in_every_shape() {
    let slow: String = (0..6)
        .map(|second| zap(second, "warn", "slow fdatasync", r#","took":"3.4s""#))
        .collect();
    assert_same_in_every_shape(&slow, "slow-fsync");
    assert_same_in_every_shape(&captured("3.5.30-zap/db-multiref-m1"), "db-multiref");
    assert_same_in_every_shape(&captured("3.4.23-capnslog/walcrc-m1"), "wal-crc");
}

/// A stand-in: a real 3.5 log with the harmless messages that the sources of 3.6 and 3.7 add.
fn healthy_log_of(version: &str) -> String {
    captured("3.5.30-zap/healthy1-m1").replace("3.5.30", version)
        + &zap(0, "info", "constructed a snapshot from WAL record", "")
        + &zap(
            1,
            "warn",
            "Failed to detect storage schema version. Please wait till wal snapshot before upgrading cluster.",
            "",
        )
        + &zap(2, "info", "updated storage version", "")
}

#[test]
fn a_healthy_log_is_sound_in_every_shape() {
    let real = ["3.4.23-capnslog", "3.4.23-zap", "3.5.30-zap"]
        .map(|writer| captured(&format!("{writer}/healthy1-m1")));
    for log in real
        .into_iter()
        .chain(["3.6.4", "3.7.1"].map(healthy_log_of))
    {
        assert_eq!(diagnose(&log).verdict, Verdict::Sound);
        assert_same_in_every_shape(&log, "");
        assert_eq!(diagnose(truncated(&log, 200, ">")).verdict, Verdict::Sound);
    }
}

#[test]
fn truncated_lines_give_what_is_left_and_are_reported() {
    let slow = zap(
        0,
        "warn",
        "slow fdatasync",
        r#","took":"3.4s","expected-duration":"1s""#,
    );
    let rejected = zap(
        0,
        "warn",
        "rejected connection",
        r#","error":"remote error: tls: bad certificate""#,
    );
    let text = format!(
        "2027-03-03 04:05:06.000001 W | etcdserver: request \"{}\" took too long (1s) to execute\n",
        "k".repeat(99)
    );
    for mark in ["", ">", "…"] {
        for (line, verdict) in [
            (&slow, Verdict::Warning),
            (&rejected, Verdict::Unknown),
            (&text, Verdict::Unknown),
        ] {
            let found = diagnose(truncated(&line.repeat(3), 125, mark));
            assert_eq!(found.verdict, verdict, "{line}");
            assert!(found.notes[0].text.contains("3 lines cut short"));
        }
    }
}

#[test]
fn records_are_found_when_line_breaks_are_lost() {
    for (name, expected) in [
        ("3.5.30-zap/db-multiref-m1", "db-multiref"),
        ("3.5.30-zap/healthy1-m1", ""),
        ("3.4.23-capnslog/db-multiref-m1", "db-multiref"),
        ("3.4.23-capnslog/walcrc-m1", "wal-crc"),
    ] {
        assert_eq!(
            cause(&diagnose(captured(name).replace('\n', " "))),
            expected,
            "{name}"
        );
    }
    let log = ready(0) + &crash(1);
    let after_power_failure = format!("{}\0\0\0{}", &ready(0)[..70], crash(1));
    for saved in [
        after_power_failure,
        format!("out={log:?}"),
        json!({ "output": log }).to_string(),
    ] {
        assert_eq!(cause(&diagnose(&saved)), "wal-snap", "{saved}");
    }
}

#[test]
fn a_warning_that_systemctl_ellipsized_is_not_sound() {
    let line = zap(1, "warn", "slow fdatasync", r#","took":"3.4s""#);
    for columns in [30, 70, 97] {
        let log = format!("{}{}...4s\"}}", ready(0).repeat(3), &line[..columns]);
        assert_eq!(diagnose(&log).verdict, Verdict::Unknown, "{log}");
    }
}

#[test]
fn truncated_peer_ids_do_not_create_a_finding() {
    let found = diagnose(truncated(&captured("3.5.30-zap/stopped3-m1"), 200, ""));
    assert_eq!(cause(&found), "");
    assert!(found.notes[0].text.contains("cut short"));
}
