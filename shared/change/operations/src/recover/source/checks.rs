// SPDX-License-Identifier: Apache-2.0

//! Checks the preconditions of a recovery, in the snapshot and on the nodes, before any change. The *first
//! member* restores the data and starts the new cluster. A member *rejoins* if it will be in that cluster.
//! A position, such as `source.log`, indexes both `self.members` and `evidence.candidates`.

use base::human::human_bytes;
use base::plugin::Plugin;
use base::shell::quote;
use cluster::next_start::Horizon;
use diagnosis::blockers::would_fail;
use diagnosis::view::FileComparison;
use engine::{Failure, refuse};
use etcd_files::ChangeKind;
use model::Version;
use planner::{Refusal, RefusalId};
use recovery::{AppliedState, BaseData, Evidence, Source};
use salvage::{FIRST_VERSION_WITH_PASSWORD_HASHES, MinorVersion};

use super::plan::rejoins;
use crate::member::refusals::certificate::validity_problem;
use crate::nodes::obstacle_refusal;
use crate::recover::Recovery;
use crate::recover::evidence::member::{Member, Node};
use crate::way_back;

/// The size of two WAL segments: the current one, and the next one, which etcd preallocates.
const NEW_LOG_BYTES: u64 = 128_000_000;

impl Recovery {
    /// Whether the part of the WAL that is replayed on `base` adds a learner, on which some releases panic.
    pub(crate) fn replays_a_learner(&self, source: Source, base: AppliedState) -> bool {
        let adds_learner = |member: usize| {
            let log = self.members[member].files.log()?;
            let start = self.members[member].replay_start(base)?;
            let mut changes = log.history.member_changes().iter();
            changes.find(|c| c.kind == ChangeKind::AddLearner && c.position.index > start.index)
        };
        source.log.and_then(adds_learner).is_some()
    }

    /// The oldest etcd that reads every replayed entry of `source` correctly, if there is a limit.
    pub(crate) fn minimum_etcd_version(
        &self,
        source: Source,
        base: AppliedState,
    ) -> Option<MinorVersion> {
        if source.base == BaseData::Salvaged {
            return Some(self.salvage()?.oldest_etcd());
        }
        let replay = self.members[source.log?].files.log()?.replay.as_ref()?;
        // An older etcd would misread an entry that holds a password as a hash.
        (replay.last_hashed_password? > base.applied_index)
            .then_some(FIRST_VERSION_WITH_PASSWORD_HASHES)
    }

    /// Refuses a damaged `--snapshot` file, and stores the summary of a sound one.
    pub(crate) async fn check_snapshot(&mut self) -> Result<(), Failure> {
        // A trial with other flags may have left another file.
        self.snapshot_summary = None;
        let _ = std::fs::remove_file(self.unpacked_snapshot());
        let Some(path) = &self.record.choices.snapshot else {
            return Ok(());
        };
        let summary = match cluster::data::split_node_path(path) {
            Some((node, path)) => self.fetch_named_backup(node, path).await?,
            None => self.check_backup(path, &self.unpacked_snapshot()).await?,
        };
        let problem = if !summary.is_sound {
            "is truncated, corrupt or not an etcd snapshot"
        } else if !summary.has_checksum {
            "has no checksum at its end, so it is truncated or was not made by `etcdctl snapshot save`"
        } else {
            self.snapshot_summary = Some(summary);
            return Ok(());
        };
        let path = path.to_string_lossy();
        let refusal = Refusal::new(
            RefusalId::SnapshotDamaged,
            format!("\"{path}\" {problem}"),
            "use another snapshot, or see what is wrong with this one",
        );
        refuse(refusal.with_commands([Plugin::Health.line(&format!("db {}", quote(&path)))]))
    }

    /// Refuses a snapshot from a newer minor release than that of the member that restores it.
    pub(crate) fn check_snapshot_version(&self) -> Result<(), Failure> {
        let written_by: Option<Version> = self.snapshot_summary.as_ref().and_then(|snapshot| {
            let identity = snapshot.identity.as_ref()?;
            let version = identity.storage_version.as_ref();
            version.or(identity.cluster_version.as_ref())?.parse().ok()
        });
        let (Some(snapshot), Some(installed)) = (written_by, self.first_member().version) else {
            return Ok(());
        };
        if snapshot.minor_pair() <= installed.minor_pair() {
            return Ok(());
        }
        let name = self.first_member().name();
        let sentence = format!(
            "the snapshot was taken on etcd {}.{}, but {name} runs the older etcd {}.{}",
            snapshot.major, snapshot.minor, installed.major, installed.minor
        );
        let remedy = "change the members to the snapshot's etcd version, or use an older snapshot";
        refuse(Refusal::new(RefusalId::CannotRecoverHere, sentence, remedy))
    }

