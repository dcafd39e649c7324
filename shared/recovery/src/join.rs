// SPDX-License-Identifier: Apache-2.0

//! Starts the new cluster and joins the other members with the steps of a replacement.

use base::error::ShownError;
use cluster::etcd::{Endpoint, EtcdClient};
use diagnosis::model::{AlarmKind, Observation, RefusalId};
use diagnosis::recovery::{Loss, REVISION_BUMP, Uncertainty};
use node::MemberDefinition;
use node::view::RuntimeState;
use replacement::cluster::Cluster;
use replacement::etcd_lock;
use replacement::journal::{Event, Outcome, load_all};
use replacement::options::Options;
use replacement::run::{Context, StopFlag, execute, first_state};
use replacement::session::Session;
use replacement::state::Earlier;
use replacement::steps::{Facts, StepFailure, StepId};

use crate::member::Member;
use crate::plan::rejoins;
use crate::session::Recovery;

impl Recovery {
    pub(crate) async fn start(&mut self) -> Result<(), StepFailure> {
        self.refresh_nodes().await?;
        let (node, workspace) = self.first().reached()?;
        if !self.has_new_data(node) {
            return Err(StepFailure::failed(format!(
                "{} does not have the restored data",
                node.view.place
            )));
        }
        workspace.remove_scratch().await?;
        node.manager
            .write_start(&self.new_start(node), &self.record.stamp)
            .await?;
        node.manager
            .start(&self.definition(self.record.first)?)
            .await?;
        let what = format!("waiting for {} to start", self.first().name());
        let (client, header) = self
            .wait_for(&what, async || {
                let view = node.manager.observe().await?;
                let answer = async {
                    let client = self
                        .cluster
                        .client(&self.endpoint_of(self.first())?.to_string())
                        .await?;
                    let header = client.read(false).await?.header;
                    Ok::<_, ShownError>((client, header))
                };
                answer.await.map_err(|error| match view.runtime {
                    RuntimeState::Running => error,
                    _ => ShownError::failed(format!(
                        "{}: {}",
                        view.runtime_text,
                        view.last_words.unwrap_or(view.words.not_started)
                    )),
                })
            })
            .await?;
        if Some(header.cluster_id) != self.record.new_cluster
            || header.revision < REVISION_BUMP.max(self.record.highest_revision)
        {
            return Err(StepFailure::failed(format!(
                "{} answers as cluster {} at revision {}, which is not the restored data",
                client.endpoint(),
                header.cluster_id,
                header.revision
            )));
        }
        self.enable_writes(&client.with_timeout(self.options.wait), header.revision)
            .await?;
        // This also replaces the cached topology, which would make the new cluster look like an accident.
        self.observe_new_cluster().await?;
        self.members[self.record.first].record.has_joined = true;
        Ok(())
    }

    /// Alarms are restored with the data, and block every write.
    async fn enable_writes(&self, client: &EtcdClient, revision: i64) -> Result<(), ShownError> {
        let alarms = client.alarms().await?;
        if alarms.iter().any(|alarm| alarm.kind == AlarmKind::NoSpace) {
            let _progress = self.printer.progress("defragmenting the database", None);
            // The restore has scheduled this compaction. etcd waits for it, and then rejects the repeat.
            let _ = client.compact(revision).await;
            client.defragment().await?;
        }
        for alarm in alarms {
            client.disarm(alarm).await?;
            self.write(Event::Disarmed {
                id: alarm.member_id,
            })?;
        }
        // A write proves that the cluster works. The release also removes a lock from the old data.
        let written = async {
            etcd_lock::take(client, &self.holder, &[]).await?;
            etcd_lock::release(client, |_| true).await
        };
        written.await.map_err(|error| match etcd_lock::writes_are_forbidden(&error) {
            true => ShownError::from(error).hinted("the data exceeds etcd's quota even after compaction. Delete keys or raise `--quota-backend-bytes` on every member"),
            false => error.into(),
        })
    }

    /// Stops the old members again after an interruption, and withdraws the proof if they have run.
    pub(crate) async fn hold_again(&mut self) -> Result<(), StepFailure> {
        let mut changed = Vec::new();
        for (position, node) in self.nodes() {
            if node.is_locked_by(&self.holder.run)
                && node.view.data.identity.is_some()
                && !self.has_new_data(node)
            {
                node.manager.stop().await?;
                if self.has_log_changed(position).await? {
                    changed.push(self.members[position].name().to_owned());
                }
            }
        }
        if let Some(data) = &mut self.record.data
            && data.loss == Loss::None
            && !changed.is_empty()
        {
            data.loss = Loss::Unknown {
                reason: Uncertainty::LogsChanged(changed),
            };
        }
        Ok(())
    }

