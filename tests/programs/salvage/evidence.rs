// SPDX-License-Identifier: Apache-2.0

//! Each test records one history of an operator. It then checks the damage that once gave a wrong
//! result on such a history, and runs the seeded property test on it.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use crate::db::etcd::db_of;
use crate::db::http::post;
use crate::salvage::bolt::{Bolt, FORGED, Pair, deletion, put, write_leaf, write_page};
use crate::salvage::command::{restore, served, start_restored};
use crate::salvage::damage::used_bytes;
use crate::salvage::operated::{
    LARGE, OLDEST, Operator, Recorded, assert_refused, lose_metas, releases,
};
use crate::salvage::recording::PAGE_BYTES;
use crate::salvage::{process, property};

const ACCEPT: &str = "--accept-data-loss";

#[test]
fn a_purged_log_and_old_backups() {
    for release in releases() {
        let mut operator = Operator::start(release, 1);
        operator.back_up();
        operator.work();
        operator.cluster.fill_first_segment();
        operator.work();
        let old = fs::read(db_of(&operator.cluster.directories[0])).unwrap();
        operator.back_up();
        operator.work();
        let recorded = operator.cut(false);
        property::check("purged log", &recorded);
        a_changed_child_count_is_noticed_and_repaired(&recorded);
        an_inner_branch_is_not_taken_for_the_root(&recorded);
        imitated_leaves_change_nothing(&recorded);
        an_imitated_record_goes_to_a_private_file(&recorded);
        an_old_database_needs_etcd(&recorded, old);
        the_restore_command_is_that_of_the_distribution(&recorded);
        process::too_many_records_are_a_clear_error(&recorded);
    }
}

fn a_changed_child_count_is_noticed_and_repaired(recorded: &Recorded) {
    let count = recorded.database(0).bucket("key").branches[1] * PAGE_BYTES + 10;
    let case = recorded.damaged(|bytes| bytes[count] ^= 1 << bytes[count].ilog2());
    let report = db_report::check_file(&db_of(&case.inputs[0]), Default::default(), &|_| ());
    assert_eq!(report.unwrap().fault_counts["page_layout"], 1);
    case.assert_exact(&[]);
    assert!(served(&start_restored(recorded.release, &case.file())) == recorded.expected);
}

/// A list of buckets can name a page that holds the last inner branch of another commit.
fn an_inner_branch_is_not_taken_for_the_root(recorded: &Recorded) {
    let sound = recorded.database(0);
    let branches = sound.bucket("key").branches;
    let inner = *branches.last().unwrap() as u64;
    let misdirected = |buckets: &[&str], more_damage: fn(&mut [u8])| {
        let case = recorded.damaged(|bytes| {
            for page in sound.free_pages().into_iter().chain([branches[0]]) {
                write_page(bytes, page, &[]);
            }
            for [name, value] in sound.root().pairs {
                if buckets
                    .iter()
                    .any(|it| *it.as_bytes() == sound.0[name.clone()])
                {
                    bytes[value][..8].copy_from_slice(&inner.to_le_bytes());
                }
            }
            more_damage(bytes);
        });
        assert_refused(&case.run(&["--auth-was-off"]), "No complete tree");
        case.run(&[ACCEPT, "--auth-was-off"]);
        assert!(Bolt(&case.result()).state().contains_key(OLDEST));
    };
    misdirected(&["key", "lease"], |_| ());
    misdirected(&["key", "lease"], lose_metas);
    // This file passes the check of `db`.
    misdirected(&["key"], |_| ());
}

fn imitated_leaves_change_nothing(recorded: &Recorded) {
    let sound = recorded.database(0);
    let imitated = |pair: Pair, has_metas: bool| {
        recorded.damaged(|bytes| {
            for page in sound.free_pages().into_iter().rev().take(3) {
                write_leaf(bytes, page, std::slice::from_ref(&pair));
            }
            if !has_metas {
                lose_metas(bytes);
            }
        })
    };
    imitated(put(sound.record(OLDEST).revision, FORGED), false).assert_exact(&[]);
    imitated(put(1_000_000, FORGED), true).assert_exact(&[]);
    imitated(deletion(sound.record(LARGE).revision, OLDEST), false).assert_exact(&[]);
    // A deleted key leaves such a record, which precedes the first one of the tree.
    imitated(put(2, FORGED), false).assert_exact(&[]);

    // A real deletion at a compacted revision would look the same, if a leaf of the tree were stale.
    let records = sound.records();
    let gap = records
        .windows(2)
        .find(|pair| pair[1].revision > pair[0].revision + 1);
    let case = imitated(deletion(gap.unwrap()[0].revision + 1, OLDEST), false);
    assert_refused(&case.run(&[]), "1 unconfirmed record");
    case.assert_exact(&[ACCEPT]);
    assert!(case.list("review").starts_with(OLDEST));
}

