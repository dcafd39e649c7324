// SPDX-License-Identifier: Apache-2.0

use jiff::Timestamp;

/// Label on everything that a rehearsal makes; its value is the rehearsal's id.
pub const LABEL: &str = "io.kubectl-etcd.rehearsal";

/// An id that no other rehearsal of this machine has: sorts by time and is fit for names.
pub fn new_id() -> String {
    let now = Timestamp::now().strftime("%m%dt%H%M%S").to_string();
    format!("{now}p{}", std::process::id())
}

/// `label=id`, for filters.
pub fn label(id: &str) -> String {
    format!("{LABEL}={id}")
}

/// What the names of everything of one rehearsal begin with.
pub fn prefix(id: &str) -> String {
    format!("rehearsal-{id}-")
}

/// Its network.
pub fn network(id: &str) -> String {
    format!("{}net", prefix(id))
}

/// A member, from 1: also its container, its host name in the network, and its volume.
pub fn member(id: &str, number: usize) -> String {
    format!("{}{number}", prefix(id))
}

/// The volume that the snapshot lies on while it is restored.
pub(crate) fn snapshot_volume(id: &str) -> String {
    format!("{}snapshot", prefix(id))
}
