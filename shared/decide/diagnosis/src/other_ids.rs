// SPDX-License-Identifier: Apache-2.0

//! The ids that reports print although they are neither findings nor refusals.

pub(crate) struct OtherId {
    pub(crate) id: &'static str,
    pub(crate) title: &'static str,
    pub(crate) remedy: &'static str,
}

macro_rules! other_ids {
    ($($id:literal: $title:literal, $remedy:literal;)*) => {
        &[$(OtherId { id: $id, title: $title, remedy: $remedy }),*]
    };
}

/// The blockers of an upgrade, and the reasons why one of many clusters could not be checked.
pub(crate) const OTHER_IDS: &[OtherId] = other_ids! {
    "unhealthy": "the cluster is not healthy enough for an upgrade", "Repair it first.";
    "patch-too-old": "a member's patch release is too old for the upgrade",
        "Install the latest patch release of its minor version first.";
    "removed-flag": "the target of the upgrade rejects a flag", "Remove or replace the flag.";
    "ignored-setting": "the target of the upgrade ignores a setting", "Remove or replace the setting.";
    "skips-minor": "the upgrade would skip a minor version", "Upgrade one minor version at a time.";
    "downgrade": "the target is older than a member's version", "Name the next minor version.";
    "damaged": "the files to upgrade are damaged", "Repair the member first.";
    "v2-keys": "the v2 store has content that blocks the upgrade",
        "Migrate the data that you need, and delete the v2 keys, users and roles.";
    "v2-wal": "the write-ahead log has v2 requests that block the upgrade",
        "Stop all v2 clients, and wait for the next raft snapshot.";
    "member-lists-differ": "the v2 and v3 stores list different members",
        "Run the latest release of etcd 3.5, which repairs this when it starts.";
    "login-required": "the credentials have expired, or their plugin failed",
        "Log in, so that `kubectl get nodes` works in that context.";
    "api-forbidden": "the user lacks permissions", "Grant the roles that `kubectl etcd-health --rbac` prints.";
    "api-unreachable": "the API server does not respond",
        "A lost quorum can cause this. Check etcd with `kubectl etcd-health --ssh USER@NODE`.";
    "api-without-etcd": "the API server cannot reach etcd",
        "Check etcd with `kubectl etcd-health --ssh USER@NODE`.";
    "check-timeout": "the check of one context took too long", "Check that context alone.";
    "settings-ambiguous": "two contexts map to one settings file", "Rename one of the contexts.";
    "check-failed": "the check of one context failed", "Check that context alone to see the error.";
};
