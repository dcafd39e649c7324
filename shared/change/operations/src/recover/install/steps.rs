// SPDX-License-Identifier: Apache-2.0

//! The steps of a recovery, except for the restore, the start of the new cluster and the joins. A recovery
//! restores the best surviving data (the *source*) on one member (the *first member*), which starts a new
//! cluster. A `position` is an index into `Recovery::members`.

use node_helper::Command;
use std::path::PathBuf;

use base::error::ShownError;
use engine::journal::{Event, Journal};
use engine::{Failure, StepId};
use futures_util::future::join_all;
use member_manager::view::RuntimeState;
use member_manager::{JoinSettings, MemberDefinition};
use recovery::gate::Clearance;

use super::rollback::Undone;
use crate::member_files::workspace::Host;
use crate::recover::Recovery;
use crate::recover::evidence::member::{Member, Node};
use crate::recover::record::{self};
use crate::recover::source::plan::Plan;

use crate::replace::api_server;

impl Recovery {
    /// Begins a resumed run. Before the new cluster has started, the recovery starts over. After that start,
    /// this stops the old members again, and removes the `--destroyed` members from the new cluster.
    pub(crate) async fn reobserve(&mut self) -> Result<(), Failure> {
        // The operator may have restored the snapshot, which then is the only copy in place.
        if self.record.prepared.is_some() && !self.has_new_cluster_started() {
            return Ok(());
        }
        if !self.has_new_cluster_started() {
            if self.undo_swap().await? == Undone::Yes {
                // Repeat the plan's checks. The plan itself is not needed again.
                return self.prepare(&mut Plan::default()).await;
            }
            self.first_member()
                .node_and_workspace()?
                .0
                .manager
                .stop()
                .await?;
            self.context.note("The restored member was started meanwhile and may have accepted writes, so the recovery continues with its data.");
        }
        self.stop_old_members_again().await?;
        // Destroyed members can only be removed through a reachable member of the new cluster.
        if !self.is_first_alone_and_unreachable() {
            self.remove_destroyed().await?;
        }
        Ok(self.check_first_is_reachable()?)
    }

    /// Locks every node and saves its definition: the container, manifest or unit that runs etcd.
    pub(crate) async fn lock(&mut self) -> Result<(), Failure> {
        for (position, node) in self.reached_nodes() {
            if node.view.lock.is_some()
                && node.view.lock == self.members[position].record.replacement
            {
                if self.replacement_of(&self.members[position]).is_none() {
                    return Err(Failure::failed(format!(
                        "the replacement on {} has been resumed meanwhile",
                        node.view.place
                    )));
                }
                node.manager.release().await?;
            }
            node.manager.lock(&self.context.lock_holder).await?;
            let runs_dir = self.member_runs_dir(position);
            let journal = Journal::open(&runs_dir, &self.context.lock_holder.run)?;
            // A resumed run keeps the saved definition, because stopping the member may have changed it.
            if self.saved_definition(position)?.is_none() {
                let mut definition = node.manager.definition(&self.start_settings(node)).await?;
                let view = self.context.view();
                let member = view.member_of(&self.members[position].record.target);
                // A rollback uses these to avoid starting etcd on data that was deleted, moved or replaced.
                definition.had_displaced_data =
                    member.is_some_and(|m| m.displaced_database().is_some());
                definition.data_fingerprint = node.view.data.fingerprint;
                crate::restart_policy::inherit(&self.context, &node.view, &mut definition)?;
                self.inherit_restart_policy(&self.members[position], &mut definition);
                engine::definition::save(&journal, &definition)?;
            }
        }
        Ok(())
    }

    /// Stops every reached member, after saving any database that exists only in a running etcd.
    pub(crate) async fn stop(&mut self) -> Result<(), Failure> {
        let with_hashes = false;
        // Observe again, because the quorum may have returned while the user was reading the plan.
        self.context.observation = match self.evidence()?.is_split() {
            // Include HashKV, which may be the only sign that the running members have different data.
            true => self.context.cluster.observe_fully().await?,
            false => self.context.cluster.observe_members(with_hashes).await?,
        };
        let evidence = self.evidence()?;
        self.check_quorum_is_lost(Some(&evidence))?;
        self.check_unreached_are_silent().await?;
        self.save_working_cluster().await?;
        for (position, candidate) in evidence.candidates.iter().enumerate() {
            // A running member can still serve a database that was deleted under it.
            let member = &self.members[position];
            if candidate.live.is_some()
                && member.files.database().is_none()
                && let Some(observed) = member.find_in(&self.context.observation)
                && let Some(endpoint) = &observed.endpoint
            {
                let path = self.builder().live_snapshot_path(position);
                let client = self.context.cluster.client(endpoint).await?;
                self.builder().save_snapshot(&client, &path).await?;
                let (name, path) = (member.name(), path.display());
                let note = format!("saved a snapshot of {name} as {path}");
                self.context.note(&note);
            }
        }
        for member in &mut self.members {
            if let Some(node) = &member.node
                && node.view.runtime != RuntimeState::Stopped
            {
                // etcd can write until it stops, so its newest WAL file must be read again.
                member.files.forget_last_segment();
            }
        }
        let _progress = self.context.progress("stopping the members", None);
        for result in join_all(self.reached_nodes().map(|(_, node)| node.manager.stop())).await {
            result?;
        }
        Ok(self.refresh_nodes().await?)
    }

