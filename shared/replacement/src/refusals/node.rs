// SPDX-License-Identifier: Apache-2.0

//! The target's node: found by the node access, which puts them into [`NodeView::obstacles`].
//!
//! [`NodeView::obstacles`]: crate::world::NodeView

use super::certificate;
use super::kind::{Refusal, RefusalKind};
use crate::options::Options;
use crate::world::World;

pub(super) const KINDS: &[RefusalKind] = &[
    RefusalKind {
        id: "no-helper",
        title: "no helper program for the node's architecture is built in",
        why: "the node's files are reached with it",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "helper-failed",
        title: "the helper program could not run on the node",
        why: "what cannot be looked at cannot be set aside safely",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "data-symlink",
        title: "the data folder or `member` is a symbolic link",
        why: "renaming the link would leave the data behind under its own name",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "data-mount-point",
        title: "`member` or the WAL folder is a mount point",
        why: "a mount point cannot be renamed",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "data-not-writable",
        title: "nothing can be created, renamed or removed beside the data",
        why: "it would be found out after the member was removed",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "aside-dir",
        title: "the folder of `--aside-dir` cannot take the old data",
        why: "it has to be there, on another file system than the data, with room for it: else that would be found out after the member was removed",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "data-not-copyable",
        title: "with `--aside-dir`: the data folder holds links, sockets or files that cannot be removed",
        why: "their copy would be something else, and the original is removed after it",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "data-in-use",
        title: "another process holds the database",
        why: "its data must not be moved under it, and the new etcd would wait for it for ever",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "config-file",
        title: "etcd's settings stand in a config file that cannot be changed safely",
        why: "the new start must say `existing` and the live list",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "no-room",
        title: "there is no room for the new member's data",
        why: "the set-aside data stays, and the new member receives a full copy",
        override_flag: Some("--even-if-no-room"),
        check: Some(no_room),
    },
    RefusalKind {
        id: "auto-remove",
        title: "the container removes itself when it stops (--rm)",
        why: "stopping it would delete it and its anonymous volumes",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "held-by-a-service",
        title: "a service may hold the container",
        why: "it would see the container end, and remove and make it again in the middle of the replacement",
        override_flag: Some("--even-if-held"),
        check: None,
    },
    RefusalKind {
        id: "compose-project",
        title: "the container is of a compose project",
        why: "the old container is kept with the project's labels, which no engine can change: `docker compose restart` or `up` could start both on the same data",
        override_flag: Some("--even-if-compose"),
        check: None,
    },
    RefusalKind {
        id: "referring-containers",
        title: "other containers use this one's network, processes, volumes or links",
        why: "they would keep pointing at the old container",
        override_flag: Some("--even-if-referred-to"),
        check: None,
    },
    RefusalKind {
        id: "extra-manifest",
        title: "the kubelet's folder holds another manifest of etcd, such as `etcd.yaml.backup`",
        why: "the kubelet runs every file there, and that one would take the place of the replaced member with the old settings",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "manifest-edited",
        title: "somebody has changed the kubelet's folder meanwhile",
        why: "the plan was made from another manifest, or two of them claim to be right",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "manifest-folder",
        title: "the kubelet's folder is not a plain folder, or holds etcd's manifest as a link",
        why: "a manifest is kept from running, and put back, by renaming it on one file system",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "kubelet-silent",
        title: "the pod stays although its manifest was taken away",
        why: "its kubelet does not look: it would not start the new member either",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "not-ours-to-change",
        title: "the member is looked after by an operator, a distribution or a service manager",
        why: "what the tool wrote would be overwritten, or fought over",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "no-right",
        title: "the account may not make the helper pod",
        why: "the node's files are reached with it",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "not-admitted",
        title: "an admission turns the helper pod down",
        why: "the node's files are reached with it",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "always-pull-images",
        title: "AlwaysPullImages would make the node pull the helper's image",
        why: "nothing is pulled that the user did not name",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "no-helper-image",
        title: "the helper's image is not on the node",
        why: "nothing is pulled that the user did not name",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "helper-not-started",
        title: "the kubelet does not start the helper pod",
        why: "what cannot be looked at cannot be set aside safely; a kubelet that does not answer would not start the new member either",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "node-not-ready",
        title: "the kubelet of the target's node is not heard of",
        why: "its etcd may still run, and without its kubelet nothing ends or starts the pod",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "own-api-server",
        title: "the kubeconfig, or the kubelet of the target's node, speaks to that node's own API server",
        why: "it stops answering together with that node's etcd: the replacement could neither go on nor be put back through the API",
        override_flag: None,
        check: None,
    },
    RefusalKind {
        id: "certificate-address",
        title: "the member's certificate does not name its address, or has expired",
        why: "the other members would refuse it when it comes back",
        override_flag: Some("--even-if-certificate"),
        check: Some(certificate::check),
    },
];

/// A segment of the write-ahead log, and the next one preallocated (etcd, wal/wal.go: `SegmentSizeBytes`).
const WAL_BYTES: u64 = 2 * 64_000_000;

fn no_room(world: &World, _: &Options) -> Option<Refusal> {
    let data = &world.node.data;
    if data.in_container_layer || data.total_bytes == 0 || !data.member_present {
        return None;
    }
    let database = world
        .most_advanced()
        .and_then(|peer| Some(peer.seen.status.value()?.db_size_bytes))
        .and_then(|bytes| u64::try_from(bytes).ok())
        .unwrap_or(0);
    let has_left = world.old_data_has_left();
    // With `--aside-dir` the old log makes room.
    let stays = !has_left && data.aside.is_none();
    let for_wal = data.wal_free_bytes.filter(|_| stays);
    if let Some(free) = for_wal.filter(|free| *free < WAL_BYTES) {
        let dir = data.wal_dir.as_deref().unwrap_or_default();
        return Some(Refusal::new(
            format!(
                "{} MB are free beside the write-ahead log \"{dir}\" of {}, {} MB are needed",
                free / 1_000_000,
                world.node.place,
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
        Refusal::new(
            format!(
                "{} MB {} free beside the data of {}, about {} MB are needed",
                room / 1_000_000,
                if leaves > 0 { "would be" } else { "are" },
                world.node.place,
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
