// SPDX-License-Identifier: Apache-2.0

//! Ends a recovery on Talos. The operator resets the nodes and bootstraps one with our snapshot. Each of those
//! commands is printed only after the nodes have been read again, because the last one may have failed in silence.

use std::collections::BTreeMap;
use std::path::PathBuf;

use base::error::ShownError;
use base::shell::quote;
use diagnosis::rules::Commands;
use diagnosis::view::{ClusterView, has_quorum};
use engine::{Failure, refuse};
use etcd_files::Comparison;
use machine::queries::CheckDatabase;
use model::REVISION_BUMP;
use planner::{Refusal, RefusalId};

use crate::member_files::files::{check_database, local_error};
use crate::member_files::saved_copy::save_copy;
use crate::recover::Recovery;
use crate::recover::build::restore::IMPLAUSIBLE_REVISION;
use crate::recover::evidence::member::{Member, Node};
use crate::recover::record::PreparedRestore;
use crate::recover::source::plan::rejoins;

const BOOTSTRAP_SUFFIX: &str = "-bootstrap.db";

impl Recovery {
    pub(crate) fn is_on_talos(&self) -> bool {
        self.context.observation.access.talos.is_some()
    }

    /// Nothing stops a member here, so one that serves would take writes between the copy and the reset.
    pub(crate) fn check_source_is_still(&self, source: recovery::Source) -> Result<(), Failure> {
        let base = match source.base {
            recovery::BaseData::Member(position) => Some(position),
            _ => None,
        };
        for position in source
            .log
            .into_iter()
            .chain(base)
            .filter(|_| self.is_on_talos())
        {
            let member = &self.members[position];
            let observed = member.find_in(&self.context.observation);
            if observed.is_some_and(|it| it.linearizable_read.value().is_some()) {
                return refuse(
                    Refusal::new(
                        RefusalId::CannotRecoverHere,
                        format!("{} accepts writes, and Talos cannot stop it, so a recovery would lose the next ones", member.name()),
                        "Replace the other members instead. To accept that loss, save a snapshot of this member, and restore it with `recover --snapshot FILE --overwrite`.",
                    )
                    .with_commands([self.context.options.health_command()]),
                );
            }
        }
        Ok(())
    }

    /// Takes the place of the stop. The quorum may have returned while the user was reading the plan.
    pub(crate) async fn check_still_down(&mut self) -> Result<(), Failure> {
        self.context.observation = self.context.cluster.observe_fully().await?;
        self.check_quorum_is_lost(Some(&self.evidence()?))?;
        self.check_unreached_are_silent().await?;
        self.save_working_cluster().await
    }

    pub(crate) fn bootstrap_file(&self) -> PathBuf {
        let name = format!("etcd-{}{BOOTSTRAP_SUFFIX}", self.context.lock_holder.run);
        self.context.options.snapshot_dir().join(name)
    }

    /// Talos bumps no revision, and an old member's alarm would never be cleared.
    async fn write_bootstrap_file(&self, revision: i64) -> Result<u64, Failure> {
        let (data, path) = (self.record.recovered_data()?, self.bootstrap_file());
        let source = check_database(&data.snapshot, &self.context).await?;
        if !source.is_sound || !source.has_checksum || source.revision != Some(data.revision) {
            return Err(Failure::failed(format!(
                "the recovered data in {:?} is damaged",
                data.snapshot
            )));
        }
        let bumped = self
            .builder()
            .bump(&data.snapshot, revision, salvage::Alarms::Clear)
            .await?;
        let keep = || {
            std::fs::File::options()
                .write(true)
                .open(&bumped)?
                .sync_all()?;
            std::fs::rename(&bumped, &path)?;
            cli::system::sync_dir(&self.context.options.snapshot_dir())?;
            path.metadata()
        };
        let bytes = keep().map_err(local_error(&path))?.len();
        let is_sound = self.has_sound_bootstrap_file(revision).await;
        is_sound
            .then_some(bytes)
            .ok_or_else(|| Failure::failed(format!("{path:?} failed its check")))
    }

    async fn has_sound_bootstrap_file(&self, revision: i64) -> bool {
        let checked = check_database(&self.bootstrap_file(), &self.context).await;
        checked.is_ok_and(|it| it.is_sound && it.has_checksum && it.revision == Some(revision))
    }

    pub(crate) async fn prepare_bootstrap(&mut self) -> Result<(), Failure> {
        let mut revision = self.builder().new_revision(self.record.recovered_data()?);
        // The revision shows which file a node was bootstrapped with, so it must be far from that of any other run.
        let directory = self.context.options.snapshot_dir();
        for entry in std::fs::read_dir(&directory).map_err(local_error(&directory))? {
            let path = entry.map_err(local_error(&directory))?.path();
            if path.to_string_lossy().ends_with(BOOTSTRAP_SUFFIX)
                && path != self.bootstrap_file()
                && let Ok(checked) = check_database(&path, &self.context).await
                && let Some(other) = checked.revision.filter(|it| *it < IMPLAUSIBLE_REVISION)
            {
                revision = revision.max(other + REVISION_BUMP);
            }
        }
        let identities = self
            .reached_nodes()
            .filter_map(|(_, it)| it.view.data.identity);
        self.record.prepared = Some(PreparedRestore {
            old_members: identities.map(|it| it.member).collect(),
            bytes: self.write_bootstrap_file(revision).await?,
            revision,
        });
        Ok(())
    }