fn an_imitated_record_goes_to_a_private_file(recorded: &Recorded) {
    let large = recorded.database(0).record(LARGE);
    let first = large.key_at.start / PAGE_BYTES;
    let other = put(large.revision - 1, "/registry/apiservices/forged");
    let forged = put(large.revision, FORGED);
    let case = recorded.damaged(|bytes| {
        for page in recorded.database(0).free_pages().into_iter().chain([first]) {
            write_page(bytes, page, &[]);
        }
        write_page(
            bytes,
            first + 2,
            &[vec![b'L'; 77], other.0, other.1, forged.0, forged.1].concat(),
        );
    });
    assert_refused(&case.run(&[]), "No complete tree");
    let report = case.run(&[ACCEPT, "-ojson"]).json();
    assert!(
        !Bolt(&case.result())
            .state()
            .keys()
            .any(|key| key.ends_with("forged"))
    );
    assert!(case.list("review").starts_with(FORGED) && case.list("review").contains("apiservices"));
    assert!(
        case.list("unconfirmed")
            .contains(&format!("{FORGED}\t{}\tput\tZm9yZ2Vk\n", large.revision))
    );
    let file = fs::metadata(report["unconfirmed_file"].as_str().unwrap()).unwrap();
    assert_eq!(file.permissions().mode() & 0o77, 0);
}

fn an_old_database_needs_etcd(recorded: &Recorded, old: Vec<u8>) {
    let case = recorded.damaged(|bytes| *bytes = old);
    let ran = case.run_with(None, &[]);
    assert_refused(&ran, "member/wal holds");
    assert!(ran.stderr.find("--etcd-binary").unwrap() < ran.stderr.find(ACCEPT).unwrap());
    case.assert_exact(&[]);
    process::a_hangup_leaves_nothing(&case);
}

fn the_restore_command_is_that_of_the_distribution(recorded: &Recorded) {
    let case = recorded.damaged(|_| ());
    let report = || case.assert_exact(&[]).stdout;
    assert!(report().contains(&format!(
        "recover --dry-run --snapshot {}",
        case.file().display()
    )));
    fs::write(
        case.inputs[0].join("config"),
        "data-dir: /var/lib/rancher/k3s/server/db/etcd\n",
    )
    .unwrap();
    let (command, path) = (
        report(),
        format!("--cluster-reset-restore-path={}", case.file().display()),
    );
    for part in ["k3s server --cluster-reset ", "--etcd-s3=false", &path] {
        assert!(command.contains(part), "{command}");
    }
}

#[test]
fn authentication_with_a_whole_log() {
    for release in releases() {
        let mut operator = Operator::start(release, 1);
        operator.work();
        operator.back_up();
        operator.enable_auth();
        let recorded = operator.cut(false);
        property::check("authentication", &recorded);
        let case = recorded.damaged(Vec::clear);
        assert_refused(&case.run_with(None, &[]), "releases/download");
        if !release.starts_with("3.4") {
            assert_refused(&case.run_with(Some("3.4.23"), &[ACCEPT]), "is etcd 3.4.23");
        }
        case.assert_exact(&[]);
        restore(release, &case.file(), &[]);
        let (result, sound) = (case.result(), recorded.database(0));
        assert_eq!(Bolt(&result).pairs("cluster"), sound.pairs("cluster"));
        for field in ["confState", "term", "storageVersion"] {
            assert_eq!(
                Bolt(&result).pairs("meta").get(field),
                sound.pairs("meta").get(field),
                "{field}"
            );
        }
        let hole = sound.record(LARGE).key_at.start / PAGE_BYTES;
        let case = recorded.damaged(|bytes| write_page(bytes, hole, &[]));
        assert_refused(&case.run_with(None, &[]), "releases/download");
        case.assert_exact(&[]);
    }
}

#[test]
fn a_restore() {
    for release in releases() {
        let mut operator = Operator::start(release, 1);
        operator.work();
        let backup = operator.back_up();
        operator.cluster.restore(&backup);
        operator.work();
        operator.back_up();
        let recorded = operator.cut(true);
        property::check("restore", &recorded);
        let case = recorded.damaged(|bytes| bytes.fill(0)).with(&backup);
        assert_refused(&case.run(&[]), "The log begins with a restore");
        case.assert_exact(&[ACCEPT]);
        recorded
            .damaged(Vec::clear)
            .with(&recorded.backups[1])
            .assert_exact(&[]);
        let replaced = recorded.cut.members[0].directory.with_extension("replaced");
        assert_refused(
            &recorded.damaged(Vec::clear).with(&replaced).run(&[]),
            "different histories",
        );
    }
}

