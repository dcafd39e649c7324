// SPDX-License-Identifier: Apache-2.0

//! Tests the evidence that damaged and intact data directories add to a finding.

use std::fs;
use std::path::Path;

use diagnosis::report::Assessment;
use diagnosis::rules::assess;
use jiff::Timestamp;
use model::{
    AccessReport, EtcdConfig, ListSource, ListedMember, LogTail, MemberId, MemberObservation,
    OBSERVATION_SCHEMA, Observation, Probe, ProcessKind, ProcessObservation, ProcessState, Via,
};

use super::{PostmortemOptions, add_evidence};

const LOG: &str = "2026-12-01 10:00:00.000000 I | etcdmain: etcd Version: 3.4.23\n\
    panic: freepages: failed to get all reachable pages (page 5: multiple references)\n\n\
    goroutine 99 [running]:\n";

/// Returns the assessment of one local member with this state and log.
fn assessment(data_dir: &Path, state: ProcessState, log: &str) -> Assessment {
    let identity = etcd_files::wal_identity(&data_dir.join("member/wal"));
    let member = ListedMember {
        id: MemberId(identity.map_or(7, |identity| identity.member_id)),
        name: "etcd-n1".to_owned(),
        peer_urls: vec!["https://10.0.0.1:2380".to_owned()],
        client_urls: vec!["https://10.0.0.1:2379".to_owned()],
        is_learner: false,
    };
    let data_dir = format!("--data-dir={}", data_dir.display());
    let process = ProcessObservation {
        seen_on: "this machine".to_owned(),
        state_text: "failed".to_owned(),
        exit_code: Some(2),
        config: EtcdConfig::from_command(["etcd", "--name=etcd-n1", &data_dir], []),
        log: Probe::answered(
            LogTail {
                source: "journalctl --unit etcd".to_owned(),
                lines: log.lines().map(str::to_owned).collect(),
            },
            std::time::Duration::ZERO,
        ),
        ..ProcessObservation::new(ProcessKind::LocalProcess, "etcd".to_owned(), state)
    };
    assess(Observation {
        schema: OBSERVATION_SCHEMA.to_owned(),
        taken_at: Timestamp::now(),
        access: AccessReport::new(Via::Local, "this machine".to_owned()),
        cluster_id: None,
        list_source: ListSource::Configuration,
        members: vec![MemberObservation {
            label: member.name.clone(),
            listed: Some(member),
            process: Some(process),
            ..MemberObservation::default()
        }],
        hash_revision: None,
        contents: None,
        unfinished_runs: Vec::new(),
        kubernetes: None,
        manifest_folders: Vec::new(),
    })
}

/// Creates a data directory from the fixtures, and applies `change` to the database.
fn data_dir(change: impl FnOnce(&mut Vec<u8>)) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fixtures/db");
    let member = dir.path().join("member");
    fs::create_dir_all(member.join("snap")).unwrap();
    fs::create_dir_all(member.join("wal")).unwrap();
    let mut bytes = fs::read(fixtures.join("etcd-3.5.1-db")).unwrap();
    change(&mut bytes);
    fs::write(member.join("snap/db"), bytes).unwrap();
    let wal = "0000000000000000-0000000000000000.wal";
    fs::copy(fixtures.join(wal), member.join("wal").join(wal)).unwrap();
    dir
}

/// Checks the files and returns all evidence.
fn evidence(mut assessment: Assessment) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let options = PostmortemOptions::default();
    options.nodes.set(vec![crate::access::DiscoveredNode {
        machine: Ok(machine::local(&Default::default()).unwrap()),
        installation: None,
        names: Vec::new(),
        is_from_member_list: false,
    }]);
    runtime.block_on(add_evidence(&mut assessment, &options));
    let findings = assessment.findings.iter();
    findings
        .flat_map(|finding| &finding.evidence)
        .map(|item| format!("{} ({})", item.text, item.source))
        .collect()
}

