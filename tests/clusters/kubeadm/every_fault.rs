// SPDX-License-Identifier: Apache-2.0
//! Every fault of the kit on a control-plane node, seen with nothing but a kubeconfig.

use lab::fault::Fault;

use crate::kubeadm::Scenario;
use crate::kubeadm::stand::Stand;

/// Fault, and the top finding. What the API does not show itself (another process on a port, a folder's rights) is
/// known from what etcd says in its pod's log.
const TOP: &[(&str, &str)] = &[
    ("multiref", "db-multiref"),
    ("page-beyond-end", "db-sigbus"),
    // The bbolt of etcd 3.5.30 checks a page's number before its bounds and its type.
    ("page-oob", "db-pageid"),
    ("page-zeroed", "db-pageid"),
    ("meta-both", "db-open"),
    ("db-truncated", "db-sigbus"),
    ("db-locked", "db-locked"),
    ("wal-record", "wal-crc"),
    ("wal-tail", "raft-tocommit"),
    ("wal-head", "unlisted-fatal"),
    // kubeadm's manifest names the members that there were when this one joined.
    ("wal-missing", "count-unequal"),
    ("stale-data-after-removal", "member-removed"),
    ("wiped-new-other-list", "cluster-id-mismatch"),
    ("wrong-peer-url", "peerurl-nomatch"),
    ("name-not-in-list", "name-not-in-list"),
    ("foreign-single-member", "foreign-cluster"),
    ("leftover-force-new-cluster", "force-new-cluster-left"),
    ("force-new-cluster-fired", "force-new-cluster-left"),
    ("member-added-never-started", "member-unstarted"),
    ("learner-stuck", "learner-stalled"),
    ("port-taken", "bind"),
    ("datadir-not-writable", "perm"),
    ("disk-read-only", "disk-ro"),
    ("disk-full", "disk-full"),
    ("slow-disk", "disk-slow"),
    ("nospace-alarm", "alarm-nospace"),
    ("diverged-data", "hash-mismatch"),
    ("cert-expired", "cert-expired"),
    ("cert-foreign", "cert-foreign"),
    ("node-link-down", "member-unreachable"),
    ("node-drop", "member-unreachable"),
    // To the API a paused container runs.
    ("process-paused", "member-no-answer"),
    ("one-down", "static-pod-missing"),
];

/// Without a quorum there is no API that could show anything: see `outages`.
const WITHOUT_API: &[&str] = &["two-down", "three-down"];

pub fn all() -> Vec<Scenario> {
    let kit = Fault::all().iter().map(|fault| fault.name);
    let all = kit.filter(|fault| !WITHOUT_API.contains(fault));
    let scenario =
        |fault: &'static str| -> Scenario { (fault.to_owned(), Box::new(move || named(fault))) };
    all.map(scenario).collect()
}

fn named(fault: &str) -> Stand {
    let stand = Stand::for_helper_pods(1);
    stand.lab.inject(fault, 1);
    stand.wait_served();
    let (code, report) = stand.health(&[]);
    let found = report["findings"].as_array().unwrap();
    let ids: Vec<&str> = found.iter().filter_map(|one| one["id"].as_str()).collect();
    eprintln!("{fault}: {code:?} {ids:?}");
    let (_, top) = TOP.iter().find(|(name, _)| *name == fault).unwrap();
    assert_eq!(ids.first(), Some(top), "{fault}: {found:#?}");
    drop(stand);
    // Heals the lab.
    Stand::new()
}