    pub(crate) async fn save_working_cluster(&self) -> Result<(), Failure> {
        let view = self.context.view();
        if let Some(voter) = view
            .voters()
            .find(|voter| voter.health.is_healthy() && !view.has_wrong_data(voter.id()))
        {
            let (client, path) = (
                self.context.cluster.client(voter.endpoint()).await?,
                self.builder().overwritten_snapshot_path(),
            );
            self.builder().save_snapshot(&client, &path).await?;
            self.context.note(&format!(
                "saved a snapshot of the working cluster as {}",
                path.display()
            ));
        }
        Ok(())
    }

    /// Chooses the source again, because only the files of stopped members are final.
    pub(crate) async fn choose_source_again(&mut self) -> Result<(), Failure> {
        futures_util::future::try_join_all(self.members.iter_mut().map(async |member| {
            member.copy_files().await?;
            if let Some(workspace) = &member.workspace {
                member.record.log_modified = workspace.log_modified().await?;
            }
            Ok::<_, ShownError>(())
        }))
        .await?;
        self.read_members().await?;
        self.choose_source(&self.evidence()?).map(drop)
    }

    /// Sets the first member's old data aside, and moves the restored data into its place. Fails if any
    /// member was started or unlocked since the source was chosen.
    pub(crate) async fn swap(&mut self) -> Result<(), Failure> {
        if let Some(prepared) = self.record.prepared.clone() {
            return self.accept_restore(&prepared).await;
        }
        self.refresh_nodes().await?;
        for (position, node) in self.reached_nodes() {
            let stays_stopped =
                node.view.runtime == RuntimeState::Stopped && !node.view.restarts_by_itself;
            if !stays_stopped || !self.has_locked(node) || self.has_log_changed(position).await? {
                return Err(Failure::failed(format!(
                    "{} was started or unlocked during the recovery",
                    node.view.place
                )));
            }
        }
        // A rollback is still free, so this is the last moment to find new files on any node.
        for position in Vec::from_iter(
            self.reached_nodes()
                .map(|it| it.0)
                .filter(|it| *it != self.first_position()),
        ) {
            self.clear_member(position, None).await?;
        }
        let clearance = self.clear_member(self.first_position(), None).await?;
        self.put_restored_in_place(&clearance).await
    }

    async fn put_restored_in_place(&self, clearance: &Clearance) -> Result<(), Failure> {
        let (_, workspace) = self.first_member().node_and_workspace()?;
        let mut old = Vec::new();
        if workspace.host == Host::Pod {
            // A new pod can start at any time, and would serve an empty database. So one request does every rename.
            for (path, aside) in self.old_data_paths(&workspace.paths) {
                old.extend(workspace.metadata(&path).await?.map(|_| (path, aside)));
            }
        } else {
            self.set_aside(self.first_position(), &self.record.stamp, clearance)
                .await?;
        }
        let new = workspace
            .paths
            .renames_from(&workspace.scratch_path("restored"), &self.record.stamp);
        let renames = old
            .iter()
            .chain(&new)
            .map(|(from, to)| Command::rename(from, to));
        workspace.run_helper(renames.collect()).await?;
        for (from, to) in old {
            self.context.write_event(Event::SetAside { from, to })?;
        }
        Ok(())
    }

    /// Each directory with old data, and the path to which this run renames it.
    pub(crate) fn old_data_paths(
        &self,
        paths: &member_manager::DataPaths,
    ) -> Vec<(String, String)> {
        let with_aside =
            |path: String| (path.clone(), format!("{path}.before-{}", self.record.stamp));
        paths
            .dirs_to_set_aside()
            .into_iter()
            .map(with_aside)
            .collect()
    }

    /// Whether the member's WAL was modified since `choose_source_again` recorded its time.
    pub(crate) async fn has_log_changed(&self, position: usize) -> Result<bool, ShownError> {
        let member = &self.members[position];
        let (_, workspace) = member.node_and_workspace()?;
        Ok(workspace.log_modified().await? != member.record.log_modified)
    }

    pub(crate) async fn set_aside(
        &self,
        position: usize,
        stamp: &str,
        clearance: &Clearance,
    ) -> Result<(), Failure> {
        let (node, _) = self.members[position].node_and_workspace()?;
        for (from, to) in node.manager.set_aside(stamp, clearance).await? {
            self.context.write_event(Event::SetAside { from, to })?;
        }
        Ok(())
    }

