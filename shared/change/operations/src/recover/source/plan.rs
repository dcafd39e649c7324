// SPDX-License-Identifier: Apache-2.0

//! Chooses the source and the first member, and builds the plan that the user confirms.
//!
//! The source is the database and WAL to restore. The first member starts the new cluster alone.
//! `source.log` and `record.first` are positions in `members`, and `record.choices` holds the user's flags.

use base::error::ShownError;
use diagnosis::blockers::CLUSTER_API_DIRECTORY;
use diagnosis::rules::Commands;
use engine::{Failure, refuse};
use model::{ClusterId, Distribution, Version};
use planner::{Command, Refusal, RefusalId, Task};
use recovery::{BaseData, Candidate, Evidence, Loss, Presence, Role, Source};

use super::distributions;
use crate::recover::Recovery;
use crate::recover::build::programs::{Programs, ReplayRequirements};
use crate::recover::evidence::member::Member;
use crate::recover::record::Salvaged;

/// The planned source, members and expected result of a recovery, or the reasons to refuse it.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub cluster_id: Option<ClusterId>,
    /// What each member's files hold, in the order of `Recovery::members`.
    pub candidates: Vec<Candidate>,
    /// The data that is restored, in words.
    pub source: Option<String>,
    /// The expected data loss. It is worked out again once the members are stopped.
    pub loss: Option<Loss>,
    pub salvage: Option<Salvaged>,
    /// The members of the new cluster, in the order in which they start.
    pub members: Vec<String>,
    pub has_cluster_api: bool,
    pub differences: Vec<diff_report::Difference>,
    /// A preview of the gate's verdicts, if there is a source.
    pub ledger: Option<recovery::gate::Ledger>,
    pub needs_consent: bool,
    /// The most keys that are lost with the v2 store.
    pub v2_keys: Option<u64>,
    /// Whether nothing else needs consent, so that no other source and no backup would do better.
    pub loses_only_v2_keys: bool,
    /// What a backup of Kubernetes is, and how it fits the API servers.
    pub backup: Option<String>,
    pub fit: Vec<recovery::fit::Check>,
    pub refusals: Vec<Refusal>,
}

impl Recovery {
    /// Reads every member's files and checks every refusal. Changes nothing.
    pub(crate) async fn make_plan(&mut self) -> Result<(), ShownError> {
        let mut plan = Plan::default();
        match self.prepare(&mut plan).await {
            Ok(()) => {
                let (node, _) = self.first_member().node_and_workspace()?;
                self.context.run_mut().place = node.view.place.clone();
            }
            Err(Failure::Refused(refusals))
                if plan.loses_only_v2_keys
                    && refusals
                        .iter()
                        .all(|it| it.id == RefusalId::NewerDataExists) =>
            {
                plan.refusals = refusals;
            }
            Err(Failure::Refused(mut refusals)) => {
                for refusal in &mut refusals {
                    Box::pin(self.offer_sources(refusal, &plan)).await;
                }
                plan.refusals = self.with_backup_advice(refusals).await
            }
            Err(failure) => return Err(failure.into_error()),
        }
        self.record.promised_no_loss = plan.loss == Some(Loss::None);
        self.context.run_mut().cluster = plan.cluster_id.unwrap_or_default().to_string();
        plan.has_cluster_api = self.context.observation.has_cluster_api();
        // Node annotations cannot be read without a quorum, so also look for Cluster API's files.
        for workspace in self.members.iter().flat_map(|member| &member.workspace) {
            plan.has_cluster_api |= workspace.machine.exists(CLUSTER_API_DIRECTORY).await;
        }
        self.plan = plan;
        Ok(())
    }

