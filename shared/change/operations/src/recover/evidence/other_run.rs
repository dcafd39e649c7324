// SPDX-License-Identifier: Apache-2.0

//! Detects that somebody else is changing the nodes: another run has locked one, or the cluster was
//! repaired in another way while this recovery was interrupted. A *run* is one execution of an operation.
//! The *first member* starts the new cluster from the restored data. A `position` indexes `members`.

use base::error::ShownError;
use base::shell::quote;
use diagnosis::view::has_quorum;
use engine::journal::{Run, load_runs};
use engine::{Failure, Options, StepId, refuse};
use member_manager::view::LockHolder;
use planner::Refusal;
use recovery::Role;

use super::member::{Member, Node};
use crate::abandon::lock_file_refusal;
use crate::recover::Recovery;

impl Recovery {
    /// Fails if the nodes have lost the locks or the data of this interrupted recovery.
    /// Continuing or undoing it would then change members that somebody else has repaired.
    pub(crate) fn check_not_superseded(&self) -> Result<(), ShownError> {
        let mut nodes = self.reached_nodes();
        let has_untouched_node = nodes.any(|(position, node)| self.is_as_left(position, node));
        // An unreached first member may still have the restored data, so nothing is proven.
        let is_first_unreached = self.first_member().node.is_none();
        // A Talos node has no lock, and each step reads its state again.
        if has_untouched_node || is_first_unreached || self.is_on_talos() || self.can_begin_again()
        {
            return Ok(());
        }
        let reason = match self.has_new_cluster_started() {
            true => "no voter of the new cluster is known to have its restored data",
            false => "no reachable node has its lock",
        };
        let message = format!("this recovery cannot be continued, because {reason}");
        let mut error = ShownError::refused(message);
        if let Some(data) = &self.record.data
            && data.snapshot.exists()
        {
            let path = data.snapshot.display();
            error = error.with_hint(format!("The recovered data is in {path}."));
        }
        Err(error)
    }

    /// Whether the node is still as this run left it.
    fn is_as_left(&self, position: usize, node: &Node) -> bool {
        if !self.has_new_cluster_started() {
            return self.has_new_data(node) || self.has_locked(node);
        }
        // A lock file is no longer enough, because it would survive a manual restore. Nor is a member
        // that was still joining, because it cannot run the cluster alone.
        let is_voter =
            position == self.first_position() || self.members[position].record.has_joined;
        is_voter && self.has_new_data(node)
    }

    /// Until `Swap` puts the restored data in place, a recovery that is still needed can begin again.
    fn can_begin_again(&self) -> bool {
        // Up to `Lock`, missing locks prove nothing, because this run may not have taken them yet.
        let is_at_first_step = self.record.step <= StepId::Lock;
        let is_still_needed = !has_quorum(&self.context.observation);
        is_at_first_step || (is_still_needed && self.record.step < StepId::Swap)
    }

    /// Fails if a member that is about to join has lost this run's lock, and may have other data by now.
    /// It passes if it has the new cluster's data, or if nobody has locked it and its WAL is unchanged.
    pub(crate) async fn check_may_join(&self, position: usize) -> Result<(), ShownError> {
        let member = &self.members[position];
        let (node, _) = member.node_and_workspace()?;
        if self.has_locked(node) || self.has_new_data(node) {
            return Ok(());
        }
        if node.view.lock.is_none() && !self.has_log_changed(position).await? {
            return Ok(());
        }
        let options = self.options_reaching(node);
        let command = options.command(&format!("node {}", quote(member.name())));
        let message = format!("{} is no longer locked by this recovery", node.view.place);
        Err(ShownError::failed(message).with_hint(format!(
            "Its data may have changed. Join it separately, and then resume:\n  {command}"
        )))
    }

    pub(crate) fn check_locks(&self) -> Result<(), Failure> {
        for (position, node) in self.reached_nodes() {
            if let Some(lock) = &node.view.lock
                && self.members[position].record.replacement.as_ref() != Some(lock)
                && !self.has_locked(node)
            {
                return refuse(self.lock_refusal(lock, node));
            }
        }
        Ok(())
    }

    /// Without a quorum, only the lock files on the nodes show another machine's run.
    pub(crate) fn unchecked_locks_note(&self) -> Option<String> {
        let unreached = self.members.iter().filter(|it| {
            it.node.is_none() && it.record.role != Role::Removed && !self.is_destroyed(it)
        });
        let names = Vec::from_iter(unreached.map(Member::name)).join(", ");
        (!names.is_empty()).then(|| format!("It was not checked whether another machine has begun a recovery on these members, whose nodes were not reached: {names}."))
    }

    fn lock_refusal(&self, holder: &LockHolder, node: &Node) -> Refusal {
        let (options, run) = (&self.context.options, &holder.run);
        let refusal = lock_file_refusal(holder, &node.view, options);
        let is_held_by_recovery = base::stamp::of_recovery(run).is_some();
        if is_held_by_recovery {
            return refusal;
        }
        // Only a recovery can be resumed without a quorum. Any other run is rolled back if the local
        // journal shows that it has not begun to remove a member, and is otherwise abandoned.
        let with_remedy = |remedy| Refusal::new(refusal.id, &refusal.sentence, remedy);
        let can_roll_back = |local: &Run| {
            local.is_unfinished_with_name(run)
                && (local.furthest < Some(StepId::Remove)
                    || local.operation == engine::Kind::Replace
                        && local.furthest == Some(StepId::Remove))
        };
        let local_runs = load_runs(&options.runs_dir).unwrap_or_default();
        if local_runs.iter().any(can_roll_back) {
            return with_remedy("Roll that run back first, which may restore the quorum.")
                .with_commands([options.rollback_command(run)]);
        }
        with_remedy("That run cannot finish while the cluster needs a recovery. Make sure that it is no longer running, and abandon it.")
            .with_commands([
                self.options_reaching(node).abandon_command(run),
                self.rerun_command("recover --dry-run", |_| {}),
            ])
    }

    /// Adds `node`'s ssh address to the options for a printed command, as etcd's member list may lack it.
    fn options_reaching(&self, node: &Node) -> Options {
        let mut options = self.context.options.clone();
        if let Some(destination) = node.address.strip_prefix("ssh://") {
            options.add_ssh_destination(destination);
        }
        options
    }
}
