// SPDX-License-Identifier: Apache-2.0

//! The checks that are made before anything is stopped, and the plan that the user confirms.

use base::error::ShownError;
use base::human::human_bytes;
use base::shell::quote;
use diagnosis::blockers::would_fail;
use diagnosis::model::{ClusterId, Refusal, RefusalId, Version};
use diagnosis::recovery::{
    BaseData, Candidate, Evidence, Loss, Presence, Role, Source, start_command,
};
use diagnosis::view::ClusterView;
use replacement::node::LOCK_FILE;
use replacement::steps::StepFailure;
use serde::Serialize;

use crate::distributions;
use crate::files::{check_database, identity, sound};
use crate::member::Member;
use crate::programs::{Needs, Programs};
use crate::session::Recovery;

/// A log segment and the next one, which etcd preallocates.
const NEW_LOG_BYTES: u64 = 128_000_000;

/// What a recovery would do.
#[derive(Debug, Default, Serialize)]
pub struct Plan {
    schema: &'static str,
    pub cluster_id: Option<ClusterId>,
    pub candidates: Vec<Candidate>,
    /// The data that is restored, in words.
    pub source: Option<String>,
    /// The expected result. It is worked out again once the members are stopped.
    pub loss: Option<Loss>,
    /// The members of the new cluster, in the order in which they start.
    pub members: Vec<String>,
    pub refusals: Vec<Refusal>,
}

pub(crate) fn refuse<T>(refusal: Refusal) -> Result<T, StepFailure> {
    Err(StepFailure::Refused(vec![refusal]))
}

impl Recovery {
    /// Reads every member's files and checks every refusal. Changes nothing.
    pub async fn plan(&mut self) -> Result<Plan, ShownError> {
        let mut plan = Plan {
            schema: "kubectl-etcd/recover-plan/v1",
            ..Plan::default()
        };
        match self.prepare(&mut plan).await {
            Err(StepFailure::Refused(refusals)) => plan.refusals = refusals,
            Err(StepFailure::Failed(error) | StepFailure::LockLost(error)) => return Err(*error),
            Err(StepFailure::Stopped) | Ok(()) => {}
        }
        self.record.promised_no_loss = plan.loss == Some(Loss::None);
        Ok(plan)
    }

    pub(crate) async fn prepare(&mut self, plan: &mut Plan) -> Result<(), StepFailure> {
        self.check_snapshot().await?;
        self.check_quorum_is_lost(None)?;
        self.read_members().await?;
        if self.journal.is_none() {
            self.check_destroyed(&self.record.choices.destroyed)?;
        }
        let evidence = self.evidence()?;
        plan.candidates.clone_from(&evidence.candidates);
        plan.cluster_id = evidence
            .candidates
            .iter()
            .find_map(|member| member.cluster_id);
        self.check_locks()?;
        self.check_quorum_is_lost(Some(&evidence))?;
        self.check_members_can_start()?;
        // Starting intact members needs none of the things that a recovery needs from the nodes.
        self.check_is_needed(&evidence)?;
        self.check_nodes()?;
        // The flags that these refusals suggest must not be offered while the cluster is running.
        let source = match self.choose(&evidence) {
            Err(failure) if !is_about_unreached(&failure) => return Err(failure),
            source => self.check_unreached_are_silent().await.and(source)?,
        };
        plan.source = Some(self.describe(source));
        plan.loss = Some(evidence.loss(source, None));
        self.record.first = self.choose_first(source)?;
        let others = self
            .members
            .iter()
            .filter(|member| rejoins(member) && member.name() != self.first().name());
        let members = std::iter::once(self.first()).chain(others);
        plan.members = members.map(|member| member.name().to_owned()).collect();
        self.check_snapshot_version()?;
        self.check_space(source)?;
        self.check_login()?;
        let _progress = self.printer.progress("looking for etcd's binaries", None);
        let mut urls = self
            .members
            .iter()
            .flat_map(|member| &member.record.target.peer_urls);
        let peers_use_tls = urls.all(|url| url.starts_with("https://"));
        let needs = Needs {
            peers_use_tls,
            replays_a_learner: self.replays_a_learner(source, evidence.base(source)),
        };
        self.programs = Programs::find(self.first(), &self.record.choices, needs).await?;
        Ok(())
    }

