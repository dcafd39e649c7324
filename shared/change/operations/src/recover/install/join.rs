// SPDX-License-Identifier: Apache-2.0

//! The last steps of a recovery. The *first member*, which has the restored data, starts alone as the new
//! cluster. The others then join it with the steps of a replacement. A `position` indexes `members`.

use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use base::error::ShownError;
use engine::journal::{Run, load_runs};
use engine::run::execute;
use engine::{Cluster, Failure};
use etcd_api::{Endpoint, EtcdClient};
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use member_manager::MemberDefinition;
use member_manager::view::RuntimeState;
use model::{Observation, REVISION_BUMP};
use planner::RefusalId;
use salvage::STAGED_DATABASE;

use crate::member_files::losses;
use crate::recover::Recovery;
use crate::recover::evidence::member::{Member, Node};
use crate::replace::{Joiner, Replacement};

/// How long the recovered snapshot may download before `wait_ready` is started alongside the download.
/// `wait_ready` ends the API server's crash-loop back-off, if necessary by restarting the kubelet.
const WAIT_READY_DELAY: Duration = Duration::from_secs(2);

impl Recovery {
    /// Starts the first member with the restored data, and checks that it accepts writes.
    pub(crate) async fn start_new_cluster(&mut self) -> Result<(), Failure> {
        self.refresh_nodes().await?;
        self.update_snapshot_path().await?;
        if self.record.prepared.is_some() {
            self.adopt_restored_credentials().await?;
        }
        // Reading the snapshots takes time, in which a kubelet could register.
        let own_nodes = self.missing_own_nodes().await?;
        let (node, _) = self.first_member().node_and_workspace()?;
        if !self.has_new_data(node) {
            let message = format!("{} does not have the restored data", node.view.place);
            return Err(Failure::failed(message));
        }
        let (settings, stamp) = (self.start_settings(node), &self.record.stamp);
        if self.record.prepared.is_none() {
            node.manager.write_join_settings(&settings, stamp).await?;
        }
        let definition = self.definition(self.first_position())?;
        node.manager.start(&definition).await?;
        let (client, revision) = self.wait_for_first_member(node).await?;
        let client = client.with_timeout(self.context.options.wait_timeout());
        self.enable_writes(&client, revision).await?;
        self.add_own_nodes(&client, own_nodes).await?;
        let (node, _) = self.first_member().node_and_workspace()?;
        self.close_replacements()?;
        let name = self.first_member().name();
        self.context.note(&format!("{name} accepts writes again"));
        // `save_and_remove_scratch` downloads the recovered snapshot and deletes the node's temporary
        // directory. This future never completes, so `select!` runs it only until then.
        let end_api_server_backoff = async {
            tokio::time::sleep(WAIT_READY_DELAY).await;
            node.manager
                .wait_ready(member_manager::WaitFor::Node, &self.context.stop)
                .await;
            pending::<!>().await
        };
        let builder = self.builder();
        tokio::select! {
            biased;
            saved = builder.save_and_remove_scratch() => saved?,
            never = end_api_server_backoff => never,
        }
        self.observe_new_cluster().await?;
        self.members[self.record.first].record.has_joined = true;
        Ok(())
    }

