// SPDX-License-Identifier: Apache-2.0

//! Refusals of worlds that only a bug, a bad network or a bad disk makes: the members are real, a
//! proxy before them alters what they say.

use std::sync::Mutex;

use crate::replace::etcd_proxy::{Altered, EtcdProxy};
use crate::replace::refusals::assert_refused;
use crate::replace::stand::Stand;

const TARGET: usize = 1;

/// The same bytes with `from` replaced by `to` of the same length, so that all lengths stay true.
fn replaced(mut bytes: Vec<u8>, from: &str, to: &str) -> Vec<u8> {
    assert_eq!(from.len(), to.len());
    let mut at = 0;
    while at + from.len() <= bytes.len() {
        if &bytes[at..at + from.len()] == from.as_bytes() {
            bytes[at..at + to.len()].copy_from_slice(to.as_bytes());
        }
        at += 1;
    }
    bytes
}

/// A refusal changes nothing, so these checks share one broken member.
#[test]
fn altered_responses_are_refused() {
    let stand = Stand::broken("multiref", TARGET);
    two_entries_of_one_peer_url(&stand);
    no_survivor_tells_its_version(&stand);
    survivors_two_minor_versions_apart(&stand);
    a_survivor_that_does_not_tell_its_hash(&stand);
    a_snapshot_that_breaks_off(&stand);
    a_snapshot_with_a_wrong_bit(&stand);
    survivors_with_different_lists(&stand);
}

fn two_entries_of_one_peer_url(stand: &Stand) {
    let [one, other] = [0, 2].map(|node| stand.lab.node(node).peer_url());
    let proxy = EtcdProxy::altering(&stand.lab, move |_, name, bytes| {
        Altered::Whole(match name {
            "MemberList" => replaced(bytes, &other, &one),
            _ => bytes,
        })
    });
    assert_refused(stand, &stand.name(TARGET), "duplicate-peer-urls", 0, TARGET);
    drop(proxy);
}

/// A survivor that still holds an entry which the others removed (etcd#20967).
fn survivors_with_different_lists(stand: &Stand) {
    let old = Mutex::new(None);
    let proxy = EtcdProxy::altering(&stand.lab, move |node, name, bytes| {
        Altered::Whole(match (node, name) {
            (2, "MemberList") => old.lock().unwrap().get_or_insert(bytes).clone(),
            _ => bytes,
        })
    });
    // From now on that is what it tells.
    stand.lab.member_list(2).unwrap();
    stand.lab.remove_member(TARGET).unwrap();
    assert_refused(stand, &stand.name(TARGET), "lists-differ", 0, TARGET);
    drop(proxy);
}

fn no_survivor_tells_its_version(stand: &Stand) {
    let version = stand.lab.etcd_version().to_owned();
    let proxy = EtcdProxy::altering(&stand.lab, move |_, name, bytes| {
        Altered::Whole(match name {
            "Status" => replaced(bytes, &version, &"?".repeat(version.len())),
            _ => bytes,
        })
    });
    assert_refused(stand, &stand.name(TARGET), "version-unknown", 0, TARGET);
    drop(proxy);
}

fn survivors_two_minor_versions_apart(stand: &Stand) {
    let version = stand.lab.etcd_version().to_owned();
    let newer = version.replacen("3.4.", "3.6.", 1);
    assert_ne!(version, newer);
    let expected = newer.clone();
    let proxy = EtcdProxy::altering(&stand.lab, move |node, name, bytes| {
        Altered::Whole(match (node, name) {
            (2, "Status") => replaced(bytes, &version, &newer),
            _ => bytes,
        })
    });
    let said = assert_refused(stand, &stand.name(TARGET), "version-skew", 0, TARGET);
    assert!(said.contains(&expected), "{said}");
    drop(proxy);
}

/// Silence is no agreement.
fn a_survivor_that_does_not_tell_its_hash(stand: &Stand) {
    let proxy = EtcdProxy::altering(&stand.lab, |node, name, bytes| match (node, name) {
        (2, "HashKV") => Altered::Cut(Vec::new()),
        _ => Altered::Whole(bytes),
    });
    let said = assert_refused(stand, &stand.name(TARGET), "hash-unknown", 0, TARGET);
    assert!(said.contains("--even-if-not-compared"), "{said}");
    drop(proxy);
}

fn a_snapshot_that_breaks_off(stand: &Stand) {
    let proxy = EtcdProxy::altering(&stand.lab, |_, name, mut bytes| match name {
        "Snapshot" => {
            bytes.truncate(bytes.len() / 2);
            Altered::Cut(bytes)
        }
        _ => Altered::Whole(bytes),
    });
    assert_refused(stand, &stand.name(TARGET), "snapshot-failed", 0, TARGET);
    drop(proxy);
}

/// One bit of it is another one than was sent.
fn a_snapshot_with_a_wrong_bit(stand: &Stand) {
    let proxy = EtcdProxy::altering(&stand.lab, |_, name, mut bytes| {
        if name == "Snapshot" {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
        }
        Altered::Whole(bytes)
    });
    assert_refused(stand, &stand.name(TARGET), "snapshot-damaged", 0, TARGET);
    drop(proxy);
}
