// SPDX-License-Identifier: Apache-2.0

//! Detects that somebody else is changing the nodes: another run has locked one, or the cluster was
//! repaired in another way while this recovery was interrupted.

use base::error::ShownError;
use base::shell::quote;
use diagnosis::model::{Refusal, RefusalId};
use diagnosis::recovery::has_quorum;
use diagnosis::view::ClusterView;
use engine::journal::{Run, load_runs};
use engine::{Failure, StepId, refuse};
use node::{LOCK_FILE, RECORD_FILE};

use super::Recovery;
use super::member::Member;

impl Recovery {
    /// Fails if the nodes have lost the locks or the data of this interrupted recovery.
    /// Continuing or undoing it would then change members that somebody else has repaired.
    pub(super) fn check_not_superseded(&self) -> Result<(), ShownError> {
        let mut nodes = self.reached_nodes();
        // A lock file outlasts a manual restore. Once the new cluster has started, only its data counts.
        let is_in_place = nodes.any(|(_, node)| {
            self.has_new_data(node) || (self.has_locked(node) && !self.has_new_cluster_started())
        });
        // Before the swap, a recovery can begin again, provided that it is still needed.
        let can_begin_again = self.record.step <= StepId::Lock
            || (self.record.step < StepId::Swap && !has_quorum(&self.observation));
        if is_in_place || can_begin_again || self.first_member().node.is_none() {
            return Ok(());
        }
        let missing = match self.has_new_cluster_started() {
            true => "its restored data",
            false => "its lock",
        };
        let error = ShownError::refused(format!(
            "this recovery can be neither resumed nor rolled back, because no reachable node has {missing}"
        ));
        let data = self.record.data.iter().filter(|it| it.snapshot.exists());
        let hints = data.map(|it| format!("The recovered data is in {}.", it.snapshot.display()));
        Err(hints.fold(error, ShownError::with_hint))
    }

    /// Fails if a member that is about to join has been unlocked, and may have other data by now.
    pub(super) async fn check_may_join(&self, position: usize) -> Result<(), ShownError> {
        let member = &self.members[position];
        let (node, _) = member.node_and_workspace()?;
        if self.has_locked(node) || self.has_new_data(node) {
            return Ok(());
        }
        if node.view.lock.is_none() && !self.has_log_changed(position).await? {
            return Ok(());
        }
        let options = &self.context.options;
        let mut command = options.command(&format!("node {}", quote(member.name())));
        // The member list of the new cluster does not lead to this node.
        if let Some(destination) = node.address.strip_prefix("ssh://")
            && !self.context.cluster.settings().ssh.is_empty()
        {
            command += &format!(" --ssh {}", quote(destination));
        }
        let message = format!("{} is no longer locked by this recovery", node.view.place);
        Err(ShownError::failed(message).with_hint(format!(
            "Its data may have changed. Join it separately, and then resume:\n  {command}"
        )))
    }

    pub(crate) fn check_locks(&self) -> Result<(), Failure> {
        for (_, node) in self.reached_nodes() {
            if let Some(lock) = node.view.lock.as_ref().filter(|_| !self.has_locked(node)) {
                let sentence = format!(
                    "{} is locked by run {}, which {} started at {}",
                    node.view.place, lock.run, lock.who, lock.since
                );
                return refuse(self.lock_refusal(sentence, &lock.run));
            }
        }
        Ok(())
    }

    /// Without a quorum, only a recovery can be resumed. Another run can be rolled back if its
    /// journal shows that it has not changed the member list. Otherwise it must be abandoned.
    fn lock_refusal(&self, sentence: String, run: &str) -> Refusal {
        let options = &self.context.options;
        let refusal = |remedy: &str| Refusal::new(RefusalId::AnotherReplace, sentence, remedy);
        let local_runs = load_runs(&options.runs_dir).unwrap_or_default();
        let is_abandoned = local_runs.iter().any(|it| it.is_abandoned_with_id(run));
        if base::stamp::of_recovery(run).is_some() && !is_abandoned {
            return refusal("Resume that recovery, or roll it back.")
                .with_commands([options.resume_command(run)]);
        }
        let can_roll_back = |local: &Run| {
            local.is_unfinished_with_name(run) && local.furthest < Some(StepId::Remove)
        };
        if local_runs.iter().any(can_roll_back) {
            return refusal("Roll that run back first, which may restore the quorum.")
                .with_commands([options.rollback_command(run)]);
        }
        let reason = match is_abandoned {
            true => "was abandoned",
            false => "cannot finish without a quorum",
        };
        let remedy = format!(
            "That run {reason}. Make sure that it is no longer running. Then remove {LOCK_FILE} and \
             {RECORD_FILE} from each data directory that it has locked."
        );
        let removals = self
            .reached_nodes()
            .filter(|(_, node)| node.view.lock.as_ref().is_some_and(|lock| lock.run == run))
            .filter_map(|(position, _)| self.remove_run_files_command(&self.members[position]));
        refusal(&remedy)
            .with_commands(removals)
            .with_commands([self.rerun_command("recover --dry-run", |_| {})])
    }

    fn remove_run_files_command(&self, member: &Member) -> Option<String> {
        let member_directory = member.node.as_ref()?.view.data.paths_on_node.first()?;
        let (data_dir, _) = member_directory.rsplit_once('/')?;
        let files = [LOCK_FILE, RECORD_FILE].map(|name| quote(&format!("{data_dir}/{name}")));
        let view = ClusterView::new(&self.observation);
        let observed = view.member_of(&member.record.target)?.observed;
        let command = format!("rm -f {}", files.join(" "));
        Some(view.commands().on_member(observed, &command))
    }
}
