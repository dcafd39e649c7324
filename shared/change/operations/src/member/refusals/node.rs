// SPDX-License-Identifier: Apache-2.0

//! Whether the node can run the new member: its lock, its etcd version and its disk space.

use diagnosis::blockers::Candidate;
use engine::Options;
use member_manager::view::LockHolder;
use model::releases::{flag_removed_in, minimum_before_upgrade_to};
use planner::{Refusal, RefusalId};

use crate::abandon::lock_file_refusal;
use crate::member::state::{TargetProcess, TargetState};

const MB: u64 = 1_000_000;
/// One WAL segment and the preallocated next one (`SegmentSizeBytes` in etcd's wal.go).
const WAL_BYTES: u64 = 2 * 64 * MB;

/// Refuses if another operation (a run) holds the lock key in etcd, or the lock file on the node.
pub(super) fn check_other_run(state: &TargetState, options: &Options) -> Option<Refusal> {
    let own_run = state.unfinished_run.as_ref().map(|run| &run.run);
    let is_other = |holder: &&LockHolder| Some(&holder.run) != own_run;
    if let Some(holder) = state.node.lock.as_ref().filter(is_other) {
        return Some(lock_file_refusal(holder, &state.node, options));
    }
    let holder = state.foreign_lock.as_ref().filter(is_other)?;
    Some(holder.refusal().with_commands([options.command("status")]))
}

/// Refuses an etcd binary that is too old or too new for the oldest of the other healthy voters.
pub(super) fn check_version(state: &TargetState, candidate: &Candidate<'_>) -> Option<Refusal> {
    let place = &state.node.place;
    let Some(installed) = state.node.etcd_version else {
        // A resumed run checked the version when it began, and the pod may be gone since.
        let is_needed =
            state.unfinished_run.is_none() && state.process_state() != TargetProcess::Absent;
        let sentence = format!("cannot run `etcd --version` for {place}");
        let remedy = "Check that its etcd version matches the cluster's.";
        return is_needed.then(|| Refusal::new(RefusalId::ImageVersionUnknown, sentence, remedy));
    };
    let oldest = candidate.survivor_versions().min()?;
    let mut sentence = format!("{place} has etcd {installed}, but the cluster runs {oldest}");
    let id = if installed.minor_pair() < oldest.minor_pair() {
        RefusalId::ImageTooOld
    } else if installed.skips_a_minor_from(oldest) {
        RefusalId::ImageTooNew
    } else if state.node.joins_itself
        && state.node.reset.is_none()
        && model::releases::RANCHER_UPGRADES_FROM.contains(oldest)
    {
        return None;
    } else {
        let minimum = minimum_before_upgrade_to(installed).filter(|minimum| oldest < *minimum)?;
        sentence += &format!(" and needs at least {minimum} for that upgrade");
        RefusalId::ImageTooNew
    };
    let remedy = format!(
        "It needs etcd {oldest}, so first {}.",
        state.node.wording.change_image
    );
    Some(Refusal::new(id, sentence, remedy))
}

/// Refuses flags that the installed etcd no longer has, except `forbidden_flags`, which are removed anyway.
pub(super) fn check_flags(state: &TargetState) -> Option<Refusal> {
    let (node, version) = (&state.node, state.node.etcd_version?);
    let flags: Vec<_> = node
        .settings
        .on_command_line
        .iter()
        .filter(|flag| !node.forbidden_flags.contains(flag))
        .filter(|flag| flag_removed_in(flag).is_some_and(|removed| removed <= version))
        .map(|flag| format!("--{flag}"))
        .collect();
    let sentence = format!("etcd {version} does not start with {}", flags.join(", "));
    let remedy = format!(
        "Remove these flags from {}. The member may then start with its existing data.",
        node.place
    );
    (!flags.is_empty()).then(|| Refusal::new(RefusalId::UnsupportedFlags, sentence, remedy))
}

/// Refuses if the data disk, or a separate WAL disk, has no room for the new member.
pub(super) fn check_disk_space(state: &TargetState) -> Option<Refusal> {
    let (data, has_new_data) = (&state.node.data, state.has_successor_data());
    let refusal = |directory: &str, free: u64, needed: u64| {
        let (free, needed) = (free / MB, needed.div_ceil(MB));
        let sentence = format!(
            "\"{directory}\" of {} has room for {free} MB, but about {needed} MB are needed",
            state.node.place
        );
        let remedy = match data.aside {
            Some(_) => "Free up space on that disk.",
            None => {
                "Free up space on that disk, or move the old data to another disk with \
                 `--aside-dir DIRECTORY`."
            }
        };
        Refusal::new(RefusalId::NoRoom, sentence, remedy)
    };
    // With `--aside-dir` (`data.aside`), the old data moves to another disk and frees its space.
    let old_wal_is_moved_away = data.wal_present && data.aside.is_some();
    let needs_wal_space = !has_new_data && !old_wal_is_moved_away;
    if needs_wal_space && let Some(free) = data.wal_free_bytes.filter(|free| *free < WAL_BYTES) {
        let wal_dir = data.wal_dir.as_deref().unwrap_or_default();
        return Some(refusal(wal_dir, free, WAL_BYTES));
    }
    let is_free_space_unknown = data.in_container_layer || data.total_bytes == 0;
    // If the `member` directory is gone, a resumed run may still be moving the old data to another disk.
    let may_gain_space = !data.member_present && state.unfinished_run.is_some();
    if is_free_space_unknown || may_gain_space {
        return None;
    }
    let database = state.most_advanced().map_or(0, |m| m.database_bytes());
    // The database exists twice while it is received.
    let needed = database.saturating_mul(2).saturating_add(WAL_BYTES);
    let reusable_bytes = match &data.aside {
        // What the new member has already received needs no more space.
        _ if has_new_data => data.disk_bytes,
        Some(aside) => aside.freed_bytes,
        None => 0,
    };
    let available = data.free_bytes.saturating_add(reusable_bytes);
    (available < needed).then(|| refusal(&data.data_dir, available, needed))
}
