// SPDX-License-Identifier: Apache-2.0

//! Compares the files of a member that is stopped or has left the cluster with the cluster's data.

use std::rc::Rc;

use diagnosis::view::{InitialPeers, Responder};
use engine::Context;
use engine::target::ResolvedTarget;
use node::MemberManager;
use node::view::RuntimeState;

use super::state::ReplacementState;
use crate::member_files::divergence::{
    DivergedFileSummary, read_file_summary, unreplicated_writes,
};

impl ReplacementState {
    /// Looks for writes that only this member has, before its data is set aside. The refusals read the
    /// result from `file_summary` if its data may have diverged, or from `unreplicated_writes` if it was
    /// removed.
    pub(crate) async fn compare_files(&mut self, context: &Context, node: &Rc<dyn MemberManager>) {
        // Only its files show whether a stopped member was restored from a later backup.
        let is_stopped_member =
            self.node.runtime == RuntimeState::Stopped && self.data_matches_entry();
        // A member whose settings name no peers serves clients alone after its data is wiped. It panics once
        // the leader reaches it.
        let may_have_run_alone = self.node.runtime == RuntimeState::CrashLooping
            && self.data_matches_entry()
            && self.view().initial_peers(&self.node.settings) == InitialPeers::None;
        let may_differ = is_stopped_member
            || may_have_run_alone
            || self.view().responder(&self.target) == Responder::OtherCluster;
        // Skip files whose owner is unknown. A resumed run compared the files before it began.
        let (Some(identity), None) = (self.node.data.identity, &self.unfinished_run) else {
            return;
        };
        let is_of_other_cluster = Some(identity.cluster) != self.observation.cluster_id;
        let resolved = ResolvedTarget {
            target: self.target.clone(),
            process: None,
        };
        if may_differ || is_of_other_cluster {
            let summary =
                read_file_summary(context, &self.observation, &resolved, Rc::clone(node)).await;
            if summary.is_none() {
                let note = "Its files could not be compared with the cluster's. If it was restored \
                            or ran alone, its old data may hold writes that the cluster lacks.";
                self.node.notes.push(note.to_owned());
            }
            self.file_summary = Some(DivergedFileSummary {
                // An empty database is at revision 1.
                has_answered_empty: self.live_revision() == Some(1),
                ..summary.unwrap_or_default()
            });
            return;
        }
        if self.view().member(identity.member).is_some() {
            return;
        }
        // The files belong to a member that was removed from this cluster.
        let (observation, node) = (&self.observation, Rc::clone(node));
        match unreplicated_writes(context, observation, &resolved, identity.member, node).await {
            Some(count) => self.unreplicated_writes = count,
            None => self.node.notes.push(
                "Its log could not be compared with the cluster's. If `--force-new-cluster` removed this \
                 member, its old data may hold writes that the cluster lacks."
                    .to_owned(),
            ),
        }
    }
}
