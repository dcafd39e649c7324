// SPDX-License-Identifier: Apache-2.0

//! Turns the inventory of a data directory into items for the gate.

use base::error::ShownError;
use etcd_files::inventory::{Fate, FileSet, Inventory, Scope};
use machine::Machine;
use model::{ClusterId, MemberId};
use recovery::gate::{Exemption, Files, Item, Reading};

use super::workspace::with_io_timeout;

/// A directory of backups must not delay a recovery for long. These limits apply only to files that stay in place.
const MAX_SETS: usize = 16;
const MAX_BYTES: u64 = 2 << 30;

/// What ties a file to the cluster that is repaired.
#[derive(Default)]
pub(crate) struct ClusterMarks {
    pub peer_urls: Vec<String>,
    pub members: Vec<MemberId>,
    pub clusters: Vec<ClusterId>,
}

impl ClusterMarks {
    /// Another etcd, such as the one for events, can keep its data beside this one's. Only a member list shows that.
    fn rule_out(&self, set: &FileSet) -> bool {
        let is_known = |member: &etcd_files::Member| {
            member
                .peer_urls
                .iter()
                .any(|url| self.peer_urls.contains(url))
                || member.id.parse().is_ok_and(|id| self.members.contains(&id))
        };
        let has_cluster_id = set
            .log_identity
            .is_some_and(|it| self.clusters.contains(&ClusterId(it.cluster_id)));
        !set.members.is_empty() && !set.members.iter().any(is_known) && !has_cluster_id
    }
}

pub(crate) async fn take_inventory(
    machine: &dyn Machine,
    scope: &Scope,
) -> Result<Inventory, ShownError> {
    let inventory = with_io_timeout(machine.inventory(scope)).await;
    inventory.map_err(|error| {
        ShownError::unknown(format!("cannot list etcd's files on {}", machine.name()))
            .caused_by(error)
    })
}

/// Returns an item for everything in the inventory, with its files if it has yet to be compared.
pub(crate) fn items<'i>(
    member: &str,
    inventory: &'i Inventory,
    marks: &ClusterMarks,
) -> Vec<(Item, Option<&'i FileSet>)> {
    let item = |path: &str, fate, reading| Item {
        member: member.to_owned(),
        files: Files::Other {
            path: path.to_owned(),
            fate,
        },
        reading,
    };
    let unread = |reason: &str| Reading::Unreadable {
        reason: reason.to_owned(),
        sign: None,
    };
    let (mut items, mut sets, mut bytes) = (Vec::new(), 0, 0);
    for set in &inventory.sets {
        let reading = match set.fate {
            Fate::SetAside => Reading::NotCompared,
            Fate::GivenUpEarlier | Fate::Scratch => Reading::Exempt(Exemption::GivenUp),
            Fate::LeftInPlace if marks.rule_out(set) => Reading::Exempt(Exemption::Unrelated),
            Fate::LeftInPlace if sets >= MAX_SETS || bytes >= MAX_BYTES => {
                unread("only the newest copies and backups are read")
            }
            Fate::LeftInPlace => {
                (sets, bytes) = (sets + 1, bytes + set.bytes);
                Reading::NotCompared
            }
        };
        let files = matches!(reading, Reading::NotCompared).then_some(set);
        items.push((item(&set.path, set.fate, reading), files));
    }
    for file in inventory
        .unread
        .iter()
        .filter(|it| matches!(it.fate, Fate::SetAside | Fate::LeftInPlace))
    {
        items.push((item(&file.path, file.fate, unread(&file.reason)), None));
    }
    items
}

pub(crate) fn unreadable(error: &ShownError) -> Reading {
    Reading::unreadable(
        error
            .causes()
            .last()
            .map_or(error.message(), String::as_str),
    )
}
