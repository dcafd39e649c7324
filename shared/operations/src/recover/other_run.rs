// SPDX-License-Identifier: Apache-2.0

//! Refuses a recovery while another run has locked a node, and says how to end that run.

use base::shell::quote;
use diagnosis::model::{Refusal, RefusalId};
use diagnosis::view::ClusterView;
use engine::journal::{Run, load_runs};
use engine::{Failure, StepId, refuse};
use node::{LOCK_FILE, RECORD_FILE};

use super::Recovery;
use super::member::Member;

impl Recovery {
    pub(crate) fn check_locks(&self) -> Result<(), Failure> {
        for (position, node) in self.reached_nodes() {
            if let Some(lock) = node.view.lock.as_ref().filter(|_| !self.has_locked(node)) {
                let sentence = format!(
                    "{} is locked by run {}, which {} started at {}",
                    node.view.place, lock.run, lock.who, lock.since
                );
                return refuse(self.lock_refusal(sentence, &lock.run, &self.members[position]));
            }
        }
        Ok(())
    }

    /// Without a quorum, only a recovery can be resumed. Another run can be rolled back if its
    /// journal shows that it has not changed the member list. Otherwise it must be abandoned.
    fn lock_refusal(&self, sentence: String, run: &str, member: &Member) -> Refusal {
        let options = &self.context.options;
        let refusal = |remedy: &str| Refusal::new(RefusalId::AnotherReplace, sentence, remedy);
        if base::stamp::of_recovery(run).is_some() {
            return refusal("Resume that recovery, or roll it back.")
                .with_commands([options.resume_command(run)]);
        }
        let local_runs = load_runs(&options.runs_dir).unwrap_or_default();
        let can_roll_back = |local: &Run| {
            local.is_unfinished_with_name(run) && local.furthest < Some(StepId::Remove)
        };
        if local_runs.iter().any(can_roll_back) {
            return refusal("Roll that run back first, which may restore the quorum.")
                .with_commands([options.rollback_command(run)]);
        }
        let remedy = format!(
            "That run cannot finish without a quorum. Make sure that it is no longer running. Then \
             abandon it by removing {LOCK_FILE} and {RECORD_FILE} from the data directory."
        );
        refusal(&remedy)
            .with_commands(self.remove_run_files_command(member))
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