    /// Runs the checks in order, and fills in `plan` until one of them refuses.
    pub(crate) async fn prepare(&mut self, plan: &mut Plan) -> Result<(), Failure> {
        self.check_snapshot().await?;
        // Refuse a working cluster early. The check is repeated once the files show if the data differs.
        self.check_quorum_is_lost(/* evidence */ None)?;
        self.read_members().await?;
        // Reject unknown or reachable members in `--destroyed`. `reopen` does so for a resumed run.
        if !self.context.has_begun() {
            self.check_destroyed(&self.record.choices.destroyed)?;
        }
        let mut evidence = self.evidence()?;
        plan.candidates.clone_from(&evidence.candidates);
        plan.cluster_id = self.cluster_id_in(&evidence.candidates);
        plan.v2_keys = evidence.v2_keys();
        self.check_locks()?;
        self.check_quorum_is_lost(Some(&evidence))?;
        if self.record.choices.overwrite
            && let Ok(Some(holder)) = self
                .context
                .cluster
                .lock_holder(&self.context.observation)
                .await
            && engine::lock::ended_run_of(&holder, &self.context.options.runs_dir).is_none()
        {
            return refuse(holder.refusal());
        }
        self.check_members_can_start(&evidence)?;
        let differences = self.gate().preview(&mut evidence).await;
        if let Some(source) = evidence.source() {
            plan.ledger = Some(evidence.ledger(source));
            plan.needs_consent = evidence.loss_refusal(source).is_some();
            plan.loses_only_v2_keys =
                plan.needs_consent && evidence.v3_loss_refusal(source).is_none();
        }
        // If starting the intact members is enough, the obstacles below do not matter.
        self.check_recovery_is_needed(&evidence)?;
        plan.differences = differences;
        self.check_nodes()?;
        self.check_running_members().await?;
        self.check_certificates(&evidence)?;
        plan.salvage = self.expected_salvage()?;
        // A refusal about unreached nodes suggests `--destroyed` or `--accept-data-loss`. That is
        // unsafe while etcd on such a node still responds, so report a responding member first.
        let source = match self.choose_source(&evidence) {
            Err(failure) if !is_about_unreached(&failure) => return Err(failure),
            chosen => {
                self.check_unreached_are_silent().await?;
                chosen?
            }
        };
        plan.source = Some(self.describe_source(source));
        let source_cluster = source.log.and_then(|it| evidence.candidates[it].cluster_id);
        plan.cluster_id = source_cluster.or(plan.cluster_id);
        plan.loss = Some(evidence.loss(source, /* replayed */ None));
        self.record.first = self.choose_first_member(source)?;
        let members = self.members_in_start_order().into_iter();
        plan.members = members.map(|member| member.name().to_owned()).collect();
        self.check_snapshot_version()?;
        self.check_backup_fits(plan).await?;
        self.check_space(source)?;
        self.check_login(source)?;
        self.check_restore_token().await?;
        let _progress = self.context.progress("looking for etcd's binaries", None);
        let needs = self.replay_requirements(source, &evidence);
        self.programs = Programs::find(self.first_member(), &self.record.choices, needs).await?;
        Ok(())
    }

    /// Returns the cluster id in the members' files. If their ids differ, the `--source` member's is used.
    fn cluster_id_in(&self, candidates: &[Candidate]) -> Option<ClusterId> {
        let requested = self
            .requested_source()
            .map(|at| &candidates[at])
            .into_iter();
        requested.chain(candidates).find_map(|m| m.cluster_id)
    }

    pub(crate) fn members_in_start_order(&self) -> Vec<&Member> {
        let first = self.first_member();
        let rejoining = self.members.iter().filter(|member| rejoins(member));
        let others = rejoining.filter(|member| member.name() != first.name());
        std::iter::once(first).chain(others).collect()
    }

    fn replay_requirements(&self, source: Source, evidence: &Evidence) -> ReplayRequirements {
        let mut urls = self.members.iter().flat_map(|m| &m.record.target.peer_urls);
        let has_never_had_peers = matches!(&self.members[..], [only] if only.files.log().is_some_and(|log| log.history.offset() == 0 && log.history.member_changes().len() == 1));
        ReplayRequirements {
            may_replay: source.log.is_some() || source.base != BaseData::Snapshot,
            cannot_reach_peers: has_never_had_peers || urls.all(|url| url.starts_with("https://")),
            needs_certificate: self.replay_needs_certificate(source),
            replays_a_learner: self.replays_a_learner(source, evidence.base(source)),
            stored_version: self
                .databases()
                .chain(&self.snapshot_summary)
                .filter_map(|it| it.identity.as_ref()?.cluster_version.as_ref()?.parse().ok())
                .max(),
            oldest_etcd: self.minimum_etcd_version(source, evidence.base(source)),
        }
    }

