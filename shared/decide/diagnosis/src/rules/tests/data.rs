// SPDX-License-Identifier: Apache-2.0

//! Tests the rules for alarms, diverged data and database size.

use model::{Alarm, AlarmKind, MemberId, Observation, Probe, ProbeErrorKind, Status};

use crate::report::{Finding, Severity, Subject, Verdict};
use crate::rules::{Commands, assess};
use crate::testing::*;

fn with_hashes(size: usize, hashes: &[(usize, u32)]) -> Observation {
    let mut observation = cluster(size);
    for (index, hash) in hashes {
        if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, *index).hash_kv {
            value.hash = *hash;
        }
    }
    observation
}

#[test]
fn a_lower_revision_is_a_loss_unless_pending_entries_explain_it() {
    let with_pending = |pending: u64| {
        let mut observation = cluster(3);
        for ahead in [1, 2] {
            set_status(&mut observation, ahead, |status| {
                status.header.revision += 5
            });
        }
        set_status(&mut observation, 3, |status| {
            status.raft_applied_index -= pending
        });
        findings(observation)
    };
    assert_eq!(with_pending(5), []);
    let finding = &with_pending(4)[0];
    assert_eq!(finding.id, "revision-mismatch");
    let mut commands = finding.remedy.commands.iter();
    assert!(commands.any(|command| command.contains("etcd-replace node")));
}

#[test]
fn without_a_majority_nobody_is_blamed() {
    let finding = &findings(with_hashes(3, &[(2, 6), (3, 7)]))[0];
    assert_eq!(finding.subject, Subject::Cluster);
    assert!(finding.cause.contains("no majority"));
    assert!(
        !finding
            .remedy
            .commands
            .iter()
            .any(|c| c.contains("etcd-replace node"))
    );
    // Two members agree, one differs and two do not answer, so no three are known to agree.
    let mut observation = with_hashes(5, &[(3, 7)]);
    for index in [4, 5] {
        fail_all_probes(
            member_mut(&mut observation, index),
            model::ProbeErrorKind::DialTimeout,
        );
    }
    let findings = findings(observation);
    let finding = findings.iter().find(|f| f.id == "hash-mismatch").unwrap();
    assert!(finding.cause.contains("no majority"));
}

#[test]
fn hashes_of_other_compactions_or_revisions_are_not_compared() {
    let mut observation = with_hashes(3, &[(3, 7)]);
    if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 3).hash_kv {
        value.compact_revision = 700;
    }
    let only = |observation, verdict| {
        let assessment = assess(observation);
        assert_eq!(finding_ids(&assessment), ["hash-not-compared"]);
        assert_eq!(assessment.verdict, verdict);
        assessment.findings[0].evidence.clone()
    };
    let evidence = only(observation, Verdict::Warning);
    assert_eq!(evidence.len(), 1);
    assert_eq!(evidence[0].source, "HashKV of etcd-n3");
    assert!(evidence[0].text.contains("compacted to 700"));
    let mut observation = with_hashes(3, &[(3, 7)]);
    if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 3).hash_kv {
        value.revision = 991;
    }
    assert!(
        only(observation, Verdict::Warning)[0]
            .text
            .contains("revision 991")
    );
}

#[test]
fn a_failed_hash_request_blocks_the_replacement() {
    let mut observation = cluster(3);
    crash_loop(
        member_mut(&mut observation, 2),
        &["panic: freepages: failed to get all reachable pages (page 5: multiple references)"],
    );

    member_mut(&mut observation, 3).hash_kv =
        Probe::failed(ProbeErrorKind::NoAnswer, "no answer in 5 s");
    let all = findings(observation);
    let finding = all.iter().find(|f| f.id == "hash-not-compared").unwrap();
    assert_eq!(finding.evidence[0].text, "no answer in 5 s");
    assert!(all[0].remedy.text.contains("(hash-unknown)"), "{all:?}");
    assert!(!all[0].remedy.commands.concat().contains("etcd-replace"));
}

fn with_alarm(member_id: MemberId, kind: AlarmKind) -> Observation {
    let mut observation = cluster(3);
    for index in 1..=3 {
        member_mut(&mut observation, index).alarms = answered(vec![Alarm { member_id, kind }]);
    }
    observation
}

#[test]
fn quota_and_health_page_findings_merge_into_the_alarm() {
    let mut observation = with_alarm(id(2), AlarmKind::NoSpace);
    set_size(&mut observation, 2, 2040, 2030, 0);
    if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 1).http_health {
        value.healthy = false;
        value.status_code = 503;
        value.reason = "ALARM NOSPACE".to_owned();
    }
    let assessment = assess(observation);
    assert_eq!(finding_ids(&assessment), ["alarm-nospace"]);
    assert_eq!(
        assessment.findings[0].symptoms,
        ["db-near-quota", "health-page"]
    );
}