#[test]
fn authentication_after_a_restore() {
    for release in releases() {
        let mut operator = Operator::start(release, 1);
        operator.work();
        let backup = operator.back_up();
        operator.cluster.restore(&backup);
        operator.enable_auth();
        let idle = backup.with_extension("idle");
        crate::salvage::recording::copy_member(&operator.cluster.directories[0], &idle, true);
        let recorded = operator.cut(false);
        property::check("restore and authentication", &recorded);
        // The denied deletion in the log does not make this incomplete.
        recorded.damaged(|_| ()).assert_exact(&[]);
        recorded
            .damaged(|bytes| lose_metas(bytes))
            .with(&backup)
            .assert_exact(&[]);

        // A password hash has a changed bit, and the log is damaged after all intact copies of it.
        let sound = recorded.database(0);
        let hash = sound.bucket("authUsers").pairs[0][1].start + 30;
        let case = recorded.damaged(|bytes| bytes[hash] ^= 1);
        let value = &sound.0[sound.records().into_iter().nth_back(1).unwrap().value_at];
        let segment = crate::salvage::recording::segments(&case.inputs[0])
            .pop()
            .unwrap();
        let mut log = fs::read(&segment).unwrap();
        let logged = log.windows(value.len()).rposition(|bytes| bytes == value);
        log[logged.unwrap()] ^= 1;
        fs::write(segment, log).unwrap();
        match case.run(&[ACCEPT]) {
            ran if ran.code == Some(0) => assert!(case.has_same_auth(), "{}", ran.stdout),
            ran => assert_refused(&ran, "authentication data"),
        }

        // Without the log, nothing shows that the backup has the current authentication data.
        let case = recorded.damaged(Vec::clear).with(&backup);
        fs::remove_dir_all(case.inputs[0].join("member/wal")).unwrap();
        assert_refused(&case.run(&[ACCEPT]), "authentication data");

        // Without any write since the restore, the backup has the same revision and a higher index.
        let mut bytes = fs::read(db_of(&idle)).unwrap();
        lose_metas(&mut bytes);
        fs::write(db_of(&idle), bytes).unwrap();
        let case = recorded.case().with(&idle).with(&backup);
        let ran = case.run(&[]);
        assert!(
            ran.code == Some(0) && case.has_same_auth(),
            "{}{}",
            ran.stdout,
            ran.stderr
        );

        let case = recorded.damaged(|bytes| {
            let lists = bytes
                .chunks_mut(PAGE_BYTES)
                .filter(|page| page[8] == 2 && page[16] == 1);
            lists.for_each(|page| page.fill(0));
        });
        assert_refused(
            &case.run(&[ACCEPT, "--auth-was-off"]),
            "authentication was on",
        );
    }
}

#[test]
fn a_defragmentation_after_an_alarm() {
    for release in releases() {
        let mut operator = Operator::start(release, 1);
        // A tar file has long runs of zeros, and a snapshot has records.
        let snapshot = fs::read(operator.back_up()).unwrap();
        let tar = [&b"name"[..], &[0; 10_236]].concat();
        for (key, value) in [
            ("tar", &tar[..]),
            ("snapshot", &snapshot[..20 * PAGE_BYTES]),
        ] {
            operator
                .client
                .create_fixed(&operator.cluster.members[0], key, value);
        }
        operator.cluster.fill_first_segment();
        operator.work();
        let etcd = operator.etcd();
        let alarm = |action| {
            etcd.call(
                "/v3/maintenance/alarm",
                &json!({ "action": action, "memberID": 1, "alarm": "NOSPACE" }),
            )
        };
        alarm("ACTIVATE");
        let rejected = i64::from_be_bytes(*b"rejected");
        post(
            etcd.port,
            "/v3/lease/grant",
            &json!({ "ID": rejected.to_string(), "TTL": 3600 }),
        )
        .unwrap_err();
        alarm("DEACTIVATE");
        operator.work();
        operator
            .etcd()
            .etcdctl(&["defrag", "--command-timeout=60s"]);
        let defragmented = fs::read(db_of(&operator.cluster.directories[0])).unwrap();
        let recorded = operator.cut(false);
        property::check("defragmentation", &recorded);

        let case = recorded.damaged(|bytes| lose_metas(bytes));
        case.assert_exact(&[]);
        assert!(!Bolt(&case.result()).pairs("lease").contains_key("rejected"));

        let case = recorded.damaged(Vec::clear);
        fs::write(
            db_of(&case.inputs[0]).with_extension("tmp.123"),
            &defragmented,
        )
        .unwrap();
        case.assert_exact(&[]);

        let end = used_bytes(&defragmented) - 8 * PAGE_BYTES;
        let case = recorded.damaged(|bytes| *bytes = defragmented[..end].to_vec());
        assert_refused(&case.run(&[ACCEPT]), "--auth-was-off");
        let ran = case.run(&[ACCEPT, "--auth-was-off"]);
        ran.assert_exit(0, &[]);
        // Without a tree, those two values cannot be told from damaged ones.
        let mut state = served(&start_restored(release, &case.file()));
        for key in ["tar", "snapshot"] {
            assert!(case.list("unconfirmed").contains(&*recorded.expected[key]));
            state.insert(key.to_owned(), recorded.expected[key].clone());
        }
        assert!(state == recorded.expected, "{}", ran.stdout);
    }
}

