// SPDX-License-Identifier: Apache-2.0

//! A line that was trimmed or broken by hand has the same cause as the whole line.

use super::*;

#[test]
fn a_record_can_lose_its_start() {
    let timeout = zap(
        1,
        "warn",
        "failed",
        r#","error":"etcdserver: request timed out""#,
    );
    let san = r#","error":"tls: \"10.0.0.7\" does not match any of DNSNames [\"m1\"]""#;
    for log in [
        zap(0, "warn", "slow fdatasync", r#","took":"3.2s""#) + &timeout,
        zap(0, "warn", "rejected connection", san),
    ] {
        let whole = diagnose(&log).cause.unwrap();
        for field in ["\"caller\"", "\"msg\""] {
            let trimmed = each_line(&log, |line| line[line.find(field).unwrap()..].to_owned());
            let found = diagnose(trimmed);
            assert_eq!(found.window.stats.second_hand_lines, 0);
            assert_eq!(found.cause.unwrap().cause, whole.cause);
        }
    }
}

#[test]
fn a_changed_address_can_be_broken_at_any_space() {
    let line = "Failed to test data store connection: this server is not a member of the etcd cluster. \
        Found [a=https://10.0.0.1:2380], expect: a=https://10.0.0.9:2380";
    for (offset, _) in line.match_indices(' ') {
        let log = format!("{}\n{}\n", &line[..offset], &line[offset + 1..]);
        assert_eq!(cause(&diagnose(&log)), "address-changed", "{log}");
    }
}
