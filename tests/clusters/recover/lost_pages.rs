// SPDX-License-Identifier: Apache-2.0

//! Members whose disks lost recent pages, although their trees are well formed and etcd starts.

#[path = "../../programs/db/branch.rs"]
mod branch;

use std::fs;

use lab::eventually;

use crate::recover::operator::etcdutl;
use crate::recover::outage::Outage;

const PAGE_BYTES: usize = 4096;

fn number<const BYTES: usize>(file: &[u8], at: usize) -> usize {
    let mut bytes = [0; 8];
    bytes[..BYTES].copy_from_slice(&file[at..at + BYTES]);
    u64::from_le_bytes(bytes) as usize
}

/// Unlinks a leaf of the bucket `key` from the last branch page, as an earlier content of that page
/// would. `leaves_after` is the number of leaves that follow it.
fn unlink_leaf(outage: &Outage, node: usize, leaves_after: usize) {
    let path = outage.lab.node(node).data_dir().join("member/snap/db");
    let mut file = fs::read(&path).unwrap();
    let count = |page: usize| number::<2>(&file, page + 10);
    let element = |page: usize, index: usize| page + 16 + 16 * index;
    let child = |page, index| number::<8>(&file, element(page, index) + 8) * PAGE_BYTES;
    let is_branch = |page: usize| file[page + 8] == 1;
    let metas = [0, PAGE_BYTES].into_iter();
    let meta = metas.max_by_key(|meta| number::<8>(&file, meta + 64));
    let root = number::<8>(&file, meta.unwrap() + 32) * PAGE_BYTES;
    let leaves = match is_branch(root) {
        true => (0..count(root)).map(|index| child(root, index)).collect(),
        false => vec![root],
    };
    let name = leaves
        .into_iter()
        .flat_map(|leaf| (0..count(leaf)).map(move |index| element(leaf, index)))
        .map(|element| element + number::<4>(&file, element + 4))
        .find(|name| file[*name..].starts_with(b"key"));
    let mut branch = number::<8>(&file, name.unwrap() + 3) * PAGE_BYTES;
    while is_branch(child(branch, count(branch) - 1)) {
        branch = child(branch, count(branch) - 1);
    }
    let kept = count(branch) - 1;
    branch::remove_child(&mut file[branch..][..PAGE_BYTES], kept - leaves_after);
    fs::write(path, file).unwrap();
}

#[test]
fn health_and_recover_do_not_trust_a_database_that_lost_pages() {
    let outage = Outage::new();
    let (lab, user) = (&outage.lab, &outage.user);
    outage.writers(&[0, 1, 2]).stop();
    let restart_damaged = |node: usize, leaves_after: usize| {
        let etcdctl = || lab.etcdctl_on([lab.node(node)]);
        let wait_for_read = || {
            let read = || etcdctl().args(["get", "x"]).ok();
            eventually("a read", || read().map_err(|error| error.to_string()));
        };
        wait_for_read();
        // A snapshot makes the member commit, so that no replay can bring the records back.
        let snapshot = user.account.file("snapshot.db");
        etcdctl().args(["snapshot", "save"]).arg(snapshot).succeed();
        outage.kill(&[node]);
        unlink_leaf(&outage, node, leaves_after);
        lab.node(node).start_etcd().unwrap();
        wait_for_read();
    };
    let assert_health_blames = |node: Option<usize>, id: &str| {
        // A member that lost writes and answers late is left out of the hashes, so no majority agrees.
        eventually(id, || {
            let report = user.health();
            assert_ne!(report["verdict"], "healthy", "{report:#}");
            let mut findings = report["findings"].as_array().unwrap().iter();
            let is_blamed = findings.any(|it| {
                it["id"] == id
                    && it["subject"]["name"].as_str()
                        == node.map(|node| outage.name(node)).as_deref()
            });
            is_blamed.then_some(()).ok_or_else(|| format!("{report:#}"))
        });
    };
    let leader = lab.leader().unwrap();
    let (with_gap, without_end) = ((leader + 1) % 3, (leader + 2) % 3);

    restart_damaged(without_end, 0);
    assert_health_blames(Some(without_end), "revision-mismatch");
    restart_damaged(with_gap, 3);
    // All three now differ, so only the files show which one is right.
    assert_health_blames(None, "hash-mismatch");

    outage.kill(&[0, 1, 2]);
    let words = ["recover", "--dry-run", "-ojson", &etcdutl()];
    let plan = user.expect(&words, 4, "recover-plan").json();
    assert_eq!(plan["candidates"][leader]["is_intact"], true);
    for (node, fault) in [
        (with_gap, "revisions missing"),
        (without_end, "applied write missing"),
    ] {
        let member = &plan["candidates"][node];
        assert!(member["is_intact"] == false && member["database"].is_null());
        assert!(member["problems"].to_string().contains(fault), "{member}");
    }
    let source = format!("on the database of {}", outage.name(leader));
    assert!(plan["source"].as_str().unwrap().ends_with(&source));
}
