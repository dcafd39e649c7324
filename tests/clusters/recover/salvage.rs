// SPDX-License-Identifier: Apache-2.0

//! Clusters without a sound database, a backup or the start of their log.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use lab::{Lab, LabSpec, PATIENCE, Run, ServiceLab, Style};
use serde_json::Value;

use crate::recover::operator::Operator;
use crate::recover::outage::{Keys, Outage, missing, start_writers};
use crate::recover::platforms::operator;

const SNAPSHOT_COUNT: (&str, &str) = ("snapshot-count", "100");

fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut paths: Vec<_> = lab::paths_in(directory).collect();
    paths.retain(|path| path.extension().is_some_and(|end| end == extension));
    paths.sort();
    paths
}

fn segments(data_dir: &Path) -> Vec<PathBuf> {
    files(&data_dir.join("member/wal"), "wal")
}

/// Makes etcd begin a second segment, with large requests that it logs and then rejects.
fn fill_first_segment(etcdctl: impl Fn() -> Run, data_dirs: &[PathBuf]) {
    for _ in 0..200 {
        if data_dirs.iter().all(|data| segments(data).len() > 1) {
            return;
        }
        let put = etcdctl().args(["put", "padding", "--lease=7fffffff"]);
        assert!(!put.input(vec![b'x'; 1_400_000]).try_it());
    }
    panic!("the first segment did not fill up");
}

/// What etcd does once it has five segments, and a raft snapshot in a later one.
fn purge_first_segment(data_dir: &Path) {
    fs::remove_file(&segments(data_dir)[0]).unwrap();
}

/// Pastes the command that health advises, and then runs it for real.
fn follow_advice(user: &Operator) -> Value {
    let command = lab::within("the advice to salvage", 2 * PATIENCE, || {
        let report = user.health();
        let commands = report["findings"][0]["remedy"]["commands"].as_array();
        let mut commands = commands.into_iter().flatten().filter_map(Value::as_str);
        let command = commands.find(|command| command.contains("recover --dry-run --salvage"));
        command.map(str::to_owned).ok_or(format!("{report:#}"))
    });
    let plan = user.paste(&command, &[]);
    println!("{}", plan.stdout);
    plan.assert_exit(4, &[]);
    plan.assert_stdout("A complete tree was found");
    let done = user.paste(
        &command.replace("--dry-run", "--yes"),
        &["-ojson", "--wait=3m"],
    );
    done.assert_exit(0, &[]);
    assert_complete(done.json())
}

fn assert_complete(report: Value) -> Value {
    println!("{}", report["salvage"]);
    assert_eq!(report["salvage"]["case"], "complete", "{report:#}");
    assert_eq!(report["loss"]["reason"], "salvaged", "{report:#}");
    report
}

pub fn single_member() -> Outage {
    let outage = Outage::of(LabSpec {
        nodes: 1,
        ..LabSpec::named("recover").members(1)
    });
    outage.lab.run_etcd_with(0, &[SNAPSHOT_COUNT]).unwrap();
    outage.lab.wait_healthy(PATIENCE).unwrap();
    outage
}

fn crash_with_purged_log(outage: &Outage) -> Keys {
    let (lab, data) = (&outage.lab, outage.lab.node(0).data_dir());
    fill_first_segment(
        || lab.etcdctl_on(lab.members()),
        std::slice::from_ref(&data),
    );
    let keys = outage.crash(&[0]);
    purge_first_segment(&data);
    keys
}

/// etcd 3.4.23 in Docker, with no binary but those of its image.
#[test]
fn corrupt_single_member() {
    let outage = single_member();
    let keys = crash_with_purged_log(&outage);
    outage.lab.inject("multiref", 0);
    let refusal = outage.user.expect(&["recover", "--yes"], 3, "no-source");
    refusal.assert_stderr("recover --dry-run --salvage");
    let before = fs::read(outage.lab.node(0).data_dir().join("member/snap/db")).unwrap();

    let report = follow_advice(&outage.user);
    outage.assert_recovered(&[0], &keys);
    let old = outage
        .lab
        .node(0)
        .data_dir()
        .join(report["old_data"].as_str().unwrap());
    assert!(fs::read(old.join("snap/db")).unwrap() == before);
}

pub fn overwrite(path: &Path, offset: u64, bytes: &[u8]) {
    let file = File::options().write(true).open(path).unwrap();
    file.write_all_at(bytes, offset).unwrap();
}

/// The offset of a key in the last segment, at this share of the keys there.
fn key_in_log(data_dir: &Path, percent: usize) -> (PathBuf, u64) {
    let segment = segments(data_dir).pop().unwrap();
    let log = fs::read(&segment).unwrap();
    let key = b"/writer/";
    let used = log.iter().rposition(|byte| *byte != 0).unwrap();
    let offsets: Vec<_> = (0..used).filter(|at| log[*at..].starts_with(key)).collect();
    (segment, offsets[(offsets.len() - 1) * percent / 100] as u64)
}

