// SPDX-License-Identifier: Apache-2.0
//! `etcdctl snapshot restore`.

use std::fs::{self, File};
use std::path::Path;

use incidents::script::Release;

use super::membership::Membership;
use super::server::Settings;
use super::store::Store;
use super::wal::{HardState, Identity, Snapshot, SnapshotMetadata, Wal};

pub fn restore_snapshot(snapshot: &Path, settings: &Settings) -> Result<(), String> {
    let token = settings
        .flags
        .get("initial-cluster-token")
        .map_or("etcd-cluster", String::as_str);
    let membership = Membership::initial(settings.get("initial-cluster"), token);
    let own = membership
        .named(settings.get("name"))
        .ok_or("couldn't find local name")?;
    let mut store = Store::read(snapshot).map_err(|_| "invalid database")?;
    let index = membership.members.len() as u64;
    store.set_consistent_index(index);
    // etcd 3.4 leaves the old member list in the database, and uses only that of the raft snapshot.
    if settings.release > Release::V3_4_23 {
        store.change_bucket("members").clear();
        store.change_bucket("members_removed").clear();
        store.set("meta", "term", 1_u64.to_be_bytes());
        for (id, member) in &membership.members {
            store.set(
                "members",
                format!("{id:x}"),
                serde_json::to_vec(member).unwrap(),
            );
        }
    }
    if let Ok(amount) = settings.get("bump-revision").parse() {
        store.bump(amount);
    }
    let snap_dir = settings.path("member/snap");
    fs::create_dir_all(&snap_dir).unwrap();
    store.write(&File::create(snap_dir.join("db")).unwrap());

    let identity = Identity {
        member: own.id,
        cluster: membership.derived_cluster_id(),
    };
    let mut wal = Wal::create(&settings.path("member/wal"), identity);
    let state = HardState {
        term: 1,
        vote: membership.voters()[0],
        commit: index,
    };
    wal.save(state, &membership.bootstrap_entries(settings.release));
    let snapshot = Snapshot {
        v2_store: membership.to_v2_store(),
        metadata: SnapshotMetadata {
            conf_state: membership.conf_state(),
            index,
            term: 1,
        },
    };
    snapshot.save(&snap_dir);
    wal.save_snapshot(snapshot.position());
    Ok(())
}