    pub(crate) async fn join_others(&mut self) -> Result<(), StepFailure> {
        for position in 0..self.members.len() {
            let member = &self.members[position];
            if rejoins(member) && member.record.address.is_some() && !member.record.has_joined {
                self.printer.note(&format!("joining {}", member.name()));
                self.join(position).await?;
                self.members[position].record.has_joined = true;
                self.store()?;
            }
        }
        Ok(self.check_none_was_lost()?)
    }

    async fn join(&mut self, position: usize) -> Result<(), StepFailure> {
        let mut options = Options {
            runs: Some(self.member_runs(position)?),
            ..self.options.clone()
        };
        // A second voter would halt the cluster until it has started, so a learner is always safer.
        options.overridden.push(RefusalId::VoterBesideOne);
        let unfinished = load_all(&options.runs()?)?.pop();
        if unfinished
            .as_ref()
            .is_some_and(|run| run.outcome == Some(Outcome::Replaced))
        {
            return Ok(());
        }
        let (node, _) = self.members[position].reached()?;
        if !node.is_locked_by(&self.holder.run) && !self.has_new_data(node) {
            return Err(StepFailure::failed(format!(
                "{} is no longer locked by this recovery",
                node.view.place
            )));
        }
        let (cluster, observation) = self.observe_new_cluster().await?;
        if unfinished.is_none() && !self.has_new_data(node) {
            node.manager.stop().await?;
            self.set_aside(position).await?;
        }
        let saved = self.definition(position)?;
        let facts = Facts {
            snapshot: Some(self.data()?.snapshot.clone()),
            stamp: unfinished
                .as_ref()
                .map_or(&self.record.stamp, |run| &run.stamp)
                .clone(),
            // A refusal must never restart the member with its old settings.
            furthest: Some(StepId::Verify),
            ..Facts::default()
        };
        let run = self.holder.run.clone();
        let earlier = Earlier {
            run: run.clone(),
            old_id: unfinished.as_ref().and_then(|run| run.old_id),
        };
        let member = &mut self.members[position];
        let node = member
            .node
            .take()
            .ok_or_else(|| member.unreachable())?
            .manager;
        let state = first_state(
            &cluster,
            node.as_ref(),
            observation,
            member.record.target.clone(),
            Some(earlier),
        )
        .await?;
        let session = Session {
            cluster,
            node,
            options,
            state,
            unfinished,
            run,
            facts,
        };
        let steps = async |context: &mut Context<'_>| {
            context.facts.saved = true;
            context.facts.restart_policy = Some(saved.restart_policy.clone());
            context.saved = Some(saved);
            // Unlike the first step, this waits for the compaction that follows a restore.
            context.check_afresh().await?;
            execute(context).await.map_err(|ended| ended.failure)?;
            if let Some(Err(warning)) = &context.api_server {
                context.printer.warning(warning);
            }
            Ok(())
        };
        session
            .with_context(self.printer, member.name(), StopFlag::default(), steps)
            .await?
    }

    async fn observe_new_cluster(&self) -> Result<(Cluster, Observation), ShownError> {
        let seed = self.joined_member().unwrap_or(self.first());
        self.wait_for("waiting for the new cluster", async || {
            let cluster = Cluster::new(self.cluster.settings().clone());
            let observation = cluster.observe_at(vec![self.endpoint_of(seed)?]).await?;
            match observation.cluster_id == self.record.new_cluster {
                true => Ok((cluster, observation)),
                false => Err(ShownError::failed(format!(
                    "{} does not answer as its member",
                    seed.name()
                ))),
            }
        })
        .await
    }

    /// A member through which others can join, preferably the first one.
    pub(crate) fn joined_member(&self) -> Option<&Member> {
        let mut members = std::iter::once(self.first()).chain(&self.members);
        members.find(|member| member.record.has_joined && member.node.is_some())
    }

    pub(crate) fn endpoint_of(&self, member: &Member) -> Result<Endpoint, ShownError> {
        let known = member
            .seen(&self.observation)
            .and_then(|seen| seen.endpoint.as_ref());
        let url = known.or(member.record.target.client_urls.first());
        Ok(Endpoint::parse(url.map_or("", String::as_str), true)?)
    }

    pub(crate) fn definition(&self, position: usize) -> Result<MemberDefinition, ShownError> {
        let name = self.members[position].name();
        self.saved(position)?
            .ok_or_else(|| ShownError::failed(format!("the journal has no definition of {name}")))
    }
}