#[test]
fn three_members_and_a_snapshot_from_the_leader() {
    for release in releases() {
        let mut operator = Operator::start(release, 3);
        operator.cluster.fill_first_segment();
        operator.work();
        operator.back_up();
        operator.cluster.wait_until_applied();
        // A leader that is stopped hands over its leadership first.
        operator.cluster.members.pop().unwrap().stop();
        let old = fs::read(db_of(&operator.cluster.directories[2])).unwrap();
        operator.work();
        operator.work();
        // After a restart, the leader has no entries before its last raft snapshot.
        operator.cluster.restart();
        let recorded = operator.cut(true);
        property::check("three members", &recorded);

        let case = recorded.case().with_member(2, |bytes| *bytes = old);
        assert_refused(&case.run(&[]), "--auth-was-off");
        assert_refused(
            &case.run(&["--auth-was-off"]),
            ".snap shows that the cluster reached",
        );
        case.with_member(0, Vec::clear).assert_exact(&[]);

        let name = recorded.database(0).record(OLDEST).key_at.end - 1;
        let case = recorded
            .damaged(|bytes| bytes[name] ^= 1)
            .with_member(1, |_| ());
        assert_refused(&case.run(&[]), "Review the 1 key");
        case.with_member(2, |_| ()).assert_exact(&[]);
        a_changed_sub_revision_does_not_remove_its_key(&recorded);
        a_changed_revision_is_noticed_in_any_order_of_the_files(&recorded);
    }
}

/// The property test made these files. In `m0`, the tree has a gap and the key's sub-revision a flipped bit.
fn a_changed_sub_revision_does_not_remove_its_key(recorded: &Recorded) {
    const KEY: &str = "/registry/configmaps/default/object-4";
    let files = tempfile::tempdir().unwrap();
    let archive = include_bytes!("changed-sub-revision.tar.xz").to_vec();
    let tar = lab::Run::new("tar").arg("-xJf-").dir(files.path());
    tar.input(archive).succeed();
    let mut case = recorded.case();
    case.inputs
        .extend(["m0", "m1", "m2"].map(|member| files.path().join(member)));
    assert_refused(&case.run_with(Some("3.5.16"), &[]), ACCEPT);
    assert_eq!(case.run_with(Some("3.5.16"), &[ACCEPT]).code, Some(0));
    assert!(Bolt(&case.result()).state().contains_key(KEY));
    assert!(case.list("review").contains(&format!("{KEY}\t")));
}

/// These databases come from etcd 3.5.16, and have no WAL.
/// - In `put`, each member has lost another leaf, and `m3` has the record of `k117` at 82_3 instead of 82_2.
/// - In `deletion`, the last record of `m2` is at 215_1 instead of 213_1, and `m3` has lost that leaf.
fn a_changed_revision_is_noticed_in_any_order_of_the_files(recorded: &Recorded) {
    let files = tempfile::tempdir().unwrap();
    let archive = include_bytes!("changed-revisions.tar.xz").to_vec();
    let tar = lab::Run::new("tar").arg("-xJf-").dir(files.path());
    tar.input(archive).succeed();
    let refused_case = |name: &str, order: &str| {
        let mut case = recorded.case();
        let path = |member| files.path().join(format!("{name}/m{member}"));
        case.inputs.extend(order.chars().map(path));
        assert_refused(&case.run_with(None, &[]), ACCEPT);
        case
    };
    for order in ["213", "231", "23", "123", "321", "31", "32"] {
        let case = refused_case("put", order);
        assert_eq!(case.run_with(None, &[ACCEPT]).code, Some(0));
        let state = Bolt(&case.result()).state();
        assert!(state.contains_key("/registry/cm/k117"), "{order}");
        assert!(case.list("review").contains("/registry/cm/k117\t"));
    }
    for order in ["23", "32", "2"] {
        refused_case("deletion", order);
    }
}
