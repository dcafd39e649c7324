// SPDX-License-Identifier: Apache-2.0

//! Tests what damaged and intact data directories make of a member's finding.

use std::fs;
use std::path::Path;

use diagnosis::report::Finding;
use diagnosis::rules::assess;
use etcd_files::FileCheck;
use jiff::Timestamp;
use model::{
    AccessReport, EtcdConfig, ListSource, ListedMember, LogTail, MemberId, MemberObservation,
    OBSERVATION_SCHEMA, Observation, Probe, ProcessKind, ProcessObservation, ProcessState, Via,
};

use super::download::from_node;
use crate::access::args::AccessArgs;
use crate::access::{DiscoveredNode, Environment, Settings, read_storage};

const LOG: &str = "2026-12-01 10:00:00.000000 I | etcdmain: etcd Version: 3.4.23\n\
    panic: freepages: failed to get all reachable pages (page 5: multiple references)\n\n\
    goroutine 99 [running]:\n";

/// Checks one local member that has exited with this log, and returns its finding.
async fn finding(data_dir: &Path, log: &str) -> Finding {
    machine::inspectors::provide(inspector::EMBEDDED);
    let machine = machine::local(&Default::default()).unwrap();
    let storage = read_storage(machine.as_ref(), data_dir.display().to_string(), None).await;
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
        host: Some(model::HostFacts {
            storage: Some(storage),
            ..Default::default()
        }),
        config: EtcdConfig::from_command(["etcd", "--name=etcd-n1", &data_dir], []),
        log: Probe::answered(
            LogTail {
                source: "journalctl --unit etcd".to_owned(),
                lines: log.lines().map(str::to_owned).collect(),
            },
            std::time::Duration::ZERO,
        ),
        ..ProcessObservation::new(
            ProcessKind::LocalProcess,
            "etcd".to_owned(),
            ProcessState::Exited,
        )
    };
    let mut observation = Observation {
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
    };
    let settings = Settings::merge(&AccessArgs::default(), &Environment::default(), None).unwrap();
    settings.nodes.set(vec![DiscoveredNode {
        machine: Ok(machine),
        installation: None,
        names: Vec::new(),
        is_from_member_list: false,
    }]);
    super::check_members(&mut observation, &settings, None).await;
    let mut findings = assess(observation).findings.into_iter();
    findings
        .find(|it| it.subject.to_string() == "member etcd-n1")
        .unwrap()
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

fn evidence(finding: &Finding) -> String {
    Vec::from_iter(finding.evidence.iter().map(|it| it.text.as_str())).join("\n")
}

async fn download(data_dir: &Path, limit: u64) -> FileCheck {
    let machine = machine::local(&Default::default()).unwrap();
    let storage = read_storage(machine.as_ref(), data_dir.display().to_string(), None).await;
    from_node(machine.as_ref(), &storage, limit).await
}

fn damage_log(data_dir: &Path) {
    let segment = data_dir.join("member/wal/0000000000000000-0000000000000000.wal");
    let mut bytes = fs::read(&segment).unwrap();
    bytes[600..640].fill(0xaa);
    fs::write(segment, bytes).unwrap();
}

#[tokio::test]
async fn the_damaged_page_is_reported_with_the_panic() {
    // The leaf of the bucket `key`: the one with the most elements.
    let mut page = 0;
    let dir = data_dir(|bytes| {
        // Pages have 4096 bytes. A page's flags are at byte 8 (2 is a leaf), and its element count at
        // byte 10.
        let leaves = (2..bytes.len() / 4096).filter(|page| bytes[page * 4096 + 8] == 2);
        page = leaves.max_by_key(|page| bytes[page * 4096 + 10]).unwrap();
        bytes[page * 4096 + 8] = 0x40;
    });
    let finding = finding(dir.path(), LOG).await;
    assert_eq!(finding.id, "db-multiref");
    let found = evidence(&finding);
    assert!(found.contains("multiple references"), "{found}");
    assert!(found.contains(&format!("page {page}, offset {}", page * 4096)));
    assert!(found.contains("lost the newest state of"), "{found}");
    assert!(found.contains(" pods ("), "{found}");
}

#[tokio::test]
async fn sound_files_are_reported_as_sound() {
    let dir = data_dir(|_| ());
    let found = evidence(&finding(dir.path(), LOG).await);
    assert!(
        found.contains("every page of the database is sound"),
        "{found}"
    );
}

#[tokio::test]
async fn the_files_decide_whatever_etcd_has_logged() {
    let unknown = LOG.replace(
        "freepages: failed to get all reachable pages",
        "something new",
    );
    let unknown = unknown.replace("multiple references", "else");
    let (truncated, with_bad_log) = (data_dir(|bytes| bytes.truncate(5000)), data_dir(|_| ()));
    damage_log(with_bad_log.path());
    for dir in [truncated, with_bad_log] {
        for log in [unknown.as_str(), ""] {
            let finding = finding(dir.path(), log).await;
            assert_eq!(finding.id, "files-damaged", "{finding:?}");
        }
    }
    let sound = data_dir(|_| ());
    assert_eq!(finding(sound.path(), &unknown).await.id, "unlisted-fatal");
}

#[tokio::test]
async fn a_damaged_wal_is_found_in_memory_and_the_size_limit_applies() {
    let dir = data_dir(|_| ());
    for (limit, reason) in [(u64::MAX, "every page"), (1, "--read-db=1")] {
        let found = download(dir.path(), limit).await;
        assert!(
            matches!(&found, FileCheck::NotChecked(it) if it.contains(reason)),
            "{found:?}"
        );
    }
    damage_log(dir.path());
    let found = download(dir.path(), u64::MAX).await;
    assert!(
        matches!(&found, FileCheck::Damaged(it) if it[0].contains(".wal, offset")),
        "{found:?}"
    );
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
    let in_memory = format!("{:?}", download(dir.path(), u64::MAX).await);
    for found in [in_memory, evidence(&finding(dir.path(), LOG).await)] {
        assert!(found.contains("has lost its latest writes"), "{found}");
        assert!(!found.contains("is sound"), "{found}");
    }
}
