// SPDX-License-Identifier: Apache-2.0

//! Carries a recovery out.
//!
//! Until the new cluster starts, a resumed run begins again at the first step. The members may
//! have run in the meantime, so nothing that was derived from their files is reused.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use base::error::ShownError;
use diagnosis::model::{ClusterId, Refusal, RefusalId};
use diagnosis::recovery::{Loss, Role};
use futures_util::future::join_all;
use node::view::RuntimeState;
use node::{MemberDefinition, NewStart};
use replacement::journal::{Event, Journal, Outcome, definition_in};
use replacement::run::StopFlag;
use replacement::steps::StepFailure;
use serde::Serialize;

use crate::files::save_snapshot;
use crate::member::{Member, Node};
use crate::plan::{Plan, refuse};
use crate::record::{RecoveredData, Step};
use crate::restore::RESTORED;
use crate::session::Recovery;

/// The result of a finished recovery.
#[derive(Debug, Serialize)]
pub struct Report {
    schema: &'static str,
    pub cluster_id: ClusterId,
    pub source: String,
    /// The revision of the data before the bump.
    pub revision: i64,
    pub loss: Loss,
    pub members: Vec<String>,
    /// The old members that are not part of the new cluster.
    pub left_out: Vec<String>,
    /// The name of the old data in each member's data directory.
    pub old_data: String,
    pub snapshot: PathBuf,
    pub journal: PathBuf,
}

impl Recovery {
    /// Carries out a plan that has no refusals.
    pub async fn execute(&mut self, plan: &Plan) -> Result<Report, StepFailure> {
        if !plan.refusals.is_empty() {
            return Err(StepFailure::Refused(plan.refusals.clone()));
        }
        self.journal = Some(Journal::open(&self.options.runs()?, &self.holder.run)?);
        self.store()?;
        self.write(Event::Begun {
            run: self.holder.run.clone(),
            who: self.holder.who.clone(),
            member: "(all)".to_owned(),
            named: "recovery".to_owned(),
            cluster: plan.cluster_id.unwrap_or_default().to_string(),
            old_id: None,
            place: self.first().reached()?.0.view.place.clone(),
            stamp: self.record.stamp.clone(),
            access_flags: self.options.access_flags.clone(),
            aside_dir: None,
            token: self.holder.token.clone(),
            furthest: None,
        })?;
        let result = self.run_steps().await;
        if matches!(result, Err(StepFailure::Refused(_))) && !self.has_started() {
            self.undo(Outcome::Refused).await?;
        }
        result
    }

    /// Continues an interrupted recovery.
    pub async fn resume(&mut self) -> Result<Report, StepFailure> {
        if !self.has_started() {
            self.undo_swap().await?;
            self.prepare(&mut Plan::default()).await?;
        } else {
            self.hold_again().await?;
            if !self.is_only_member_unreachable() {
                self.remove_destroyed().await?;
            }
            self.check_first_is_reachable()?;
        }
        self.run_steps().await
    }

    /// Whether the journal is open, so that the recovery must be resumed or rolled back.
    pub fn is_unfinished(&self) -> bool {
        self.journal.is_some()
    }

    async fn run_steps(&mut self) -> Result<Report, StepFailure> {
        let first = self.record.step;
        for step in Step::ALL.into_iter().filter(|step| *step >= first) {
            let began = Instant::now();
            self.record.step = step;
            self.store()?;
            self.write(Event::Recovery {
                step: step.to_string(),
                done: false,
            })?;
            match step {
                Step::Lock => self.lock().await?,
                Step::Stop => self.stop().await?,
                Step::Choose => self.choose_again().await?,
                Step::Replay => self.recover_data().await?,
                Step::Restore => self.record.new_cluster = Some(self.restore(self.data()?).await?),
                Step::Swap => self.swap().await?,
                Step::Start => self.start().await?,
                Step::Join => self.join_others().await?,
                Step::Unlock => self.unlock().await?,
            }
            self.write(Event::Recovery {
                step: step.to_string(),
                done: true,
            })?;
            self.printer.note(&format!(
                "{step}: done in {:.1} s",
                began.elapsed().as_secs_f64()
            ));
        }
        let report = self.report()?;
        self.finish(Outcome::Recovered)?;
        Ok(report)
    }

    /// Locks every node and saves its definition.
    async fn lock(&mut self) -> Result<(), StepFailure> {
        for (position, node) in self.nodes() {
            node.manager.lock(&self.holder).await?;
            let journal = Journal::open(&self.member_runs(position)?, &self.holder.run)?;
            // A second definition would be that of a member which this run has stopped.
            if journal.kept_definition()?.is_none() {
                journal.keep_definition(&node.manager.definition(&self.new_start(node)).await?)?;
            }
        }
        Ok(())
    }