    /// Waits for the nodes and API servers, warns of any that are not ready, and unlocks the nodes.
    pub(crate) async fn unlock(&mut self) -> Result<(), Failure> {
        self.check_locked_nodes_reachable()?;
        let progress = self
            .context
            .progress("waiting for the nodes and their API servers", None);
        let mut results = self.wait_for_joined_nodes().await;
        // If no node reports on its API server, ask the kubeconfig's server instead.
        if results.is_empty() {
            results.extend(api_server::readiness(&self.context.cluster, &self.context.stop).await);
        }
        drop(progress);
        for warning in results.into_iter().filter_map(Result::err) {
            self.context.warn(&warning);
        }
        for (_, node) in self.locked_nodes() {
            node.manager.release().await?;
        }
        // The recovery is complete without the cache.
        let _ = self.remember_new_cluster().await;
        Ok(())
    }

    /// Fails if a node that this run locked is unreachable, unless its member has joined or is destroyed.
    pub(crate) fn check_locked_nodes_reachable(&self) -> Result<(), ShownError> {
        let lost = self.members.iter().find(|member| {
            member.record.was_reached_at_lock()
                && member.node.is_none()
                && !member.record.has_joined
                && !self.is_destroyed(member)
        });
        lost.map_or(Ok(()), |member| {
            let name = base::shell::quote(member.name());
            Err(member.unreachable_error().with_hint(format!(
                "if that machine is gone for good, add `--destroyed {name}`"
            )))
        })
    }

    pub(crate) fn old_data_name(&self) -> String {
        let directory = self
            .reached_nodes()
            .find_map(|(_, it)| it.view.data.nested_in)
            .unwrap_or("member");
        format!("{directory}.before-{}", self.record.stamp)
    }

    /// Whether the node has a WAL that is not the new cluster's.
    pub(crate) fn has_old_data(&self, node: &Node) -> bool {
        node.view.data.identity.is_some() && !self.has_new_data(node)
    }

    /// Whether the WAL on the node has the id of the new cluster.
    pub(crate) fn has_new_data(&self, node: &Node) -> bool {
        let identity = node.view.data.identity;
        let is_old = |id| {
            self.record
                .prepared
                .as_ref()
                .is_some_and(|it| it.old_members.contains(&id))
        };
        identity.is_some_and(|it| Some(it.cluster) == self.record.new_cluster && !is_old(it.member))
    }

    /// The settings with which the first member starts the new cluster.
    pub(crate) fn start_settings(&self, node: &Node) -> JoinSettings {
        // etcd ignores this list once it has data. Health reads it to find members that are no longer listed.
        let members = self.members_in_start_order().into_iter();
        let entries = members.map(Member::initial_cluster_entries);
        // An interrupted start keeps its list, so that it counts as done. Older releases listed only the
        // first member, and other nodes may have become unreachable since.
        let settings = &node.view.settings;
        let written = settings.get("initial-cluster").filter(|_| {
            self.resumed_in == Some(StepId::Start)
                && settings.get("initial-cluster-state") == Some("existing")
        });
        JoinSettings {
            initial_cluster: written
                .map_or_else(|| Vec::from_iter(entries).join(","), str::to_owned),
            removed: node.view.forbidden_flags.clone(),
        }
    }

    pub(crate) fn reached_nodes(&self) -> impl Iterator<Item = (usize, &Node)> {
        let members = self.members.iter().enumerate();
        members.filter_map(|(position, member)| Some((position, member.node.as_ref()?)))
    }

    pub(crate) fn has_locked(&self, node: &Node) -> bool {
        let lock = node.view.lock.as_ref();
        lock.is_some_and(|lock| lock.run == self.context.lock_holder.run)
    }

    pub(crate) fn locked_nodes(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.reached_nodes()
            .filter(move |(_, node)| self.has_locked(node))
    }

    pub(crate) async fn refresh_nodes(&mut self) -> Result<(), ShownError> {
        let nodes = self.members.iter_mut().filter_map(|m| m.node.as_mut());
        let results = join_all(nodes.map(Node::refresh)).await;
        results.into_iter().collect()
    }

    /// The directory of a member's own journal, with its definition and the steps of its join.
    pub(crate) fn member_runs_dir(&self, position: usize) -> PathBuf {
        self.context.run().folder.join(format!("member-{position}"))
    }

    pub(crate) fn saved_definition(
        &self,
        position: usize,
    ) -> Result<Option<MemberDefinition>, ShownError> {
        let run = &self.context.lock_holder.run;
        Ok(engine::definition::load(
            &self.member_runs_dir(position).join(run),
        )?)
    }

    pub(crate) fn save_record(&mut self) -> Result<(), ShownError> {
        // Record addresses only in step `Lock`, because `was_reached_at_lock` tests whether one is recorded.
        if self.record.step == StepId::Lock {
            for member in &mut self.members {
                if let Some(node) = &member.node {
                    member.record.address = Some(node.address.clone());
                }
            }
        }
        self.record.members = self.members.iter().map(|m| m.record.clone()).collect();
        let journal = self.context.journal()?;
        Ok(journal.save_json(record::FILE, &self.record)?)
    }
}
