// SPDX-License-Identifier: Apache-2.0

//! Compares the files of a member that is down or has left the cluster with the cluster's data.

use std::rc::Rc;

use diagnosis::blockers::would_fail;
use diagnosis::view::{ClusterView, InitialPeers, Responder};
use engine::Context;
use engine::target::ResolvedTarget;
use member_manager::MemberManager;
use member_manager::view::RuntimeState;

use super::state::{ProcessState, TargetState};
use crate::member_files::divergence::{DivergedFileSummary, compare_logs, read_file_summary};

const NOT_COMPARED: &str = "Its files could not be fully compared with the cluster's. If it ran alone, or a member was \
    restored or forced, its old data may hold writes that the cluster lacks.";

impl TargetState {
    /// Looks for writes that only this member has, before its data is set aside. The refusals read the
    /// results from `file_summary`, `unreplicated_writes` and `may_be_forced_out`.
    pub(crate) async fn compare_files(&mut self, context: &Context, node: &Rc<dyn MemberManager>) {
        // A resumed run compared the files before it began.
        if self.unfinished_run.is_some() {
            return;
        }
        let resolved = ResolvedTarget {
            target: self.target.clone(),
            process: None,
        };
        let Some(identity) = self.node.data.identity else {
            // Without a log, only the database's revision can show that the member is ahead.
            if self.node.data.member_present {
                self.file_summary =
                    read_file_summary(context, &self.observation, &resolved, Rc::clone(node)).await;
                let has_keys = self
                    .file_summary
                    .as_ref()
                    .is_some_and(|it| it.revision > Some(1));
                self.comparison_note = has_keys.then_some(NOT_COMPARED);
            }
            return;
        };
        let (observation, view) = (&self.observation, self.view());
        let is_of_other_cluster = Some(identity.cluster) != observation.cluster_id;
        let is_separate =
            is_of_other_cluster || view.responder(&self.target) == Responder::OtherCluster;
        let is_removed = view.member(identity.member).is_none();
        // A member that ran alone can rejoin with its own writes still in its log.
        let may_have_rejoined = view.has_wrong_data(identity.member);
        let mut is_compared = true;
        let mut has_logged_writes = false;
        if is_separate || self.may_hide_other_data() {
            let summary = read_file_summary(context, observation, &resolved, Rc::clone(node)).await;
            is_compared = summary.is_some();
            has_logged_writes = summary.as_ref().is_some_and(|it| it.writes > Some(0));
            self.file_summary = Some(DivergedFileSummary {
                // An empty database is at revision 1.
                has_answered_empty: self.live_revision() == Some(1),
                ..summary.unwrap_or_default()
            });
        }
        if !is_separate && (is_removed || may_have_rejoined || has_logged_writes) {
            let id = identity.member;
            let applied = self.file_summary.as_ref().map_or(0, |it| it.applied_index);
            let logs = compare_logs(
                context,
                observation,
                &resolved,
                id,
                applied,
                Rc::clone(node),
            )
            .await;
            let logs = logs.unwrap_or_default();
            self.unreplicated_writes = logs.own_writes;
            if is_removed && !logs.shows_removal {
                let summary = read_file_summary(context, observation, &resolved, Rc::clone(node));
                self.may_be_forced_out = summary
                    .await
                    .is_some_and(|it| may_be_forced_out(&it, &ClusterView::new(observation)));
            }
            // If the member has wrong data, the difference can stem from any past write, so the compared WALs
            // must cover the whole history. Otherwise a voter's WAL only has to cover the member's.
            is_compared &= logs.covers_history || (logs.covers_log && !may_have_rejoined);
        }
        self.comparison_note = (!is_compared).then_some(NOT_COMPARED);
    }

    /// Whether the member's data may differ from the cluster's although its member and cluster ids match.
    /// Only its files can show such a difference.
    fn may_hide_other_data(&self) -> bool {
        let view = self.view();
        let member = view.member_of(&self.target);
        let is_healthy = member.is_some_and(|member| member.health.is_healthy());
        // A stopped member may have been restored from a later backup.
        let is_stopped = self.node.runtime == RuntimeState::Stopped;
        // A member whose settings name no peers serves clients alone after its data is wiped. It panics once
        // the leader reaches it.
        let may_have_run_alone =
            !is_healthy && view.initial_peers(&self.node.settings) == InitialPeers::NoPeers;
        // A member that is kept down may have different data too.
        let is_damaged = member.is_some_and(|member| member.has_logged_damaged_files());
        let has_unexplained_crashes =
            self.process_state() == ProcessState::CrashLooping && !is_damaged;
        let cannot_start = member.is_some_and(|member| would_fail(&view, member).is_some());
        let must_not_start = member.is_some_and(|member| view.must_stay_stopped(member));
        let is_silent = view.responder(&self.target) == Responder::Nobody;
        let is_kept_down = is_silent && (has_unexplained_crashes || cannot_start || must_not_start);
        self.data_matches_entry() && (is_stopped || is_kept_down || may_have_run_alone)
    }
}

/// Whether an unlisted member with these `files` may have lost writes to `--force-new-cluster`. That flag
/// removes every member but one, so two former peers that are still listed rule it out.
fn may_be_forced_out(files: &DivergedFileSummary, view: &ClusterView<'_>) -> bool {
    let peers = files.members.iter();
    let still_listed = peers.filter(|it| view.member(it.id).is_some()).count();
    let has_data = files.writes != Some(0) || files.revision > Some(1);
    has_data && !files.members.is_empty() && still_listed < 2
}
