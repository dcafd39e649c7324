// SPDX-License-Identifier: Apache-2.0

//! Tests the limits on input, and the escaping of control characters.

use super::*;

#[test]
fn input_beyond_a_limit_is_refused_by_naming_the_limit() {
    let endless = catalogue().unwrap().scan_reader(std::io::repeat(b'x'));
    assert!(endless.unwrap_err().to_string().contains("limit of 8 MiB"));

    let nested =
        |levels: usize| format!("{}{{\"log\":{:?}}}", "{\"a\":".repeat(levels - 1), crash(0));
    assert_eq!(cause(&diagnose(nested(64))), "wal-snap");
    assert!(
        read(nested(65))
            .unwrap_err()
            .to_string()
            .contains("limit of 64 levels")
    );

    let members =
        |count| String::from_iter((0..count).map(|n| format!("[pod/m{n}/etcd] {}", ready(0))));
    assert_eq!(read(members(64)).unwrap().len(), 64);
    assert!(
        read(members(65))
            .unwrap_err()
            .to_string()
            .contains("limit of 64 members")
    );
}

#[test]
fn the_hole_that_copytruncate_leaves_is_no_line() {
    let hole = "\0".repeat(9 << 20);
    for log in [hole.clone() + &crash(0), ready(0) + &hole + &crash(1)] {
        assert_eq!(cause(&diagnose(log)), "wal-snap");
    }
}

#[test]
fn a_line_longer_than_a_block_is_read() {
    let fields = format!(
        r#","request":"{}","error":"wal: crc mismatch""#,
        "x".repeat(500_000)
    );
    assert_eq!(
        cause(&diagnose(ready(0) + &zap(1, "fatal", "failed", &fields))),
        "wal-crc"
    );
}

#[test]
fn control_characters_do_not_reach_the_output() {
    let line = |n| {
        zap(
            0,
            "warn",
            "request cluster ID mismatch",
            &format!(
                r#","remote-peer-id":"{n}\u001b[2J","remote-peer-cluster-id":"\u009b","local-member-cluster-id":"\u202e""#
            ),
        )
    };
    let log = format!(
        "[pod/a\x07/etcd] {}[pod/a\x07/etcd] {}[pod/b/etcd] {}",
        line(1),
        line(2),
        ready(0)
    );
    let members = read_files(&[("\x1b]0;name", log)]).unwrap();
    assert_eq!(members[0].diagnosis.cause.as_ref().unwrap().peers.len(), 2);
    assert_printable(&members);
}

pub fn assert_printable(members: &[MemberLog]) {
    let sections = members
        .iter()
        .map(|log| etcd_logs::report_text(&log.diagnosis, "log"));
    let output = String::from_iter(sections) + &serde_json::to_string(members).unwrap();
    assert!(
        !output.contains(|c| c != '\n' && base::human::controls_terminal(c)),
        "{output:?}"
    );
}
