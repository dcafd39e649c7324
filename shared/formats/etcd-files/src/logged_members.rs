// SPDX-License-Identifier: Apache-2.0

//! Reconstructs a member list without the database, from a raft snapshot and the write-ahead log.

use std::path::Path;

use crate::raft_snapshot::read_snapshot;
use crate::v2::members_in_snapshot;
use crate::{ChangeKind, FileSource, Member, MemberChange, WalScan, check_wal};

/// Returns the members as of the last committed entry, or `None` if the files do not show them. A member
/// that joined after the last raft snapshot has neither a name nor client URLs.
pub fn logged_members(snap_dir: &Path, wal_dir: &Path) -> Option<Vec<Member>> {
    let (start, mut members) = newest_snapshot(snap_dir).unwrap_or_default();
    let report = check_wal(wal_dir, Some(start), &|_| ()).ok()?;
    let history = WalScan::read(wal_dir, &report).ok()?.history;
    for change in history.member_changes() {
        if start < change.position.index && change.position.index <= history.commit().index {
            apply(change, &mut members);
        }
    }
    // Peers are worth trying even if some are missing, but only a whole log shows that there are none.
    let is_whole = history.offset() <= start && !report.has_damage_in_needed_segments();
    (is_whole || members.len() > 1).then_some(members)
}

/// The index and the members of the newest raft snapshot that can be read.
fn newest_snapshot(directory: &Path) -> Option<(u64, Vec<Member>)> {
    let entries = directory.read_dir().ok()?.flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|name| name.ends_with(".snap")).collect();
    names.sort();
    names.iter().rev().find_map(|name| {
        let file = FileSource::open(&directory.join(name)).ok()?;
        Some((
            read_snapshot(name, &file).index?,
            members_in_snapshot(&file)?,
        ))
    })
}

fn apply(change: &MemberChange, members: &mut Vec<Member>) {
    let id = format!("{:x}", change.member_id);
    // The log also holds the changes that etcd rejected because a peer URL was in use.
    let mut urls = members.iter().flat_map(|member| &member.peer_urls);
    let has_new_urls =
        !change.peer_urls.is_empty() && !urls.any(|url| change.peer_urls.contains(url));
    match (
        change.kind,
        members.iter_mut().find(|member| member.id == id),
    ) {
        (ChangeKind::Remove | ChangeKind::ForcedRemove, _) => {
            members.retain(|member| member.id != id)
        }
        (ChangeKind::Update, Some(member)) => member.peer_urls.clone_from(&change.peer_urls),
        (ChangeKind::AddVoter, Some(member)) => member.is_learner = false,
        (ChangeKind::AddVoter | ChangeKind::AddLearner, None) if has_new_urls => {
            members.push(Member {
                id,
                name: String::new(),
                peer_urls: change.peer_urls.clone(),
                client_urls: Vec::new(),
                is_learner: change.kind == ChangeKind::AddLearner,
            })
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_and_removed_members_are_left_out() {
        let mut members = Vec::new();
        for (kind, member_id, url) in [
            (ChangeKind::AddVoter, 1, Some("a")),
            (ChangeKind::AddLearner, 2, Some("b")),
            (ChangeKind::AddLearner, 3, Some("b")),
            (ChangeKind::AddVoter, 2, None),
            (ChangeKind::AddVoter, 3, None),
            (ChangeKind::AddLearner, 4, Some("c")),
            (ChangeKind::Remove, 1, None),
        ] {
            let change = MemberChange {
                position: crate::EntryPosition::default(),
                member_id,
                kind,
                peer_urls: Vec::from_iter(url.map(str::to_owned)),
            };
            apply(&change, &mut members);
        }
        let roles = Vec::from_iter(members.iter().map(|it| (it.id.as_str(), it.is_learner)));
        assert_eq!(roles, [("2", false), ("4", true)]);
    }
}