    async fn check_snapshot(&mut self) -> Result<(), StepFailure> {
        let Some(path) = &self.record.choices.snapshot else {
            return Ok(());
        };
        let report = check_database(path, self.printer).await?;
        let problem = match (sound(&report), &report.trailer) {
            (Some(_), Some(_)) => {
                self.snapshot = Some(report);
                return Ok(());
            }
            (Some(_), None) => {
                "has no checksum at its end, so it is truncated or was not made by `etcdctl snapshot save`"
            }
            (None, _) => "is truncated, corrupt or not an uncompressed etcd snapshot",
        };
        let path = path.to_string_lossy();
        let refusal = Refusal::new(
            RefusalId::SnapshotDamaged,
            format!("\"{path}\" {problem}"),
            "use another snapshot, or see what is wrong with this one",
        );
        refuse(refusal.with([format!("kubectl etcd-health db {}", quote(&path))]))
    }

    fn check_snapshot_version(&self) -> Result<(), StepFailure> {
        let written_by = self.snapshot.as_ref().and_then(identity).and_then(|found| {
            let version = found.storage_version.as_ref();
            version.or(found.cluster_version.as_ref())?.parse().ok()
        });
        let minors = written_by.zip(self.first().version);
        match minors.map(|(a, b): (Version, Version)| (a.minor_pair(), b.minor_pair())) {
            Some((snapshot, member)) if snapshot > member => refuse(Refusal::new(
                RefusalId::CannotRecoverHere,
                format!(
                    "the snapshot was taken on etcd {}.{}, but {} runs the older etcd {}.{}",
                    snapshot.0,
                    snapshot.1,
                    self.first().name(),
                    member.0,
                    member.1
                ),
                "change the members to the snapshot's etcd version, or use an older snapshot",
            )),
            _ => Ok(()),
        }
    }

    fn check_locks(&self) -> Result<(), StepFailure> {
        let others = self
            .nodes()
            .filter(|(_, n)| !n.is_locked_by(&self.holder.run));
        let mut locks = others.filter_map(|(_, node)| Some((node, node.view.lock.as_ref()?)));
        let Some((node, lock)) = locks.next() else {
            return Ok(());
        };
        let refusal = Refusal::new(
            RefusalId::AnotherReplace,
            format!(
                "{} is locked by run {}, which {} started at {}",
                node.view.place, lock.run, lock.who, lock.since
            ),
            format!(
                "resume that run or roll it back. If neither is possible, remove the file {LOCK_FILE} from the data directory of each node"
            ),
        );
        refuse(refusal.with([format!("kubectl etcd-replace resume {}", quote(&lock.run))]))
    }

    /// A member gets its old node and settings back, so it must not be failing because of them.
    fn check_members_can_start(&self) -> Result<(), StepFailure> {
        let view = ClusterView::new(&self.observation);
        let cause = |member: &Member| {
            let mut obstacles = member.node.iter().flat_map(|node| &node.view.obstacles);
            let on_node = obstacles.find(|obstacle| obstacle.refusal == RefusalId::WouldFail);
            let on_node = on_node.map(|o| Refusal::new(o.refusal, &o.sentence, &o.remedy));
            // Once this run has stopped a member, its log no longer shows why it is down.
            let seen = view.member_of(&member.record.target);
            on_node.or_else(|| would_fail(&view, seen.filter(|_| self.journal.is_none())?))
        };
        let members = self.members.iter().filter(|member| rejoins(member));
        let refusals: Vec<_> = members.filter_map(cause).collect();
        match refusals.is_empty() || self.options.overrides(RefusalId::WouldFail) {
            true => Ok(()),
            false => Err(StepFailure::Refused(refusals)),
        }
    }

    /// Refuses with the commands that start the intact members, if those are enough for a quorum.
    fn check_is_needed(&self, evidence: &Evidence) -> Result<(), StepFailure> {
        let blocker = evidence.blocker(self.record.choices.accept_data_loss);
        let Some(refusal) = blocker.filter(|refusal| refusal.id == RefusalId::MembersIntact) else {
            return Ok(());
        };
        let members = self.members.iter().zip(&evidence.candidates);
        let stopped = members.filter(|(_, m)| m.is_intact && m.presence == Presence::Down);
        let processes = stopped.filter_map(|(member, _)| member.process.as_ref());
        refuse(refusal.with(processes.filter_map(|p| start_command(&self.observation, p))))
    }