    /// Whether the member has a log, and data that only our snapshot can have given it.
    async fn is_restored(&self, member: &Member, revision: i64) -> Result<bool, ShownError> {
        let Some((_, workspace)) = (member.node.as_ref())
            .filter(|it| it.view.data.identity.is_some())
            .zip(member.workspace.as_ref())
        else {
            return Ok(false);
        };
        let observed = member.find_in(&self.context.observation);
        let mut found = observed.and_then(|it| it.header()).map(|it| it.revision);
        if found.is_none() {
            member.copy_files().await?;
            let path = workspace.paths.database().into();
            found = workspace
                .ask(CheckDatabase { path })
                .await?
                .ok()
                .and_then(|it| it.revision);
        }
        Ok(found.is_some_and(|it| (revision..revision + REVISION_BUMP).contains(&it)))
    }

    /// Reads the nodes again, and returns the positions of the members that have the recovered data.
    async fn find_restored(&mut self, revision: i64) -> Result<Vec<usize>, Failure> {
        let _progress = self.context.progress("reading the nodes", None);
        // `bootstrap` returns before the restore begins.
        engine::poll(self, 60, async |recovery| {
            recovery.refresh_nodes().await?;
            let mut nodes = recovery.reached_nodes();
            let pending = nodes.find_map(|(_, node)| node.view.pending_start.clone());
            Ok(pending.map(ShownError::failed))
        })
        .await?;
        self.context.observation = self.context.cluster.observe_fully().await?;
        let mut restored = Vec::new();
        for (position, member) in self.members.iter().enumerate() {
            restored.extend(
                self.is_restored(member, revision)
                    .await?
                    .then_some(position),
            );
        }
        Ok(restored)
    }

    /// Continues once a node has the recovered data. Until then, it refuses with the next commands.
    pub(crate) async fn await_bootstrap(
        &mut self,
        prepared: &PreparedRestore,
    ) -> Result<(), Failure> {
        self.check_locked_nodes_reachable()?;
        if let Some(&first) = self.find_restored(prepared.revision).await?.first() {
            let identity = self.members[first]
                .node_and_workspace()?
                .0
                .view
                .data
                .identity;
            (self.record.first, self.record.new_cluster) = (first, identity.map(|it| it.cluster));
            return Ok(());
        }
        let (file, options) = (self.bootstrap_file(), &self.context.options);
        if self.may_have_old_quorum() && !self.record.choices.overwrite {
            let remedy = format!(
                "Roll this recovery back, and check the cluster. If it lacks your data, restore {file:?} with `recover --snapshot FILE --overwrite`."
            );
            let sentence = "the members have a quorum again, but not with the recovered data";
            let commands = [self.context.rollback_command(), options.health_command()];
            return refuse(
                Refusal::new(RefusalId::HasQuorum, sentence, remedy).with_commands(commands),
            );
        }
        self.check_unreached_are_silent().await?;
        if !self.has_sound_bootstrap_file(prepared.revision).await {
            self.write_bootstrap_file(prepared.revision).await?;
        }
        let has_files = self
            .reached_nodes()
            .filter(|(_, it)| it.view.data.member_present);
        let unreset = Vec::from_iter(has_files.map(|(position, _)| position));
        // Nodes that are reset one by one would join a cluster that still has a quorum.
        let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for &position in &unreset {
            self.members[position].copy_files().await?;
            self.clear_member(position, None).await?;
            let member = &self.members[position];
            save_copy(&self.context, member.machine.as_deref(), member.name()).await?;
            let (Node { view, address, .. }, _) = member.node_and_workspace()?;
            Failure::check_refusals(
                view.obstacles
                    .iter()
                    .map(crate::nodes::obstacle_refusal)
                    .collect(),
            )?;
            let reset = view.reset.ok_or_else(|| member.unreachable_error())?;
            groups
                .entry(reset)
                .or_default()
                .push(address.replace("talos://", ""));
        }
        let talos = Commands(&self.context.observation);
        let resets = groups
            .iter()
            .map(|(reset, nodes)| talos.talosctl(&nodes.join(","), &reset.words()));
        let mut commands = Vec::from_iter(resets);
        let (first, _) = self.first_member().node_and_workspace()?;
        let (mut sentence, remedy) = if commands.is_empty() {
            let words = format!(
                "bootstrap --recover-from {}",
                quote(&file.to_string_lossy())
            );
            commands.push(talos.talosctl(&first.address, &words));
            let remedy = "Run this, and then continue. Talos restores the file only after the command has succeeded.";
            (
                "the nodes are empty, and only you may bootstrap the cluster".to_owned(),
                remedy.to_owned(),
            )
        } else {
            let sentence = "the recovered data and the members' files are saved, and only you may reset the nodes";
            let warning = groups
                .keys()
                .next()
                .map_or_default(|it| it.warning("each node"));
            (
                sentence.to_owned(),
                format!("{warning} Run this, and then continue."),
            )
        };
        if let Some(error) = first
            .view
            .exit_log_line
            .as_ref()
            .filter(|_| first.view.runtime_text == "Failed")
        {
            sentence += &format!("; {} reports: {error}", first.view.place);
        }
        commands.push(self.context.continue_command());
        refuse(Refusal::new(RefusalId::NotOursToChange, sentence, remedy).with_commands(commands))
    }