    async fn stop(&mut self) -> Result<(), StepFailure> {
        // The quorum may have returned while the user was reading the plan.
        self.observation = self.cluster.observe_members(false).await?;
        let evidence = self.evidence()?;
        self.check_quorum_is_lost(Some(&evidence))?;
        self.check_unreached_are_silent().await?;
        for (position, candidate) in evidence.candidates.iter().enumerate() {
            // A running member can still serve a database that was deleted under it.
            let member = &self.members[position];
            if candidate.live.is_some()
                && member.files.database().is_none()
                && let Some(endpoint) = member
                    .seen(&self.observation)
                    .and_then(|seen| seen.endpoint.as_ref())
            {
                let path = self.snapshot_path(&format!("-live-{position}"));
                let client = self.cluster.client(endpoint).await?;
                save_snapshot(&client, &path, &self.copies, self.printer).await?;
                self.printer.note(&format!(
                    "saved a snapshot of {} as {}",
                    member.name(),
                    path.display()
                ));
            }
        }
        for member in &mut self.members {
            if member
                .node
                .as_ref()
                .is_some_and(|node| node.view.runtime != RuntimeState::Stopped)
            {
                member.files.forget_last_segment();
            }
        }
        let _progress = self.printer.progress("stopping the members", None);
        for result in join_all(self.nodes().map(|(_, node)| node.manager.stop())).await {
            result?;
        }
        Ok(self.refresh_nodes().await?)
    }

    /// Only the files of stopped members prove anything.
    async fn choose_again(&mut self) -> Result<(), StepFailure> {
        for member in &mut self.members {
            if let Some(workspace) = &member.workspace {
                member.record.log_modified = workspace.log_modified().await?;
            }
        }
        self.read_members().await?;
        self.choose(&self.evidence()?).map(drop)
    }

    async fn recover_data(&mut self) -> Result<(), StepFailure> {
        let evidence = self.evidence()?;
        let source = self.choose(&evidence)?;
        let (snapshot, revision) = self.materialize(source).await?;
        let loss = evidence.loss(source, Some(revision));
        let is_agreed = match loss {
            Loss::None => true,
            _ if self.record.promised_no_loss => false,
            Loss::AtLeast { .. } => self.record.choices.accept_data_loss,
            Loss::Unknown { .. } => true,
        };
        if !is_agreed {
            return refuse(Refusal::new(
                RefusalId::NewerDataExists,
                format!("the result is worse than the plan that you confirmed. {loss}"),
                "after the rollback, run `kubectl etcd-replace recover` again to see the new plan",
            ));
        }
        self.record.data = Some(RecoveredData {
            source: self.describe(source),
            snapshot,
            revision,
            loss,
        });
        Ok(())
    }

    async fn swap(&mut self) -> Result<(), StepFailure> {
        self.refresh_nodes().await?;
        for (position, node) in self.nodes() {
            let is_held =
                node.view.runtime == RuntimeState::Stopped && !node.view.restarts_by_itself;
            if !is_held
                || !node.is_locked_by(&self.holder.run)
                || self.has_log_changed(position).await?
            {
                return Err(StepFailure::failed(format!(
                    "{} was started or unlocked during the recovery",
                    node.view.place
                )));
            }
        }
        self.set_aside(self.record.first).await?;
        let (_, workspace) = self.first().reached()?;
        Ok(workspace
            .helper(&[
                "rename",
                &workspace.scratch_path(RESTORED),
                &workspace.places.member(),
            ])
            .await?)
    }

    pub(crate) async fn has_log_changed(&self, position: usize) -> Result<bool, ShownError> {
        let member = &self.members[position];
        Ok(member.reached()?.1.log_modified().await? != member.record.log_modified)
    }

    pub(crate) async fn set_aside(&self, position: usize) -> Result<(), StepFailure> {
        let (node, _) = self.members[position].reached()?;
        for (from, to) in node.manager.set_aside(&self.record.stamp).await? {
            self.write(Event::SetAside { from, to })?;
        }
        Ok(())
    }

    async fn unlock(&mut self) -> Result<(), StepFailure> {
        // Each join has already waited for its own node.
        if let Some(node) = &self.first().node {
            let progress = self
                .printer
                .progress("waiting for the first member's node", None);
            if let Some(Err(warning)) = node.manager.wait_ready(&StopFlag::default()).await {
                progress.suspend(|| self.printer.warning(&warning));
            }
        }
        for (_, node) in self
            .nodes()
            .filter(|(_, node)| node.is_locked_by(&self.holder.run))
        {
            node.manager.release().await?;
        }
        Ok(())
    }