    fn check_nodes(&self) -> Result<(), StepFailure> {
        let mut refusals: Vec<_> = self
            .members
            .iter()
            .filter_map(|member| member.refusal.clone())
            .collect();
        for node in self
            .members
            .iter()
            .filter_map(|member| member.node.as_ref())
        {
            let (view, place) = (&node.view, &node.view.place);
            let obstacles = view
                .obstacles
                .iter()
                .filter(|obstacle| obstacle.refusal != RefusalId::WouldFail)
                .filter(|obstacle| !self.options.overrides(obstacle.refusal));
            refusals.extend(obstacles.map(|obstacle| {
                Refusal::new(obstacle.refusal, &obstacle.sentence, &obstacle.remedy)
            }));
            let is_unsafe = |version: &Version| {
                version.minor_pair() < (3, 4) || *version == Version::new(3, 5, 0)
            };
            refusals.extend(view.etcd_version.filter(is_unsafe).map(|version| Refusal::new(
                RefusalId::CannotRecoverHere,
                format!("{place} runs etcd {version}, to which members cannot be joined safely"),
                "follow the manual procedure in `kubectl etcd-health explain quorum-lost`, or change the members to the latest patch release of 3.4 or 3.5 first",
            )));
        }
        match refusals.is_empty() {
            true => Ok(()),
            false => Err(StepFailure::Refused(refusals)),
        }
    }

    /// The source, unless the members' files give a reason to refuse.
    pub(crate) fn choose(&mut self, evidence: &Evidence) -> Result<Source, StepFailure> {
        self.check_is_needed(evidence)?;
        let blocker = evidence.blocker(self.record.choices.accept_data_loss);
        if let Some((refusal, member)) = blocker.clone().zip(evidence.suggested_source()) {
            let name = quote(&member.name);
            let remedy = format!("{}. {name} appears to have the most data", refusal.remedy);
            let command = format!("recover --dry-run --source {name}");
            return refuse(Refusal { remedy, ..refusal }.with([self.options.command(&command)]));
        }
        let servers = self.members.iter().flat_map(|member| &member.server);
        if let Some(refusal) = distributions::refusal(&self.observation, evidence, servers) {
            return refuse(refusal);
        }
        if self.members.iter().all(|member| member.node.is_none()) {
            return refuse(Refusal::new(
                RefusalId::NodeUnreachable,
                "a recovery needs access to the nodes, and none was reached",
                "add `--ssh USER@HOST`, or `--docker-host URL` for each node",
            ));
        }
        if let Some(refusal) = self.foreign_database().or(blocker) {
            return refuse(refusal);
        }
        self.record.highest_revision = self
            .record
            .highest_revision
            .max(evidence.highest_revision());
        self.source = evidence.source();
        self.source
            .ok_or_else(|| StepFailure::failed("there is no data to restore"))
    }

    fn foreign_database(&self) -> Option<Refusal> {
        let is_foreign =
            |report| identity(report).is_some_and(|identity| !self.is_of_this_cluster(identity));
        if let Some(snapshot) = self.snapshot.as_ref().filter(|report| is_foreign(*report)) {
            // Each restore changes the ids, so an older backup only has the addresses in common.
            let entries = &identity(snapshot)?.members;
            let shares_address = entries.iter().any(|entry| {
                self.members
                    .iter()
                    .any(|member| member.is_at(&entry.peer_urls))
            });
            if !shares_address || self.record.choices.source.is_some() {
                let names: Vec<_> = entries.iter().map(|entry| entry.name.as_str()).collect();
                return Some(Refusal::new(
                    RefusalId::ClustersDiffer,
                    format!(
                        "the snapshot belongs to another cluster, whose members are {}",
                        names.join(", ")
                    ),
                    "use a snapshot of this cluster",
                ));
            }
        }
        let member = self.members.iter().find(|member| {
            member.files.database().is_some_and(|report| {
                sound(report).is_some_and(|database| database.applied_index > 0)
                    && is_foreign(report)
            })
        })?;
        Some(Refusal::new(
            RefusalId::ClustersDiffer,
            format!(
                "the database of {} belongs to another cluster than the logs",
                member.name()
            ),
            "if you do not need that database, stop etcd on its node and rename the file member/snap/db",
        ))
    }

