// SPDX-License-Identifier: Apache-2.0

//! The full output for ten common findings.
//!
//! The logs and the kubeadm observation were recorded in the lab. The rest is constructed. To accept
//! a change, run this and read the diff:
//!
//! ```sh
//! INSTA_UPDATE=always cargo test -p health-report --test messages
//! ```

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use diagnosis::rules::assess;
use diagnosis::testing::{
    answered, cluster, crash_loop, fail_all_probes, id, isolate, member_mut, now, tls,
};
use health_report::{OutputFormat, ReportOptions, render};
use jiff::SignedDuration;
use model::{
    Alarm, AlarmKind, ListSource, MemberObservation, Observation, Probe, ProbeErrorKind,
    ProcessState,
};

const COLUMNS: usize = 100;
const ROWS: usize = 30;

fn report(observation: Observation, format: OutputFormat) -> String {
    let options = ReportOptions {
        format,
        columns: Some(COLUMNS),
        ..ReportOptions::default()
    };
    anstream::adapter::strip_str(&render(&assess(observation), options)).to_string()
}

#[test]
fn findings() {
    let kubeadm = include_str!("../../../decide/diagnosis/src/rules/tests/kubeadm-not-ready.json");
    for (name, observation) in [
        ("corrupt-database", crashed("multiref")),
        ("corrupt-wal", crashed("wal-record")),
        ("disk-full", crashed("disk-full")),
        ("kubeadm-not-ready", serde_json::from_str(kubeadm).unwrap()),
        ("stopped", with_member_changed(cluster(3), 2, stop)),
        (
            "unreachable",
            with_member_changed(cluster(3), 2, disconnect),
        ),
        ("diverged", with_member_changed(cluster(3), 2, diverge)),
        (
            "certificate-expiring",
            with_member_changed(cluster(3), 2, age_certificate),
        ),
        ("nospace", with_alarm(cluster(3), AlarmKind::NoSpace)),
        ("quorum-lost", quorum_lost()),
    ] {
        let text = report(observation, OutputFormat::Table);
        insta::assert_snapshot!(format!("finding-{name}"), text);
        let rows: usize = text
            .lines()
            .map(|line| line.chars().count().div_ceil(COLUMNS).max(1))
            .sum();
        // The limit is for one broken member, and a lost quorum takes two.
        assert!(
            rows <= ROWS || name == "quorum-lost",
            "{name} takes {rows} rows:\n{text}"
        );
    }
}

#[test]
fn wide_output_shows_the_evidence_that_the_default_omits() {
    let mut assessment = assess(crashed("multiref"));
    let evidence = &mut assessment.findings[0].evidence;
    *evidence = vec![evidence[0].clone(); 5];
    // Equal lines are printed only once.
    for (number, line) in evidence.iter_mut().enumerate() {
        line.text += &number.to_string();
    }
    for (format, all_evidence, shown) in [
        (OutputFormat::Table, false, 3),
        (OutputFormat::Table, true, 5),
        (OutputFormat::Wide, false, 5),
    ] {
        for plain in [false, true] {
            let text = render(
                &assessment,
                ReportOptions {
                    format,
                    plain,
                    all_evidence,
                    ..ReportOptions::default()
                },
            );
            assert_eq!(text.matches("panic: freepages").count(), shown, "{text}");
        }
    }
}

#[test]
fn long_evidence_is_cut_after_three_lines() {
    let mut assessment = assess(crashed("multiref"));
    assessment.findings[0].evidence[0].text = "repeated\n".repeat(200);
    let text = render(
        &assessment,
        ReportOptions {
            columns: Some(COLUMNS),
            ..ReportOptions::default()
        },
    );
    assert_eq!(
        text.lines()
            .filter(|line| line.contains("repeated"))
            .count(),
        3,
        "{text}"
    );
    assert!(text.contains("repeated…\n"), "{text}");
}

fn with_member_changed(
    mut observation: Observation,
    member: usize,
    change: impl Fn(&mut MemberObservation),
) -> Observation {
    change(member_mut(&mut observation, member));
    observation
}

/// etcd-n2 restarts in a loop with the log that was recorded for this fault.
fn crashed(fault: &str) -> Observation {
    let path = format!(
        "{}/../../../tests/fixtures/logs/3.5.16/{fault}.log",
        env!("CARGO_MANIFEST_DIR")
    );
    let log = std::fs::read_to_string(path).unwrap();
    with_member_changed(cluster(3), 2, |member| {
        crash_loop(member, &log.lines().collect::<Vec<_>>());
        fail(member, ProbeErrorKind::Refused, "refused the connection");
    })
}

/// Fails every request with the message that the client would report.
fn fail(member: &mut MemberObservation, kind: ProbeErrorKind, reason: &str) {
    fail_all_probes(member, kind);
    let message = format!("{} {reason}", member.endpoint.as_ref().unwrap());
    member.status = Probe::failed(kind, &message);
    member.linearizable_read = Probe::failed(kind, &message);
    member.serializable_read = Probe::failed(kind, &message);
}

fn stop(member: &mut MemberObservation) {
    fail(member, ProbeErrorKind::Refused, "refused the connection");
    let process = member.process.as_mut().unwrap();
    process.state = ProcessState::Exited;
    process.state_text = "Exited (0) 2 hours ago".to_owned();
    process.exit_code = Some(0);
}

fn disconnect(member: &mut MemberObservation) {
    fail(
        member,
        ProbeErrorKind::DialTimeout,
        "did not accept a connection within 2 s",
    );
    member.process = None;
}

fn diverge(member: &mut MemberObservation) {
    let mut hash = *member.hash_kv.value().unwrap();
    hash.hash = 0x9abc_def0;
    member.hash_kv = answered(hash);
}

fn age_certificate(member: &mut MemberObservation) {
    let mut tls = tls(2);
    tls.chain[0].not_after = now() + SignedDuration::from_hours(10 * 24);
    member.client_tls = answered(tls.clone());
    member.peer_tls = answered(tls);
}

fn with_alarm(mut observation: Observation, kind: AlarmKind) -> Observation {
    for member in &mut observation.members {
        if let Probe::Answered { value, .. } = &mut member.status {
            member.alarms = answered(vec![Alarm::new(id(1), kind)]);
            if kind == AlarmKind::NoSpace {
                (value.db_size_bytes, value.db_size_in_use_bytes) = (2 << 30, 2000 << 20);
            }
        }
    }
    observation
}

fn quorum_lost() -> Observation {
    let mut observation = with_member_changed(
        with_member_changed(crashed("multiref"), 3, stop),
        1,
        isolate,
    );
    observation.list_source = ListSource::Serializable {
        member: "etcd-n1".to_owned(),
    };
    observation
}