/// One member is recovered from each of these in turn. The flag says whether the damage takes
/// acknowledged writes with it.
pub fn every_failure() {
    type Damage = fn(&Path, &[u8]);
    let failures: [(&str, bool, Damage); 7] = [
        ("both meta pages lost", false, |data, _| {
            overwrite(&data.join("member/snap/db"), 0, &[0; 8192]);
        }),
        ("older than the raft snapshot", false, |data, old| {
            let snap = data.join("member/snap");
            fs::write(snap.join("db"), old).unwrap();
            let mut older = files(&snap, "snap");
            older.pop();
            older.iter().for_each(|path| fs::remove_file(path).unwrap());
        }),
        ("empty raft snapshots", false, |data, _| {
            for path in files(&data.join("member/snap"), "snap") {
                fs::write(path, "").unwrap();
            }
        }),
        ("no raft snapshot", false, |data, _| {
            for path in files(&data.join("member/snap"), "snap") {
                fs::remove_file(path).unwrap();
            }
        }),
        ("a bad checksum", false, |data, _| {
            let (segment, offset) = key_in_log(data, 1);
            overwrite(&segment, offset, b"?");
        }),
        ("a segment that ends inside a record", true, |data, _| {
            let (segment, offset) = key_in_log(data, 100);
            let file = File::options().write(true).open(segment).unwrap();
            file.set_len(offset).unwrap();
        }),
        (
            "a log that ends before the raft snapshot",
            true,
            |data, _| {
                let (segment, offset) = key_in_log(data, 50);
                overwrite(&segment, offset / 512 * 512, &[0; 1 << 20]);
            },
        ),
    ];
    let outage = single_member();
    let (lab, data) = (&outage.lab, outage.lab.node(0).data_dir());
    for (name, loses_writes, damage) in failures {
        println!("--- {name}");
        fill_first_segment(
            || lab.etcdctl_on(lab.members()),
            std::slice::from_ref(&data),
        );
        let mut keys = outage.writers(&[0]).stop().acknowledged;
        // Taking a snapshot commits the database, so that the copy is not in the middle of a write.
        outage.backup();
        let old = fs::read(data.join("member/snap/db")).unwrap();
        let latest = outage.crash(&[0]);
        purge_first_segment(&data);
        damage(&data, &old);
        if loses_writes {
            let flags = [
                "--salvage",
                "--accept-data-loss",
                "--source",
                &outage.name(0),
            ];
            assert_ne!(outage.user.recover(&flags)["loss"]["kind"], "none");
        } else {
            keys.extend(latest);
            assert_complete(outage.user.recover(&["--salvage"]));
        }
        outage.assert_recovered(&[0], &keys);
    }
}

pub fn systemd() {
    let styles = [Style::Debian, Style::Kubespray, Style::Etcdadm];
    let lab = ServiceLab::up("salvage-units", &styles).unwrap();
    let data_dirs = [0, 1, 2].map(|node| lab.node(node).host_path(styles[node].data_dir()));
    for node in 0..3 {
        let script = format!(
            "mkdir -p /etc/systemd/system/etcd.service.d && cd /etc/systemd/system/etcd.service.d && \
             printf '[Service]\\nEnvironment=ETCD_SNAPSHOT_COUNT={}\\n' > snapshots.conf && \
             systemctl daemon-reload && systemctl restart etcd",
            SNAPSHOT_COUNT.1
        );
        lab.shell(node, &script).unwrap();
        lab.wait_healthy().unwrap();
    }
    fill_first_segment(|| lab.etcdctl(0), &data_dirs);
    let writers = start_writers(&[lab.node(0).client_url()], &lab.client_files());
    let keys = writers.stop().acknowledged;
    for (node, data_dir) in data_dirs.iter().enumerate() {
        lab.corrupt(node).unwrap();
        purge_first_segment(data_dir);
    }
    follow_advice(&operator(&lab));
    lab.wait_healthy().unwrap();
    assert_eq!(lab.member_list(0).unwrap().len(), 3);
    for node in 0..3 {
        assert_eq!(missing(&keys, lab.etcdctl(node)), 0);
    }
}

pub fn kubeadm() {
    let lab = Lab::shared(LabSpec {
        nodes: 1,
        ..LabSpec::kubeadm("salvage").members(1)
    })
    .unwrap();
    let (node, ssh) = (lab.node(0), lab.ssh().wrapper_folder);
    let user = Operator::new(vec![format!("--ssh=ubuntu@{}", node.address)], ssh);
    let kubectl = |words: &str| {
        lab::within(words, 3 * PATIENCE, || {
            let kubectl = lab.kubectl_with(words.split(' '));
            kubectl.attempt()
        })
    };
    lab.run_etcd_with(0, &[SNAPSHOT_COUNT]).unwrap();
    lab.wait_healthy(PATIENCE).unwrap();
    fill_first_segment(|| lab.etcdctl_on([node]), &[node.data_dir()]);
    let tls = [lab.ca(), lab.client_cert(), lab.client_key()];
    let keys = start_writers(&[node.client_url()], &tls)
        .stop()
        .acknowledged;
    for number in 0..5 {
        kubectl(&format!(
            "create secret generic kept-{number} --from-literal=n={number}"
        ));
    }
    kubectl("delete secret kept-0");
    // An object keeps its resource version only if its record is the original one.
    let objects = || {
        kubectl(
            "get secrets,configmaps,namespaces,services,serviceaccounts,clusterroles,clusterrolebindings,roles \
             --all-namespaces -ocustom-columns=KIND:.kind,NAME:.metadata.name,UID:.metadata.uid,VERSION:.metadata.resourceVersion",
        )
    };
    let before = objects();
    assert!(before.contains("kept-4") && !before.contains("kept-0"));
    node.stop_etcd().unwrap();
    purge_first_segment(&node.data_dir());
    lab.inject("multiref", 0);

    follow_advice(&user);
    // The API server may still answer from its cache, until it has taken a write.
    kubectl("create priorityclass after --value=1");
    assert_eq!(objects(), before);
    assert_eq!(missing(&keys, lab.etcdctl_on([node])), 0);
    println!("{} objects are unchanged", before.lines().count() - 1);
}