    /// Prefers the oldest etcd version, which the others can join, and then the node that has the database.
    fn choose_first(&self, source: Source) -> Result<usize, StepFailure> {
        let possible = self
            .members
            .iter()
            .enumerate()
            .filter_map(|(position, member)| {
                let view = &member.node.as_ref()?.view;
                let version = view.etcd_version.map_or((u32::MAX, 0), Version::minor_pair);
                let rank = (version, source.base != BaseData::Member(position), position);
                (rejoins(member) && view.data.wal_dir.is_none()).then_some(rank)
            });
        match possible.min() {
            Some((.., position)) => Ok(position),
            None => refuse(Refusal::new(
                RefusalId::CannotRecoverHere,
                "the new cluster needs a first member that is a reachable voter without `--wal-dir`",
                "on one voter, stop etcd, move its log to member/wal in its data directory and remove `--wal-dir` from its settings",
            )),
        }
    }

    fn check_space(&self, source: Source) -> Result<(), StepFailure> {
        let sizes = self
            .databases()
            .chain(&self.snapshot)
            .map(|report| report.file_bytes);
        let database = sizes.max().unwrap_or(0);
        let files = source
            .log
            .iter()
            .flat_map(|member| &self.members[*member].files.listing);
        let log: u64 = files
            .filter(|(name, _)| name.starts_with("wal/"))
            .map(|(_, file)| file.1.size_bytes)
            .sum();
        for (position, member) in self
            .members
            .iter()
            .enumerate()
            .filter(|(_, member)| rejoins(member))
        {
            let view = &member.reached()?.0.view;
            let needed = 2 * database
                + NEW_LOG_BYTES
                + if position == self.record.first {
                    log
                } else {
                    0
                };
            if view.data.free_bytes < needed && !self.options.overrides(RefusalId::NoRoom) {
                return refuse(Refusal::new(
                    RefusalId::NoRoom,
                    format!(
                        "{} needs {} beside its data, but only {} is free",
                        view.place,
                        human_bytes(needed as i64),
                        human_bytes(view.data.free_bytes as i64)
                    ),
                    "free some space on that file system. The old data is kept, so its space cannot be reused",
                ));
            }
        }
        Ok(())
    }

    /// The replay has no TLS, so a client certificate cannot stand in for a password.
    fn check_login(&self) -> Result<(), StepFailure> {
        let replays = self.source.is_some_and(|source| source.log.is_some());
        let mut identities = self.databases().chain(&self.snapshot).filter_map(identity);
        if replays
            && self.cluster.settings().login.is_none()
            && identities.any(|identity| identity.auth_is_enabled)
        {
            return refuse(Refusal::new(
                RefusalId::CannotRecoverHere,
                "etcd's authentication is enabled, and no user was given",
                "add `--user root`",
            ));
        }
        Ok(())
    }

    pub(crate) fn describe(&self, source: Source) -> String {
        let base = match source.base {
            BaseData::Member(member) => format!("the database of {}", self.members[member].name()),
            BaseData::Snapshot => "the snapshot file".to_owned(),
            BaseData::Empty => "an empty database".to_owned(),
        };
        match source.log {
            Some(member) => format!(
                "the log of {}, replayed on {base}",
                self.members[member].name()
            ),
            None => base,
        }
    }
}

/// Whether a refusal could be replaced by what the members that were not reached respond.
fn is_about_unreached(failure: &StepFailure) -> bool {
    let StepFailure::Refused(refusals) = failure else {
        return false;
    };
    let mut ids = refusals.iter().map(|refusal| refusal.id);
    ids.any(|id| {
        matches!(
            id,
            RefusalId::OldMajorityMayLive | RefusalId::NewerDataExists
        )
    })
}

/// Learners stay stopped, because joining them would make them voters.
pub(crate) fn rejoins(member: &Member) -> bool {
    member.node.is_some() && member.record.role == Role::Voter
}