    /// Fails if a node that this run has stopped is now unreachable.
    pub(crate) fn check_none_was_lost(&self) -> Result<(), ShownError> {
        let lost = self.members.iter().find(|member| {
            member.record.address.is_some()
                && member.node.is_none()
                && !member.record.has_joined
                && !self.is_destroyed(member)
        });
        lost.map_or(Ok(()), |member| {
            let name = base::shell::quote(member.name());
            Err(member.unreachable().hinted(format!(
                "if that machine is gone for good, add `--destroyed {name}`"
            )))
        })
    }

    fn report(&self) -> Result<Report, ShownError> {
        let data = self.data()?.clone();
        let names = |is_wanted: fn(&&Member) -> bool| {
            self.members
                .iter()
                .filter(is_wanted)
                .map(|member| member.name().to_owned())
                .collect()
        };
        Ok(Report {
            schema: "kubectl-etcd/recover-report/v1",
            cluster_id: self.record.new_cluster.unwrap_or_default(),
            source: data.source,
            revision: data.revision,
            loss: data.loss,
            members: names(|member| member.record.has_joined),
            left_out: names(|member| {
                !member.record.has_joined
                    && (member.record.role != Role::Removed || member.node.is_some())
            }),
            old_data: self.old_data(),
            snapshot: data.snapshot,
            journal: self.options.runs()?.join(&self.holder.run),
        })
    }

    pub(crate) fn old_data(&self) -> String {
        format!("member.before-{}", self.record.stamp)
    }

    pub(crate) fn data(&self) -> Result<&RecoveredData, ShownError> {
        self.record
            .data
            .as_ref()
            .ok_or_else(|| ShownError::failed("the journal does not name the recovered data"))
    }

    pub(crate) fn has_new_data(&self, node: &Node) -> bool {
        node.view
            .data
            .identity
            .is_some_and(|identity| Some(identity.cluster) == self.record.new_cluster)
    }

    pub(crate) fn new_start(&self, node: &Node) -> NewStart {
        NewStart {
            initial_cluster: self.first().peers(),
            removed: node.view.forbidden.clone(),
        }
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.members
            .iter()
            .enumerate()
            .filter_map(|(position, member)| Some((position, member.node.as_ref()?)))
    }

    pub(crate) async fn refresh_nodes(&mut self) -> Result<(), ShownError> {
        let nodes = self
            .members
            .iter_mut()
            .filter_map(|member| member.node.as_mut());
        join_all(nodes.map(Node::refresh))
            .await
            .into_iter()
            .collect()
    }

    /// Each member has a journal of its own, with its definition and the steps of its join.
    pub(crate) fn member_runs(&self, position: usize) -> Result<PathBuf, ShownError> {
        Ok(self
            .options
            .runs()?
            .join(&self.holder.run)
            .join(format!("member-{position}")))
    }

    pub(crate) fn saved(&self, position: usize) -> Result<Option<MemberDefinition>, ShownError> {
        Ok(definition_in(
            &self.member_runs(position)?.join(&self.holder.run),
        )?)
    }

    pub(crate) fn store(&mut self) -> Result<(), ShownError> {
        if self.record.step == Step::Lock {
            for member in self
                .members
                .iter_mut()
                .filter(|member| member.node.is_some())
            {
                member.record.address = member.node.as_ref().map(|node| node.address.clone());
            }
        }
        self.record.members = self
            .members
            .iter()
            .map(|member| member.record.clone())
            .collect();
        self.journal
            .iter()
            .try_for_each(|journal| self.record.store(journal))
    }

    pub(crate) fn write(&self, event: Event) -> Result<(), ShownError> {
        Ok(self
            .journal
            .as_ref()
            .map_or(Ok(()), |journal| journal.write(event))?)
    }

    pub(crate) fn finish(&mut self, outcome: Outcome) -> Result<(), ShownError> {
        self.write(Event::Finished { outcome })?;
        self.journal = None;
        Ok(())
    }

    /// Repeats `attempt` until it succeeds or `--wait` has passed.
    pub(crate) async fn wait_for<T>(
        &self,
        what: &str,
        attempt: impl AsyncFn() -> Result<T, ShownError>,
    ) -> Result<T, ShownError> {
        let (_progress, began) = (self.printer.progress(what, None), Instant::now());
        let mut next_note = Duration::from_secs(60);
        loop {
            match attempt().await {
                Ok(value) => return Ok(value),
                Err(error) if began.elapsed() > self.options.wait => {
                    return Err(
                        ShownError::failed(format!("timed out {what}")).caused_by(error.message())
                    );
                }
                Err(error) if began.elapsed() > next_note => {
                    self.printer
                        .warning(&format!("still {what}: {}", error.message()));
                    next_note *= 2;
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(250)).await,
            }
        }
    }
}