#[test]
fn an_alarm_of_a_removed_member_may_be_disarmed_only_where_hashes_agree() {
    let observation = with_alarm(MemberId(0xdead), AlarmKind::Corrupt);
    let finding = &findings(observation.clone())[0];
    assert_eq!(finding.id, "alarm-of-removed-member");
    assert_eq!(finding.remedy.commands, [etcdctl(1, "alarm disarm")]);
    let mut unknown = observation.clone();
    member_mut(&mut unknown, 2).hash_kv = Probe::NotTried;
    assert!(findings(unknown)[0].remedy.commands.is_empty());
    // A member that does not answer may hold different data.
    let mut silent = observation;
    fail_all_probes(member_mut(&mut silent, 2), ProbeErrorKind::DialTimeout);
    assert!(!disarms(&findings(silent)));
}

/// Returns the expected etcdctl command for this member.
fn etcdctl(index: usize, arguments: &str) -> String {
    format!("docker -H ssh://root@10.0.0.{index} exec --env ETCDCTL_API=3 etcd etcdctl {arguments}")
}

fn disarms(findings: &[Finding]) -> bool {
    let mut commands = findings.iter().flat_map(|f| &f.remedy.commands);
    commands.any(|command| command.contains("alarm disarm"))
}

#[test]
fn no_alarm_is_disarmed_while_data_differ_or_may() {
    for member in [id(3), MemberId(0xdead)] {
        let equal = with_alarm(member, AlarmKind::Corrupt);
        assert!(disarms(&findings(equal.clone())), "{member}");
        let mut different = equal.clone();
        if let Probe::Answered { value, .. } = &mut member_mut(&mut different, 3).hash_kv {
            value.hash = 7;
        }
        let mut unknown = equal;
        member_mut(&mut unknown, 3).hash_kv =
            Probe::failed(ProbeErrorKind::NoAnswer, "no answer in 5 s");
        for mut observation in [different, unknown] {
            assert!(!disarms(&findings(observation.clone())), "{member}");
            // `alarm disarm` ends every alarm, whatever it was meant for.
            if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 1).alarms {
                value.push(Alarm {
                    member_id: id(2),
                    kind: AlarmKind::NoSpace,
                });
            }
            let found = findings(observation);
            assert!(found.iter().any(|f| f.id == "alarm-nospace"), "{member}");
            assert!(!disarms(&found), "{member}");
        }
    }
}

#[test]
fn an_alarm_is_not_hidden_by_what_else_is_wrong_with_its_member() {
    let mut observation = with_alarm(id(2), AlarmKind::NoSpace);
    crash_loop(
        member_mut(&mut observation, 2),
        &["panic: freepages: failed to get all reachable pages (page 5: multiple references)"],
    );
    let assessment = assess(observation);
    assert_eq!(finding_ids(&assessment), ["alarm-nospace", "db-multiref"]);
}

#[test]
fn a_corrupt_alarm_merges_into_the_hash_mismatch() {
    assert_eq!(
        top_finding_id(with_alarm(MemberId(0), AlarmKind::Corrupt)),
        "alarm-corrupt"
    );
    let mut observation = with_alarm(id(3), AlarmKind::Corrupt);
    assert_eq!(top_finding_id(observation.clone()), "alarm-corrupt");
    if let Probe::Answered { value, .. } = &mut member_mut(&mut observation, 3).hash_kv {
        value.hash = 7;
    }
    let assessment = assess(observation);
    assert_eq!(finding_ids(&assessment), ["hash-mismatch"]);
}

fn set_size(observation: &mut Observation, index: usize, mib: i64, in_use: i64, quota: i64) {
    set_status(observation, index, |status| {
        status.db_size_bytes = mib << 20;
        status.db_size_in_use_bytes = in_use << 20;
        status.db_size_quota_bytes = quota << 20;
    });
}

fn set_status(observation: &mut Observation, index: usize, change: impl Fn(&mut Status)) {
    if let Probe::Answered { value, .. } = &mut member_mut(observation, index).status {
        change(value);
    }
}