    /// If the snapshot has yet to be downloaded, changes its recorded path to the current `--snapshot-dir`.
    /// The user may have given `resume` another directory because the original was full.
    pub(crate) async fn update_snapshot_path(&mut self) -> Result<(), ShownError> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let path = self.builder().recovered_snapshot_path();
        let replayed = workspace
            .metadata(&workspace.scratch_path(STAGED_DATABASE))
            .await?;
        match &mut self.record.data {
            Some(data) if replayed.is_some() && data.snapshot != path => {
                data.snapshot = path;
                self.save_record()
            }
            _ => Ok(()),
        }
    }

    /// Waits until the first member serves the restored data. Returns a client and the revision.
    async fn wait_for_first_member(&self, node: &Node) -> Result<(EtcdClient, i64), Failure> {
        let read = async || {
            let endpoint = self.endpoint_of(self.first_member())?.to_string();
            let client = self.context.cluster.client(&endpoint).await?;
            let header = client.read(/* serializable */ false).await?.header;
            Ok::<_, ShownError>((client, header))
        };
        let activity = format!("waiting for {} to start", self.first_member().name());
        let started = self.context.wait_for(&activity, async || {
            if let Some(text) = node.manager.pending_start().await? {
                return Err(ShownError::failed(text));
            }
            let error = match read().await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            let view = node.manager.observe().await?;
            if view.runtime == RuntimeState::Running {
                return Err(error);
            }
            let log_line = view.exit_log_line.as_deref();
            let why = log_line.map_or(view.wording.not_started_advice, member_manager::log_message);
            Err(ShownError::failed(format!("{}: {why}", view.runtime_text)))
        });
        let (client, header) = started.await?;
        // The restore set a new cluster id, and raised the revision past every old one.
        if Some(header.cluster_id) != self.record.new_cluster
            || header.revision < REVISION_BUMP.max(self.record.highest_revision)
        {
            return Err(Failure::failed(format!(
                "{} answers as cluster {} at revision {}, which is not the restored data",
                client.endpoint(),
                header.cluster_id,
                header.revision
            )));
        }
        Ok((client, header.revision))
    }

    /// Stops the old members after an interruption. A member whose WAL has changed may have accepted writes,
    /// so a recorded `Loss::None` becomes `Loss::Unknown`.
    pub(crate) async fn stop_old_members_again(&mut self) -> Result<(), Failure> {
        let mut with_changed_log = Vec::new();
        for (position, node) in self.locked_nodes() {
            if self.has_old_data(node) {
                node.manager.stop().await?;
                if self.has_log_changed(position).await? {
                    with_changed_log.push(self.members[position].name().to_owned());
                }
            }
        }
        if !with_changed_log.is_empty() {
            self.doubt_result(with_changed_log);
        }
        Ok(())
    }

    /// Starts the members of the new cluster that have stopped since they joined it, such as after a reboot. Nothing
    /// else may start them until the recovery is finished, and it cannot go on without their quorum.
    /// The member at `joining` may already vote, although its join is unfinished.
    async fn start_stopped_members(&mut self, joining: Option<usize>) -> Result<(), Failure> {
        if self.resumed_in.is_none() {
            return Ok(());
        }
        self.refresh_nodes().await?;
        for (position, member) in self.members.iter().enumerate() {
            if let Some(node) = &member.node
                && (member.record.has_joined || joining == Some(position))
                && node.view.runtime == RuntimeState::Stopped
                && self.has_new_data(node)
            {
                node.manager.start(&self.definition(position)?).await?;
            }
        }
        Ok(())
    }

    /// Adds one member to the new cluster, with the steps of a replacement.
    pub(crate) async fn join(&mut self, position: usize) -> Result<(), Failure> {
        let mut options = self.context.options.clone();
        // Keep the snapshot directory, whose default would change with `runs_dir`.
        options.choices.snapshot_dir = Some(options.snapshot_dir());
        options.runs_dir = self.member_runs_dir(position);
        // Join as a learner even if this etcd release has defects in learner promotion. Adding a second voter
        // directly would halt the cluster until that voter has started.
        options.choices.overridden.push(RefusalId::VoterBesideOne);
        if self.record.choices.accept_data_loss {
            options.choices.overridden.push(RefusalId::MoreDataThanHere);
        }
        let earlier_run = load_runs(&options.runs_dir)?.pop();
        let is_begun = earlier_run.as_ref().is_some_and(Run::is_unfinished);
        self.start_stopped_members(is_begun.then_some(position))
            .await?;
        // Each join has its own journal. Skip a join that finished before an interruption.
        if earlier_run.as_ref().is_none_or(Run::is_unfinished) {
            self.context.run_mut().snapshot = Some(self.record.recovered_data()?.snapshot.clone());
            let (node, _) = self.members[position].node_and_workspace()?;
            self.check_may_join(position).await?;
            if node.view.joins_itself {
                // A server accepts a join only once it has started.
                let _progress = self.context.progress("waiting for the other servers", None);
                self.wait_for_joined_nodes().await;
            }
            let cluster = self.observe_new_cluster().await?;
            if earlier_run.is_none() && !self.has_new_data(node) {
                node.manager.stop().await?;
                let clearance = self.clear_member(position, None).await?;
                self.set_aside(position, &self.record.stamp, &clearance)
                    .await?;
            }
            let (node, _) = self.members[position].node_and_workspace()?;
            let joiner = Joiner {
                target: self.members[position].record.target.clone(),
                node: Rc::clone(&node.manager),
                definition: self.definition(position)?,
            };
            let mut replacement =
                Replacement::rejoin(&self.context, cluster, options, joiner).await?;
            // Meanwhile, end the back-off of the joined nodes' API servers, so Kubernetes recovers sooner.
            let report = tokio::select! {
                biased;
                report = execute(&mut replacement) => report,
                never = self.wait_for_joined_nodes().then(|_| pending::<!>()) => never,
            };
            let report = match report.map_err(|halt| halt.failure) {
                // The replacement's own choices could not run while this recovery has the locks.
                Err(Failure::Refused(refusals))
                    if refusals
                        .iter()
                        .any(|it| it.id == RefusalId::MoreDataThanHere) =>
                {
                    return engine::refuse(self.gate().late_refusal(
                        self.members[position].name(),
                        &replacement.state.old_data.differences(),
                    ));
                }
                result => result?,
            };
            losses::save(
                &self.context,
                &[
                    losses::load(&self.context.run()),
                    losses::load(&replacement.context.run()),
                ]
                .concat(),
            )?;
            for warning in &report.warnings {
                self.context.warn(warning);
            }
        }
        let member = &mut self.members[position];
        member.record.has_joined = true;
        // The replacement has released the node's lock.
        if let Some(node) = &mut member.node {
            node.view.lock = None;
        }
        Ok(self.save_record()?)
    }

    /// Waits for Kubernetes on the joined nodes. Each result is a sentence, `Err` if not ready.
    pub(crate) async fn wait_for_joined_nodes(&self) -> Vec<Result<String, String>> {
        let joined = self.members.iter().filter(|m| m.record.has_joined);
        let nodes = joined.filter_map(|member| member.node.as_ref());
        let waits = nodes.map(|node| {
            node.manager
                .wait_ready(member_manager::WaitFor::Node, &self.context.stop)
        });
        join_all(waits).await.into_iter().flatten().collect()
    }

    /// Updates the member cache, which would otherwise lead to the old cluster's machines in the next outage.
    pub(crate) async fn remember_new_cluster(&self) -> Result<(), ShownError> {
        let seed = self.endpoint_of(self.joined_member().unwrap_or(self.first_member()))?;
        let cluster = self.context.cluster.clone_without_discovery();
        cluster
            .remember(self.record.new_cluster.unwrap_or_default(), seed)
            .await
    }

    async fn observe_new_cluster(&self) -> Result<(Cluster, Observation), ShownError> {
        let seed = self.joined_member().unwrap_or(self.first_member());
        self.context
            .wait_for("waiting for the new cluster", async || {
                let cluster = self.context.cluster.clone_without_discovery();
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

    /// A reachable member of the new cluster through which others can join, preferably the first member.
    pub(crate) fn joined_member(&self) -> Option<&Member> {
        let mut members = std::iter::once(self.first_member()).chain(&self.members);
        members.find(|member| member.record.has_joined && member.node.is_some())
    }

    pub(crate) fn endpoint_of(&self, member: &Member) -> Result<Endpoint, ShownError> {
        let mut url = member.record.target.client_urls.first();
        if let Some(observed) = member
            .find_in(&self.context.observation)
            .filter(|_| self.record.prepared.is_none())
        {
            let entry = observed.listed.as_ref();
            let is_entry_current = entry.is_some_and(|it| member.has_any_peer_url(&it.peer_urls));
            // Ignore the observed endpoint if it may be the old address of a member that has moved.
            if observed.answered() || is_entry_current {
                url = observed.endpoint.as_ref().or(url);
            }
        }
        let url = url.map_or("", String::as_str);
        Ok(Endpoint::parse(url, /* default_tls */ true)?)
    }

    /// Returns the member's container, manifest or unit, as it was saved before the member was stopped.
    pub(crate) fn definition(&self, position: usize) -> Result<MemberDefinition, ShownError> {
        let name = self.members[position].name();
        self.saved_definition(position)?
            .ok_or_else(|| ShownError::failed(format!("the journal has no definition of {name}")))
    }
}
