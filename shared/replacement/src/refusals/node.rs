// SPDX-License-Identifier: Apache-2.0

//! The target's node: found by the node access, which puts them into [`NodeView::obstacles`].
//!
//! [`NodeView::obstacles`]: crate::node_view::NodeView

use super::certificate;
use super::{Check, Refusal};
use crate::options::Options;
use crate::state::ReplacementState;
use diagnosis::model::RefusalId;

pub(super) const CHECKS: &[Check] = &[no_room, certificate::check];

/// A segment of the write-ahead log, and the next one preallocated (etcd, wal/wal.go: `SegmentSizeBytes`).
const WAL_BYTES: u64 = 2 * 64_000_000;

fn no_room(state: &ReplacementState, _: &Options) -> Option<Refusal> {
    let data = &state.node.data;
    if data.in_container_layer || data.total_bytes == 0 || !data.member_present {
        return None;
    }
    let database = state
        .most_advanced()
        .and_then(|peer| Some(peer.seen.status.value()?.db_size_bytes))
        .and_then(|bytes| u64::try_from(bytes).ok())
        .unwrap_or(0);
    let has_left = state.old_data_has_left();
    // With `--aside-dir` the old log makes room.
    let stays = !has_left && data.aside.is_none();
    let for_wal = data.wal_free_bytes.filter(|_| stays);
    if let Some(free) = for_wal.filter(|free| *free < WAL_BYTES) {
        let dir = data.wal_dir.as_deref().unwrap_or_default();
        return Some(Refusal::new(
            RefusalId::NoRoom,
            format!(
                "{} MB are free beside the write-ahead log \"{dir}\" of {}, {} MB are needed",
                free / 1_000_000,
                state.node.place,
                WAL_BYTES / 1_000_000
            ),
            "make room there first: the old log is kept and the new member begins one of its own",
        ));
    }
    // The database, once while it is received and once as it stands.
    let needed = database.saturating_mul(2).saturating_add(WAL_BYTES);
    let aside = data.aside.as_ref().filter(|_| !has_left);
    let leaves = aside.map_or(0, |aside| aside.frees_bytes);
    // What the new member has received already takes no more room.
    let received = if has_left { data.disk_bytes } else { 0 };
    let room = data
        .free_bytes
        .saturating_add(leaves)
        .saturating_add(received);
    (room < needed).then(|| {
        Refusal::new(RefusalId::NoRoom,
            format!(
                "{} MB {} free beside the data of {}, about {} MB are needed",
                room / 1_000_000,
                if leaves > 0 { "would be" } else { "are" },
                state.node.place,
                needed.div_ceil(1_000_000)
            ),
            if data.aside.is_some() {
                "make room there first: the new member receives a full copy of the others' data"
            } else {
                "make room there first: the old data is kept and the new member receives a full copy; or \
                 let the old data go to another disk of the node with `--aside-dir FOLDER`"
            },
        )
    })
}