#[test]
fn severity_rises_with_quota_usage() {
    for (mib, quota, expected) in [
        (1600, 0, None),
        (1640, 0, Some(Severity::Warning)),
        (1940, 0, Some(Severity::Warning)),
        (1950, 0, Some(Severity::Critical)),
        // etcd 3.6 reports its quota.
        (1950, 8192, None),
        (1950, -1, None),
        (6600, 8192, Some(Severity::Warning)),
    ] {
        let mut observation = cluster(3);
        set_size(&mut observation, 2, mib, mib, quota);
        let findings = findings(observation);
        let finding = findings.iter().find(|f| f.id == "db-near-quota");
        assert_eq!(
            finding.map(|f| f.severity),
            expected,
            "{mib} of {quota} MiB"
        );
    }
}

#[test]
fn a_guessed_quota_is_never_critical() {
    let unread_file = model::EtcdConfig::from_command(["--config-file=/etcd/config"], []);
    for config in [None, Some(unread_file)] {
        for (mib, expected) in [(2040, vec![Severity::Warning]), (3072, vec![])] {
            let mut observation = cluster(3);
            set_size(&mut observation, 2, mib, mib, 0);
            let member = member_mut(&mut observation, 2);
            member.metrics = Probe::NotTried;
            match (&mut member.process, config.clone()) {
                (Some(process), Some(config)) => process.config = config,
                (process, _) => *process = None,
            }
            let assessment = assess(observation);
            let severities = assessment.findings.iter().map(|finding| finding.severity);
            assert_eq!(Vec::from_iter(severities), expected, "{mib} MiB");
            assert!(
                assessment.skipped_checks[0]
                    .checks
                    .contains(&"quota".to_owned())
            );
        }
    }
}

#[test]
fn the_quota_flag_is_used_if_etcd_reports_no_quota() {
    let mut observation = cluster(3);
    set_size(&mut observation, 2, 1950, 1950, 0);
    let flags = flags_mut(&mut observation, 2);
    flags.insert("quota-backend-bytes".to_owned(), (8i64 << 30).to_string());
    assert_eq!(findings(observation), []);
}

#[test]
fn fragmentation_needs_both_a_share_and_a_size() {
    for (mib, in_use, expected) in [
        (90, 10, false), // small files do not matter
        (100, 50, true), // more than 45 % free of over 100 MB
        (100, 60, false),
        (1000, 560, false),
        (1000, 540, true),
    ] {
        let mut observation = cluster(3);
        set_size(&mut observation, 2, mib, in_use, 0);
        let found = findings(observation)
            .iter()
            .any(|f| f.id == "db-fragmented");
        assert_eq!(found, expected, "{in_use} of {mib} MiB");
    }
}

#[test]
fn lag_leader_and_term() {
    type Change = fn(&mut Status);
    let cases: &[(Change, Option<&str>)] = &[
        (|s| s.raft_index = 45_000, None),
        (
            |s| {
                s.raft_index = 44_000;
                s.raft_applied_index = 44_000;
            },
            Some("raft-lag"),
        ),
        (|s| s.raft_applied_index = 45_000, None),
        (|s| s.raft_applied_index = 44_999, Some("applied-lag")),
        // etcd 3.3 reports no applied index.
        (|s| s.raft_applied_index = 0, None),
        (|s| s.leader = MemberId(0), Some("no-leader")),
        (|s| s.leader = id(2), Some("leaders-differ")),
        (|s| s.raft_term = 4, Some("terms-differ")),
    ];
    for (number, (change, expected)) in cases.iter().enumerate() {
        let mut observation = cluster(3);
        set_status(&mut observation, 2, change);
        let found = findings(observation);
        assert_eq!(
            found.first().map(|f| f.id.as_str()),
            *expected,
            "case {number}"
        );
    }
}

/// The last good copy is not rewritten, and no member is paused while another is down.
#[test]
fn nothing_is_defragmented_while_a_member_is_missing() {
    let mut observation = cluster(3);
    set_size(&mut observation, 2, 1000, 100, 0);
    fail_all_probes(member_mut(&mut observation, 3), ProbeErrorKind::DialTimeout);
    let findings = findings(observation);
    let fragmented = findings.iter().find(|f| f.id == "db-fragmented").unwrap();
    assert!(
        fragmented
            .remedy
            .commands
            .iter()
            .all(|it| it.is_read_only())
    );
    assert!(fragmented.remedy.text.contains("not healthy: etcd-n3"));
}

#[test]
fn etcdctl_gets_the_endpoint_for_a_non_default_port() {
    let mut observation = cluster(3);
    member_mut(&mut observation, 2).endpoint = Some("https://10.0.0.2:22379".to_owned());
    let command = Commands(&observation).etcdctl(Some(id(2)), "alarm list");
    assert_contains(&command, " --env ETCDCTL_ENDPOINTS=https://10.0.0.2:22379 ");
}
