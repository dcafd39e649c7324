// SPDX-License-Identifier: Apache-2.0
//! The names and labels of a rehearsal's Docker resources. `id` is the rehearsal's id.

use jiff::Timestamp;

/// The label on all of a rehearsal's resources. Its value is the rehearsal's id.
pub const LABEL: &str = "io.kubectl-etcd.rehearsal";

/// Returns an id such as `1125t100000p42`, from the date, the time and the process id. It is unique on this
/// machine, sorts by time and is valid in names.
pub fn new_id() -> String {
    let now = Timestamp::now().strftime("%m%dt%H%M%S").to_string();
    format!("{now}p{}", std::process::id())
}

/// `label=id`, for filters.
pub fn label(id: &str) -> String {
    format!("{LABEL}={id}")
}

/// Returns the name prefix of a rehearsal's resources.
pub fn prefix(id: &str) -> String {
    format!("rehearsal-{id}-")
}

pub fn network(id: &str) -> String {
    format!("{}net", prefix(id))
}

/// Returns the name of a member, its container, its host and its volume. Numbers start at 1.
pub fn member(id: &str, number: usize) -> String {
    format!("{}{number}", prefix(id))
}

/// Returns the name of the volume that holds the snapshot during a restore.
pub(crate) fn snapshot_volume(id: &str) -> String {
    format!("{}snapshot", prefix(id))
}