    /// Refuses if a member fails because of its node or settings, which a recovery does not change.
    pub(crate) fn check_members_can_start(&self, evidence: &Evidence) -> Result<(), Failure> {
        let mut view = self.context.view();
        if evidence.is_split() {
            view.comparison = FileComparison::Differ;
        }
        let mut refusals = Vec::new();
        // A replacement has checked its own member, and has since blocked its start.
        for member in self
            .members
            .iter()
            .filter(|member| rejoins(member) && member.record.replacement.is_none())
        {
            let mut obstacles = member.node.iter().flat_map(|node| &node.view.obstacles);
            let obstacle = obstacles.find(|obstacle| obstacle.refusal == RefusalId::WouldFail);
            let node_refusal = obstacle.map(obstacle_refusal);
            let Some(observed) = view.member_of(&member.record.target) else {
                refusals.extend(node_refusal);
                continue;
            };
            let broken = view
                .start_chain_refusal(observed)
                .filter(|it| it.override_flag.is_none());
            if broken.is_some() && !self.context.has_begun() {
                refusals.extend(broken);
            } else if let Some(refusal) = node_refusal {
                refusals.push(view.with_repair_precaution(observed, refusal));
            } else if !self.context.has_begun() {
                // Once this run has stopped a member, etcd's output no longer shows why the member is down.
                refusals.extend(would_fail(&view, observed));
            }
        }
        let mut refusals = self.context.options.mark_overridden(refusals);
        refusals.retain(|refusal| !refusal.overridden);
        match refusals.is_empty() {
            true => Ok(()),
            false => Err(Failure::Refused(refusals)),
        }
    }

    /// Refuses if a member that still runs could not be started again on the recovered data.
    pub(crate) async fn check_running_members(&self) -> Result<(), Failure> {
        let view = self.context.view();
        let members = self.members.iter().filter(|it| {
            rejoins(it) && it.record.replacement.is_none() && !self.context.has_begun()
        });
        let checks = members
            .map(|it| way_back::check(&self.context, &view, &it.record.target, Horizon::Restore));
        let results = futures_util::future::join_all(checks).await;
        Failure::check_refusals(results.into_iter().flat_map(|it| it.refusals).collect())
    }

    /// Refuses nodes that cannot be changed safely. `check_members_can_start` handles `WouldFail`.
    pub(crate) fn check_nodes(&self) -> Result<(), Failure> {
        // A node that could not be opened has no obstacle that a flag could lift.
        let unopened = self.members.iter().filter_map(|m| m.refusal.clone());
        let mut refusals = Vec::from_iter(unopened.map(|refusal| Refusal {
            override_flag: None,
            ..refusal
        }));
        for (_, node) in self.reached_nodes() {
            let (view, place) = (&node.view, &node.view.place);
            let obstacles = view
                .obstacles
                .iter()
                // There is no server to join until the new cluster has started.
                .filter(|obstacle| {
                    !matches!(
                        obstacle.refusal,
                        RefusalId::WouldFail | RefusalId::JoinServer
                    )
                })
                .filter(|obstacle| !self.context.options.overrides(obstacle.refusal));
            refusals.extend(obstacles.map(obstacle_refusal));
            // A rollback finds the old data by this run's stamp. Another machine's clock may have given it out.
            let mut set_aside = view.data.set_aside.iter();
            if !self.context.has_begun()
                && let Some(path) = set_aside.find(|path| path.ends_with(&self.record.stamp))
            {
                refusals.push(Refusal::new(
                    RefusalId::CannotRecoverHere,
                    format!("{place} already has {path:?}, whose time is that of this run"),
                    "run this command again",
                ));
            }
            // The join uses learners (from 3.4), and 3.5.0 can panic after a member removal (etcd#13196).
            let is_unsafe = |version: &Version| {
                version.minor_pair() < (3, 4) || *version == Version::new(3, 5, 0)
            };
            refusals.extend(view.etcd_version.filter(is_unsafe).map(|version| {
                Refusal::new(
                    RefusalId::CannotRecoverHere,
                    format!("{place} runs etcd {version}, to which members cannot be joined safely"),
                    "follow the manual procedure in `kubectl etcd-health explain quorum-lost`, or change the members to the latest patch release of 3.4 or 3.5 first",
                )
            }));
        }
        // `HeldByAService` means that systemd may manage a container.
        let is_about_systemd = |refusal: &&mut Refusal| refusal.id == RefusalId::HeldByAService;
        if self.resumed_in.is_none()
            && let Some(refusal) = refusals.iter_mut().find(is_about_systemd)
        {
            let override_command = self.rerun_command("recover --even-if-held", |_| {});
            refusal.commands.push(override_command.into());
        }
        Failure::check_refusals(refusals)
    }