#[test]
fn the_damaged_page_is_reported_with_the_panic() {
    // The leaf of the bucket `key`: the one with the most elements.
    let mut page = 0;
    let dir = data_dir(|bytes| {
        // Pages have 4096 bytes. A page's flags are at byte 8 (2 is a leaf), and its element count at
        // byte 10.
        let leaves = (2..bytes.len() / 4096).filter(|page| bytes[page * 4096 + 8] == 2);
        page = leaves.max_by_key(|page| bytes[page * 4096 + 10]).unwrap();
        bytes[page * 4096 + 8] = 0x40;
    });
    let found = evidence(assessment(dir.path(), ProcessState::Exited, LOG)).join("\n");
    assert!(found.contains("multiple references"), "{found}");
    let command = format!("(kubectl etcd-health db {})", dir.path().display());
    assert!(found.contains(&command), "{found}");
    assert!(found.contains(&format!("page {page}, offset {}", page * 4096)));
    assert!(found.contains("lost the newest state of"), "{found}");
    assert!(found.contains(" pods ("), "{found}");
}

#[test]
fn sound_files_are_reported_as_sound() {
    let dir = data_dir(|_| ());
    let found = evidence(assessment(dir.path(), ProcessState::Exited, LOG)).join("\n");
    assert!(
        found.contains("every page of the database is sound"),
        "{found}"
    );
}

#[test]
fn files_are_read_only_after_a_crash_that_concerns_them() {
    let dir = data_dir(|bytes| bytes.truncate(5000));
    let log = LOG.replace("panic: freepages", "etcdmain: something");
    let log = log.replace("multiple references", "else");
    let read = |state, log: &str| {
        let found = evidence(assessment(dir.path(), state, log)).join("\n");
        found.contains("kubectl etcd-health db")
    };
    assert!(read(ProcessState::Exited, LOG));
    assert!(!read(ProcessState::Exited, &log));
    assert!(!read(ProcessState::Paused, LOG));
}

#[tokio::test]
async fn a_damaged_wal_is_found_in_memory_and_the_size_limit_applies() {
    let dir = data_dir(|_| ());
    let data = dir.path().display().to_string();
    let wal = format!("{data}/member/wal");
    let machine = machine::local(&Default::default()).unwrap();
    let check = |limit| super::read::check_remote(machine.as_ref(), &data, &wal, limit);
    assert!(check(u64::MAX).await.unwrap()[0].contains("every page"));
    assert!(
        check(1)
            .await
            .unwrap_err()
            .to_string()
            .contains("--read-db=1")
    );
    let segment = format!("{wal}/0000000000000000-0000000000000000.wal");
    let mut bytes = fs::read(&segment).unwrap();
    bytes[600..640].fill(0xaa);
    fs::write(segment, bytes).unwrap();
    let found = check(u64::MAX).await.unwrap();
    assert!(found[0].contains(".wal, offset"), "{found:?}");
}

#[tokio::test]
async fn writes_that_a_well_formed_tree_has_lost_are_found_in_memory_and_on_disk() {
    let dir = data_dir(|bytes| {
        // Pages 6 and 7 are the root of the bucket `key` in the last two transactions. Each loses
        // the second of its two leaves.
        for page in [6, 7] {
            let page = &mut bytes[page * 4096..][..4096];
            page[10] = 1;
            // In a well-formed page, the first key directly follows the elements.
            page[16] = 16;
            let key_bytes = usize::from(page[20]);
            page.copy_within(48..48 + key_bytes, 32);
            page[32 + key_bytes..].fill(0);
        }
    });
    let data = dir.path().display().to_string();
    let wal = format!("{data}/member/wal");
    let machine = machine::local(&Default::default()).unwrap();
    let in_memory = super::read::check_remote(machine.as_ref(), &data, &wal, u64::MAX).await;
    let crashed = assessment(dir.path(), ProcessState::Exited, LOG);
    let on_disk = std::thread::spawn(|| evidence(crashed)).join().unwrap();
    for found in [in_memory.unwrap(), on_disk].map(|found| found.join("\n")) {
        assert!(found.contains("has lost its latest writes"), "{found}");
        assert!(!found.contains("is sound"), "{found}");
    }
}