    /// Refuses with the commands that start the intact members, if those are enough for a quorum.
    fn check_recovery_is_needed(&self, evidence: &Evidence) -> Result<(), Failure> {
        let blocker = evidence.blocker(self.record.choices.accept_data_loss);
        let Some(refusal) = blocker.filter(|refusal| refusal.id == RefusalId::MembersIntact) else {
            return Ok(());
        };
        if let Some((_, remedy)) = self.context.view().larger_quota_plan() {
            return refuse(Refusal::from_remedy(
                refusal.id,
                format!("{}; the database is full", refusal.sentence),
                remedy,
            ));
        }
        let members = self.members.iter().zip(&evidence.candidates);
        let is_free = |member: &Member| {
            self.replacement_of(member).is_none_or(|run| {
                run.furthest >= Some(engine::StepId::Wait) && member.id == run.added
            })
        };
        let stopped = members.filter(|(member, m)| {
            m.is_intact
                && m.presence == Presence::Down
                && is_free(member)
                && (m.role == Role::Voter || !m.is_being_replaced)
        });
        let (managed, others): (Vec<_>, Vec<_>) = stopped
            .map(|(it, _)| it)
            .partition(|it| it.node.is_some() && !self.is_on_talos() || it.server.is_some());
        // `restart` would refuse these members and refer to this command again.
        let is_blocked = |it: &&Member| {
            it.process
                .as_ref()
                .is_some_and(|it| it.start_hazard().is_some())
        };
        let intact = evidence.candidates.iter().filter(|it| it.is_intact);
        if managed.iter().any(is_blocked)
            && let Some(newest) = intact.max_by_key(|it| it.log.map(|log| log.end))
        {
            let flags = format!(
                "recover --source {} --dry-run",
                base::shell::quote(&newest.name)
            );
            let refusal = Refusal::new(
                refusal.id,
                "enough members for a quorum have intact data, but not all of them may be started",
                "Recover the cluster from the member with the newest log.",
            );
            return refuse(refusal.with_commands([self.context.options.command(&flags)]));
        }
        let members = Vec::from_iter(managed.iter().map(|it| it.name().to_owned()));
        let restart = (!members.is_empty()).then(|| {
            Command::run(
                Task::Restart { members },
                &self.context.options.access_flags,
            )
        });
        let starts = others.iter().filter_map(|it| {
            Commands(&self.context.observation).start_unit_command(it.process.as_ref()?)
        });
        refuse(refusal.with_commands(starts).with_commands(restart))
    }

    pub(crate) fn is_kubeadm(&self) -> bool {
        self.context.observation.distribution() == Some(Distribution::Kubeadm)
    }

    /// Chooses and stores the data to restore, or refuses. It runs again once the members are stopped.
    pub(crate) fn choose_source(&mut self, evidence: &Evidence) -> Result<Source, Failure> {
        self.check_recovery_is_needed(evidence)?;
        if let Some(refusal) = self.choice_refusal(evidence) {
            return refuse(refusal);
        }

        if let Some(refusal) = distributions::refusal(&self.context.observation, evidence) {
            return refuse(refusal);
        }
        if self.members.iter().all(|member| member.node.is_none()) {
            return refuse(Refusal::new(
                RefusalId::NodeUnreachable,
                "a recovery needs access to the nodes, and none was reached",
                "add `--ssh USER@HOST`, or `--docker-host URL` for each node",
            ));
        }
        let blocker = evidence.blocker(self.record.choices.accept_data_loss);
        let blocker = self.with_salvage_advice(blocker, evidence);
        let blocker = blocker.map(|refusal| self.with_consent_command(refusal));
        let blocker = blocker.map(|refusal| self.with_absent_etcd_advice(refusal));
        if let Some(refusal) = self.foreign_snapshot_refusal().or(blocker) {
            return refuse(refusal);
        }
        // A running member can be ahead of its files, so keep the revision seen before the stop.
        let highest_now = evidence.highest_revision();
        self.record.highest_revision = self.record.highest_revision.max(highest_now);
        self.source = evidence.source();
        let source = self
            .source
            .ok_or_else(|| Failure::failed("there is no data to restore"))?;
        self.check_source_is_still(source).map(|()| source)
    }