    /// Refuses if a moved member's certificate is invalid for its new address, which the cluster will use.
    pub(crate) fn check_certificates(&self, evidence: &Evidence) -> Result<(), Failure> {
        let view = self.context.view();
        let refusal = |member: &Member| {
            let (node, target) = (&member.node.as_ref()?.view, &member.record.target);
            let mut certificates = node.data.certificates.iter();
            let why = certificates
                .find_map(|certificate| validity_problem(certificate, target, view.now()))?;
            let commands = view
                .member_of(target)
                .map(|observed| view.add_configured_addresses(observed));
            let sentence = format!("the certificate of {} is not valid: {why}", member.name());
            let remedy = "issue it again from the same CA, with the member's new address as a subject alternative name";
            let refusal = Refusal::new(RefusalId::CertificateAddress, sentence, remedy);
            Some(refusal.with_commands(commands.unwrap_or_default()))
        };
        let members = self.members.iter().zip(&evidence.candidates);
        let moved = members.filter(|(member, candidate)| rejoins(member) && candidate.has_moved);
        let refusals: Vec<_> = moved.filter_map(|(member, _)| refusal(member)).collect();
        Failure::check_refusals(self.context.options.mark_overridden(refusals))
    }

    /// Refuses if a rejoining member's node has no room for the new data beside the old.
    pub(crate) fn check_space(&self, source: Source) -> Result<(), Failure> {
        let databases = self.databases().chain(&self.snapshot_summary);
        let database_bytes = databases.map(|it| it.file_bytes).max().unwrap_or(0);
        // A salvage (a rebuild from damaged files) replays at most one WAL. Assume the first member's size.
        let salvage_log_owner = self.salvage.as_ref().map(|_| self.first_position());
        let mut log_bytes: u64 = 0;
        if let Some(owner) = source.log.or(salvage_log_owner) {
            let files = self.members[owner].files.listing.iter();
            let segments = files.filter(|(name, _)| name.starts_with("wal/"));
            log_bytes = segments.map(|(_, file)| file.metadata.size_bytes).sum();
        }
        let members = self.members.iter().enumerate();
        for (position, member) in members.filter(|(_, member)| rejoins(member)) {
            let (Node { view, .. }, _) = member.node_and_workspace()?;
            let replays_here = position == self.first_position();
            let copied_log_bytes = if replays_here { log_bytes } else { 0 };
            // The database exists twice while it is restored or received.
            let needed = 2 * database_bytes + NEW_LOG_BYTES + copied_log_bytes;
            let mut disks = vec![("its data", view.data.free_bytes, needed)];
            if let Some(free) = view.data.wal_free_bytes {
                disks.push(("its write-ahead log", free, NEW_LOG_BYTES));
            }
            for (contents, free, needed) in disks {
                if free < needed && !self.context.options.overrides(RefusalId::NoRoom) {
                    return refuse(Refusal::new(
                        RefusalId::NoRoom,
                        format!(
                            "{} needs {} beside {contents}, but only {} is free",
                            view.place,
                            human_bytes(needed as i64),
                            human_bytes(free as i64)
                        ),
                        "free some space on that file system. The old data is kept, so its space cannot be reused",
                    ));
                }
            }
        }
        Ok(())
    }
}
