// SPDX-License-Identifier: Apache-2.0

//! Decides which members are worth defragmenting, and when that is safe, for `defrag` and the health check.

use std::time::Duration;

use base::plugin::Plugin;
use model::releases::{
    DEFRAG_CORRUPTS_DATA, DEFRAG_RACES_SNAPSHOT, INCONSISTENT_AFTER_DEFRAG_CRASH,
};
use model::{AlarmKind, Distribution};
use planner::{Choice, Command, Need, Refusal, RefusalId};

use crate::blockers::{Candidate, quorum};
use crate::distributions::HasProcedures as _;
use crate::rules::{is_fragmented, is_near_quota, is_quota_guessed, may_shrink, quota_bytes};
use crate::view::{ClusterView, MemberView, Target, labels};

/// How fast a usual disk and a slow disk defragment a database.
const USUAL_BYTES_PER_SECOND: u64 = 50_000_000;
const SLOW_BYTES_PER_SECOND: u64 = 20_000_000;
/// How long kubeadm's liveness probe tolerates a pause: 8 failures, 10 s apart, and a 15 s timeout.
const LIVENESS_SECONDS: u64 = 95;
/// A Kubernetes controller exits if it cannot renew its lease in this time. k3s runs the controllers and etcd
/// in one process, so etcd then exits too (k3s#2615).
const LEASE_SECONDS: u64 = 10;
/// A member counts as behind if it lags by more than this many entries. The limit is well below the lag of
/// 5,000 entries at which the leader sends it a snapshot.
const MAX_LAG_ENTRIES: u64 = 1_000;

impl MemberView<'_> {
    /// The bytes in use, or the file size if unknown. Just after a compaction it can be too high.
    pub fn bytes_in_use(&self) -> u64 {
        match self.observed.status.value() {
            Some(it) if it.db_size_in_use_bytes > 0 => it.db_size_in_use_bytes.unsigned_abs(),
            _ => self.database_bytes(),
        }
    }

    /// `None` if the quota is disabled, or the member did not respond.
    pub fn quota_bytes(&self) -> Option<u64> {
        let (bytes, _source) = quota_bytes(self, self.observed.status.value()?)?;
        Some(bytes.unsigned_abs())
    }

    /// Whether the database fills 90% of the quota, so a disarmed NOSPACE alarm would soon return.
    pub fn is_nearly_full(&self) -> bool {
        self.quota_bytes()
            .is_some_and(|quota| self.database_bytes() >= quota / 10 * 9)
    }

    /// Whether the next write raises the NOSPACE alarm. False if the quota is only a guess.
    pub fn is_at_quota(&self) -> bool {
        !is_quota_guessed(self)
            && self
                .quota_bytes()
                .is_some_and(|quota| self.database_bytes() >= quota)
    }

    /// Whether at least a tenth of the database file is free.
    pub fn may_shrink(&self) -> bool {
        self.observed.status.value().is_some_and(may_shrink)
    }

    /// Whether the health check reports a finding that defragmenting this member may resolve.
    pub fn needs_defrag(&self) -> bool {
        let status = self.observed.status.value();
        status.is_some_and(|status| {
            self.is_at_quota()
                || is_fragmented(status)
                || (is_near_quota(self, status) && may_shrink(status))
        })
    }

    pub fn expected_defrag_pause(&self) -> Duration {
        Duration::from_secs(self.bytes_in_use() / USUAL_BYTES_PER_SECOND + 1)
    }

    /// Whether any client is defragmenting the member. Early 3.4 and 3.5 releases lack the metric.
    fn is_being_defragmented(&self) -> bool {
        let metrics = self.observed.metrics.value();
        metrics.and_then(|it| it.now.values.get("etcd_disk_defrag_inflight")) > Some(&0.0)
    }

    /// Whether the kubelet could kill the member during a defragmentation on a slow disk.
    pub fn defrag_may_outlast_probe(&self) -> bool {
        let process = self.observed.process.as_ref();
        let has_probe = process.is_none_or(|process| process.is_kubelet_managed());
        has_probe && self.bytes_in_use() / SLOW_BYTES_PER_SECOND >= LIVENESS_SECONDS
    }
}

