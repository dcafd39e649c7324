// SPDX-License-Identifier: Apache-2.0

//! Logs as people save them: wrapped, exported, reordered, mixed and truncated.
#![allow(clippy::unwrap_used)] // also in helper functions

mod examples;
mod general_causes;
mod limits;
mod pastes;
mod properties;
mod shapes;
mod start_errors;
mod workloads;

use etcd_logs::{
    LogDiagnosis, LogError, LogFile, MemberLog, MemberState, SavedLogs, Verdict, catalogue,
    report_text,
};

/// A log that a real etcd wrote.
fn captured(name: &str) -> String {
    let root = env!("CARGO_MANIFEST_DIR");
    let log = std::fs::read_to_string(format!(
        "{root}/../../../tests/fixtures/logs/captured/{name}.log"
    ))
    .unwrap();
    format!("{}\n", log.trim_end())
}

/// A zap line, `second` seconds into the log. `fields` starts with a comma.
fn zap(second: i64, level: &str, message: &str, fields: &str) -> String {
    let time = jiff::Timestamp::from_second(1_800_000_000 + second).unwrap();
    format!(
        "{{\"level\":\"{level}\",\"ts\":\"{time:.6}\",\"caller\":\"etcdserver/server.go:9\",\"msg\":\"{message}\"{fields}}}\n"
    )
}

fn start(second: i64, name: &str, version: &str) -> String {
    zap(second, "info", "Running: ", "")
        + &zap(
            second,
            "info",
            "starting an etcd server",
            &format!(r#","etcd-version":"{version}","name":"{name}""#),
        )
}

fn ready(second: i64) -> String {
    zap(second, "info", "ready to serve client requests", "")
}

fn crash(second: i64) -> String {
    zap(
        second,
        "fatal",
        "discovery failed",
        r#","error":"wal: snapshot not found""#,
    )
}

fn each_line(log: &str, change: impl Fn(&str) -> String) -> String {
    log.lines().map(|line| change(line) + "\n").collect()
}

fn reversed(log: &str) -> String {
    log.split_inclusive('\n').rev().collect()
}

fn read_files(files: &[(&str, impl AsRef<[u8]>)]) -> Result<Vec<MemberLog>, LogError> {
    let mut logs = SavedLogs::new(catalogue().unwrap());
    for (name, bytes) in files {
        let file = LogFile {
            section: etcd_logs::Section::Unknown,
            name,
            is_one_of_several: files.len() > 1,
            ..LogFile::default()
        };
        logs.read(file, &mut bytes.as_ref(), &mut |_| None)?;
    }
    logs.diagnose()
}

fn read(log: impl AsRef<[u8]>) -> Result<Vec<MemberLog>, LogError> {
    read_files(&[("etcd.log", log)])
}

/// The diagnosis of a log that must have one member.
#[track_caller]
fn diagnose(log: impl AsRef<[u8]>) -> LogDiagnosis {
    let mut members = read(log).unwrap();
    assert_eq!(members.len(), 1, "{:?}", causes(&members));
    members.remove(0).diagnosis
}

fn cause(diagnosis: &LogDiagnosis) -> &str {
    diagnosis.cause.as_ref().map_or("", |cause| &cause.id)
}

fn causes(members: &[MemberLog]) -> Vec<(&str, &str)> {
    members
        .iter()
        .map(|log| (log.member.as_deref().unwrap_or(""), cause(&log.diagnosis)))
        .collect()
}

/// Returns the parts of a diagnosis that must not depend on how the log was saved.
fn outcome(diagnosis: &LogDiagnosis) -> (Verdict, MemberState, Option<(String, u64)>, u64) {
    let cause = diagnosis
        .cause
        .as_ref()
        .map(|cause| (cause.id.clone(), cause.count));
    (
        diagnosis.verdict,
        diagnosis.state,
        cause,
        diagnosis.window.stats.starts,
    )
}