    fn foreign_snapshot_refusal(&self) -> Option<Refusal> {
        let identity = self.snapshot_summary.as_ref()?.identity.as_ref()?;
        // Skip members that are only known from the snapshot, because they would always match it.
        let mut known_members = self.members.iter().filter(|member| {
            member.node.is_some() || member.find_in(&self.context.observation).is_some()
        });
        // Each restore changes the member ids, so an older backup may share only peer URLs with this cluster.
        // Shared URLs are enough, unless the WAL of a `--source` member is to be replayed on the backup.
        let shares_address = known_members.any(|member| member.is_listed_in(&identity.members));
        let is_without_replay = self.record.choices.source.is_none();
        if self.earlier_restore.is_some()
            || self.record.choices.from_other_cluster
            || self.is_of_this_cluster(identity)
            || (shares_address && is_without_replay)
        {
            return None;
        }
        let names = Vec::from_iter(identity.members.iter().map(|it| it.name.as_str())).join(", ");
        Some(Refusal::new(
            RefusalId::ClustersDiffer,
            format!("the snapshot belongs to another cluster, whose members are {names}"),
            "use a snapshot of this cluster. To replace this cluster's data with that of the other, use `recover --from-other-cluster`",
).with_commands([self.rerun_command("recover --dry-run", |flags| {
 (flags.from_other_cluster, flags.overwrite, flags.source, flags.salvage, flags.auth_was_off) = (true, true, None, false, false);
})]))
    }

    /// Returns the position of the member that starts the new cluster. Prefers the oldest etcd version, which
    /// the others can join, and then the node that has the source's database.
    fn choose_first_member(&self, source: Source) -> Result<usize, Failure> {
        let ranks = self.reached_nodes().filter_map(|(position, node)| {
            let (member, view) = (&self.members[position], &node.view);
            // An unknown version ranks last.
            let version = view.etcd_version.map_or((u32::MAX, 0), Version::minor_pair);
            let lacks_database = source.base != BaseData::Member(position);
            let rank = (
                version,
                member.record.replacement.is_some(),
                lacks_database,
                position,
            );
            // A log in a container's own layer has no path on the node, so the restored one cannot be put there.
            let has_log_on_node = view.data.wal_dir.is_none() || view.data.paths_on_node.len() > 1;
            (rejoins(member) && has_log_on_node).then_some(rank)
        });
        match ranks.min() {
            Some((.., position)) => Ok(position),
            None => refuse(Refusal::new(
                RefusalId::CannotRecoverHere,
                "the new cluster needs a first member that is a reachable voter, and that keeps its log on its node",
                "add `--ssh USER@HOST` or `--docker-host URL` for the node of a voter. If `--wal-dir` is inside its container, copy the log out with `docker cp`, and mount its parent directory",
            )),
        }
    }

    pub(crate) fn describe_source(&self, source: Source) -> String {
        let base = match source.base {
            BaseData::Member(member) => {
                format!("the database of {}", self.members[member].data_name())
            }
            BaseData::Snapshot => "the snapshot file".to_owned(),
            BaseData::Empty => "an empty database".to_owned(),
            BaseData::Salvaged => match &self.record.choices.source {
                Some(name) => format!("a database that is salvaged from the files of {name}"),
                None => "a database that is salvaged from the files".to_owned(),
            },
        };
        match source.log {
            Some(member)
                if source.base == BaseData::Member(member)
                    && self.members[member].files.substitute.is_some() =>
            {
                format!("the log and {base}")
            }
            Some(member) => format!(
                "the log of {}, replayed on {base}",
                self.members[member].data_name()
            ),
            None => base,
        }
    }
}

/// Whether a refusal may be caused by members whose nodes were not reached.
fn is_about_unreached(failure: &Failure) -> bool {
    let ids = [RefusalId::OldMajorityMayLive, RefusalId::NewerDataExists];
    matches!(failure, Failure::Refused(all) if all.iter().any(|refusal| ids.contains(&refusal.id)))
}

/// Whether the member joins the new cluster. Learners do not, because that would make them voters.
pub(crate) fn rejoins(member: &Member) -> bool {
    member.node.is_some() && member.record.role == Role::Voter
}