impl ClusterView<'_> {
    pub fn has_nospace_alarm(&self) -> bool {
        self.is_alarm_active(AlarmKind::NoSpace)
    }

    /// Whether a NOSPACE alarm must outlast the member that raised it. It would return at the next write, and
    /// `defrag` compacts only during the alarm.
    pub fn needs_nospace_alarm(&self) -> bool {
        self.has_nospace_alarm() && self.voters().any(MemberView::is_nearly_full)
    }

    pub(crate) fn is_alarm_active(&self, kind: AlarmKind) -> bool {
        self.alarms().iter().any(|alarm| alarm.kind == kind)
    }

    /// Whether a member is so far behind that it could be sent a snapshot. True if its status is unknown.
    pub fn is_behind(&self, member: &MemberView<'_>) -> bool {
        let applied =
            |member: &MemberView<'_>| Some(member.observed.status.value()?.raft_applied_index);
        let indexes = self.responding_members().filter_map(applied);
        let newest = indexes.max().unwrap_or(0);
        applied(member).is_none_or(|index| newest.saturating_sub(index) > MAX_LAG_ENTRIES)
    }

    /// Whether k3s could exit during the member's defragmentation on a slow disk.
    pub fn defrag_may_stop_k3s(&self, member: &MemberView<'_>) -> bool {
        self.observation.owner(Distribution::exits_without_lease)
            && member.bytes_in_use() / SLOW_BYTES_PER_SECOND >= LEASE_SECONDS
    }

    /// Whether a learner would keep raising NOSPACE after the voters are defragmented.
    pub(crate) fn is_full_learner(&self, member: &MemberView<'_>) -> bool {
        member.observed.is_learner()
            && member.is_nearly_full()
            && (self.has_nospace_alarm() || member.may_shrink())
    }

    pub(crate) fn full_learner_refusal(&self) -> Option<Refusal> {
        let learner = self
            .responding_members()
            .find(|member| self.is_full_learner(member))?;
        let sentence = format!(
            "the learner {} has used over 90% of its quota, and etcd cannot defragment a learner",
            learner.label()
        );
        Some(match self.try_remove_command(learner)? {
            Ok(command) => Refusal::new(
                RefusalId::LearnerFull,
                sentence,
                "Remove it and then defragment, after which it can join again.",
            )
            .with_commands([command, self.commands().defrag_command()]),
            Err(blocker) => {
                let sentence = format!(
                    "{sentence}; it must be removed first, but {}",
                    blocker.sentence
                );
                Refusal::from_remedy(RefusalId::LearnerFull, sentence, blocker.to_remedy())
            }
        })
    }

    /// Warns of members that stay too large: learners, and those whose live data nears the quota.
    pub fn remaining_size_warning(&self) -> Option<String> {
        let stays_big = |member: &&MemberView<'_>| match member.observed.status.value() {
            Some(_) if member.needs_defrag() => member.observed.is_learner(),
            Some(status) => is_near_quota(member, status),
            None => false,
        };
        let names = labels(self.responding_members().filter(stays_big));
        if names.is_empty() {
            return None;
        }
        Some(format!(
            "The size of {names} still needs attention, because a defragmentation shrinks neither \
             live data nor a learner. `kubectl etcd-health` has the details."
        ))
    }

    /// Every blocker of a defragmentation, the most fundamental first.
    pub fn defrag_blockers(&self) -> Vec<Refusal> {
        if let Some((_, busy)) = self.listed().find(|(_, m)| m.is_being_defragmented()) {
            let sentence = format!("{} is already being defragmented", busy.label());
            let remedy = "Wait for that to finish, and schedule only one job for each cluster.";
            // `AnotherReplace` stands for any other run in progress.
            return vec![Refusal::new(RefusalId::AnotherReplace, sentence, remedy)];
        }
        if self.is_alarm_active(AlarmKind::NoSpace)
            && let Some(remedy) = self.observation.procedures().answer_to(AlarmKind::NoSpace)
        {
            let sentence = "the cluster's operator answers this alarm itself";
            return vec![Refusal::new(RefusalId::NotOursToChange, sentence, remedy)];
        }
        if self.quorum.healthy_voters < self.quorum.voters
            && let Some((_, remedy)) = self.larger_quota_plan()
        {
            let id = if self.quorum_holds() {
                RefusalId::MemberUnhealthy
            } else {
                RefusalId::QuorumLost
            };
            let sentence = "the database is full, and not every member is running";
            return vec![Refusal::from_remedy(id, sentence, remedy)];
        }
        // Reuse a replacement's checks of quorum and data. The empty target excludes no member.
        let candidate = Candidate::new(self.clone(), Target::default());
        if let Some(lost) = quorum::no_quorum_refusal(&candidate) {
            return vec![lost];
        }
        let mut blockers = Vec::new();
        let mut refuse = |id, sentence: &str, remedy: &str| {
            let health = self.commands().health_command();
            blockers.push(Refusal::new(id, sentence, remedy).with_commands([health]));
        };
        let unhealthy = labels(self.voters().filter(|member| !member.health.is_healthy()));
        if !unhealthy.is_empty() {
            let sentence = format!(
                "a member serves nothing while it is defragmented or restarted, and these are not healthy: {unhealthy}"
            );
            let remedy = "Repair or remove them first.";
            refuse(RefusalId::MemberUnhealthy, &sentence, remedy);
        }
        if self.is_alarm_active(AlarmKind::Corrupt) {
            let sentence = "a CORRUPT alarm is active";
            let remedy = "Repair the member whose data differs first.";
            refuse(RefusalId::CorruptSurvivor, sentence, remedy);
        }
        let mut healthy = self.voters().filter(|member| member.health.is_healthy());
        if let Some(error) =
            healthy.find_map(|m| m.observed.status.error().or(m.observed.alarms.error()))
        {
            let sentence = format!(
                "the size or the alarms of a member are unknown: {}",
                error.message
            );
            refuse(RefusalId::MemberUnhealthy, &sentence, "Check that member.");
        }
        let displaced = labels(self.voters().filter(|it| it.displaced_database().is_some()));
        if !displaced.is_empty() {
            let sentence =
                format!("the data of {displaced} was deleted or moved while etcd was running");
            let remedy = "Save a snapshot and replace each affected member first, without restarting \
                          any.";
            refuse(RefusalId::MemberUnhealthy, &sentence, remedy);
        }
        blockers.extend(self.full_learner_refusal());
        // Allow differing data during NOSPACE: on RKE2 and k3s, the alarm blocks the replacement.
        if !self.has_nospace_alarm() {
            blockers.extend(candidate.data_mismatch_refusal());
        }
        blockers.extend(self.voters().find_map(|member| self.defrag_defect(member)));
        blockers
    }

    /// Refuses if the member's etcd release has a defragmentation bug that could affect it now.
    fn defrag_defect(&self, member: &MemberView<'_>) -> Option<Refusal> {
        let version = member.observed.version()?;
        let (releases, risk, other_remedy) = if DEFRAG_CORRUPTS_DATA.contains(version) {
            let risk = "a defragmentation can corrupt its data";
            (DEFRAG_CORRUPTS_DATA, risk, "")
        } else if INCONSISTENT_AFTER_DEFRAG_CRASH.contains(version)
            && member.defrag_may_outlast_probe()
        {
            let risk =
                "its data can become inconsistent if its liveness probe kills it during the pause";
            let other_remedy = " Otherwise stop it and use `etcdutl defrag`.";
            (INCONSISTENT_AFTER_DEFRAG_CRASH, risk, other_remedy)
        } else if DEFRAG_RACES_SNAPSHOT.contains(version) && self.is_behind(member) {
            let risk = "it is far behind the leader, and a snapshot that arrives during the defragmentation can corrupt its data";
            let other_remedy = " Otherwise wait until it has caught up.";
            (DEFRAG_RACES_SNAPSHOT, risk, other_remedy)
        } else {
            return None;
        };
        let fixed = releases.fixed_in(version)?;
        let sentence = format!("{} runs etcd {version}: {risk}", member.label());
        let remedy = format!("Upgrade it to {fixed} or later.{other_remedy}");
        Some(Refusal::from_remedy(
            RefusalId::DefragDefect,
            sentence,
            planner::Remedy::new(Need::Attention, [], remedy, []),
        ))
    }

    /// Refuses to rewrite the data of a sole voter, or to discard old revisions during the alarm. Call it only if no
    /// snapshot can be taken. `arguments` are those of the command, such as `defrag n1`.
    pub fn defrag_without_snapshot(&self, arguments: &str) -> Option<Refusal> {
        const BETTER_ACCESS: &str =
            "Use ssh or a client certificate, or run the command on a node.";
        let over_ssh =
            Command::from(Plugin::Replace.line_with(arguments, &self.commands().ssh_flags()));
        if self.quorum.voters == 1 {
            let sentence = "the only member has the only copy of the data, and the etcdctl in its pod cannot send a snapshot";
            return Some(
                Refusal::new(RefusalId::SnapshotFailed, sentence, BETTER_ACCESS)
                    .with_commands([over_ssh]),
            );
        }
        if !self.has_nospace_alarm() {
            return None;
        }
        let id = RefusalId::NoSnapshot;
        let sentence = "clearing the NOSPACE alarm discards old revisions and rewrites every database, and the etcdctl in the pods cannot send a snapshot first";
        let anyway = Command::consent(arguments, &self.observation.access.flags)
            .overriding(id.override_flag()?);
        Some(
            Refusal::new(id, sentence, "Choose whether to take a snapshot.").with_choices([
                Choice::new(BETTER_ACCESS, [over_ssh]),
                Choice::new("Continue without a snapshot.", [anyway])
                    .with_loss("the old revisions, from which deleted objects can be restored"),
            ]),
        )
    }
}