    /// Waits until every node that was reset is a voter with the recovered data.
    pub(crate) async fn await_members(
        &mut self,
        prepared: &PreparedRestore,
    ) -> Result<(), Failure> {
        let restored = self.find_restored(prepared.revision).await?;
        let mut awaited = Vec::new();
        for (position, member) in self.members.iter().enumerate().filter(|it| rejoins(it.1)) {
            let identity = member.node_and_workspace()?.0.view.data.identity;
            let is_new = identity.is_none_or(|it| Some(it.cluster) == self.record.new_cluster);
            if restored.contains(&position) && !is_new {
                let (first, name) = (self.first_member().name(), member.name());
                return Err(Failure::failed_with_hint(
                    format!("both {first} and {name} were bootstrapped, so there are two clusters"),
                    format!(
                        "Abandon this run, and choose one:\n  {}\n  {}",
                        self.context
                            .options
                            .abandon_command(&self.context.lock_holder.run),
                        self.context.options.health_command()
                    ),
                ));
            }
            // A node that was not reset keeps its old log, whose cluster id the new cluster can repeat.
            let is_old = member.node_and_workspace()?.0.view.data.member_present
                && !restored.contains(&position)
                && identity.is_none_or(|it| !is_new || prepared.old_members.contains(&it.member));
            awaited.extend((!is_old).then_some(position));
        }
        let seed = self.endpoint_of(self.first_member())?;
        let check = async || {
            let cluster = self.context.cluster.clone_without_discovery();
            let observation = cluster.observe_at(vec![seed.clone()]).await?;
            let view = ClusterView::new(&observation);
            for member in awaited.iter().map(|it| &self.members[*it]) {
                let found = view
                    .member_of(&member.record.target)
                    .filter(|it| it.is_voter());
                if !found.is_some_and(|it| {
                    it.health.is_healthy() && it.revision() >= Some(prepared.revision)
                }) {
                    return Err(ShownError::failed(format!(
                        "{} is not a healthy voter with the recovered data",
                        member.name()
                    )));
                }
            }
            match view.compare_healthy_voters() {
                _ if awaited.len() == 1 => Ok(()),
                Comparison::Agrees => Ok(()),
                Comparison::Differs(why) | Comparison::NotCompared(why) => Err(ShownError::failed(
                    format!("the members' data is not known to agree: {why}"),
                )),
            }
        };
        self.context
            .wait_for("waiting for the nodes to join", check)
            .await?;
        for position in awaited {
            self.members[position].record.has_joined = true;
        }
        self.save_record()?;
        // The recovery is complete without the cache.
        let _ = self.remember_new_cluster().await;
        Ok(())
    }

    /// A quorum at a lower revision than the members had comes from a bootstrap without our file.
    fn may_have_old_quorum(&self) -> bool {
        has_quorum(&self.context.observation) && !self.has_gone_back()
    }

    fn has_gone_back(&self) -> bool {
        let view = ClusterView::new(&self.context.observation);
        let healthy = view.voters().filter(|it| it.health.is_healthy());
        let revision = healthy.filter_map(|it| it.revision()).max();
        revision.is_some_and(|it| it < self.record.highest_revision)
    }

    /// Refuses a rollback once a reset has destroyed files that the cluster needs.
    pub(crate) fn reset_refusal(&self) -> Option<Refusal> {
        let is_reset = |(at, node): (usize, &Node)| {
            node.view.reset.is_some()
                && !node.view.data.member_present
                && self.members[at].record.log_modified.is_some()
        };
        let is_needed = self.record.prepared.is_some() && !self.may_have_old_quorum();
        (is_needed && (self.has_gone_back() || self.reached_nodes().any(is_reset))).then(too_late)
    }

    pub(crate) async fn check_nothing_was_reset(&mut self) -> Result<(), Failure> {
        if let Some(prepared) = self.record.prepared.clone()
            && !self.find_restored(prepared.revision).await?.is_empty()
        {
            return refuse(too_late());
        }
        self.reset_refusal()
            .or(self.too_late_refusal())
            .map_or(Ok(()), refuse)
    }
}

fn too_late() -> Refusal {
    Refusal::new(
        RefusalId::TooLate,
        "a node has been reset",
        "resume the recovery instead",
    )
}
