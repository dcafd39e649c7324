// SPDX-License-Identifier: Apache-2.0

//! Finds the reasons in the members' files to refuse a recovery.
//!
//! The *source* is the data that would be restored. A *salvage* rebuilds it from damaged files. A *history*
//! is what one uninterrupted cluster wrote. A member's files are *sound* if etcd can start from them and they
//! hold every entry that it acknowledged. It is *intact* if, in addition, its records agree with the other
//! members' and nothing suggests a split cluster.

use std::collections::BTreeSet;

use base::human::pluralize;
use planner::{Refusal, RefusalId};

use super::candidate::{Candidate, Lineage, Presence, Role};
use super::decision::Evidence;

impl Evidence {
    pub fn blocker(&self, accepts_data_loss: bool) -> Option<Refusal> {
        self.different_clusters()
            .or_else(|| self.different_histories())
            .or_else(|| self.dropped_majority())
            .or_else(|| self.intact_majority())
            .or_else(|| self.unreachable_majority())
            .or_else(|| self.missing_or_lossy_source(accepts_data_loss))
    }

    /// Refuses if the members' files have several cluster ids. It does not refuse if the members were
    /// restored separately, or if all of the clusters were created for these nodes. In both cases, the user
    /// can choose between the clusters with `--source`.
    pub(super) fn different_clusters(&self) -> Option<Refusal> {
        let ids = BTreeSet::from_iter(self.candidates.iter().filter_map(|m| m.cluster_id));
        let groups = ids.iter().map(|id| {
            let names = self.names_where(|member| member.cluster_id == Some(*id));
            format!("{id} ({})", names.join(", "))
        });
        let groups: Vec<_> = groups.collect();
        (groups.len() > 1 && !self.are_restored_separately && !self.are_clusters_related).then(|| Refusal::new(
            RefusalId::ClustersDiffer,
            format!("the members' files belong to different clusters: {}", groups.join(", ")),
            "leave the nodes of the other cluster out of the access flags. If this cluster lists such a node, stop etcd there and run this command again, which then offers to set that data aside",
        ))
    }

    /// Whether the members' files show that they do not hold the same data.
    pub fn is_split(&self) -> bool {
        self.has_other_history() || self.databases_disagree
    }

    fn is_source_given(&self) -> bool {
        self.requested_source.is_some() || self.snapshot.is_some()
    }

    fn has_other_history(&self) -> bool {
        let mut members = self.candidates.iter();
        members.any(|member| member.history == Lineage::Different)
    }

    /// Refuses until a source is given, because only the user can know which history to keep.
    fn different_histories(&self) -> Option<Refusal> {
        let group = |lineage| {
            let members = self.candidates.iter().filter(|m| m.history == lineage);
            members.map(Candidate::label).collect::<Vec<_>>().join(", ")
        };
        if !self.has_other_history() || self.is_source_given() {
            return None;
        }
        Some(Refusal::new(
            RefusalId::ClustersDiffer,
            format!(
                "the members record different histories: {} against {}. This happens when members are wiped, restored or forced without the others",
                group(Lineage::Same),
                group(Lineage::Different)
            ),
            "do not start a member that is stopped, because one history could overwrite the other. Choose the data to keep. The files of the other members are set aside, not deleted",
        ))
    }

    /// Refuses if a majority still runs that only a forced member has removed. Until that majority writes, its
    /// log does not contradict the forced member's, so the histories look the same.
    fn dropped_majority(&self) -> Option<Refusal> {
        let may_vote = |member: &Candidate| !member.is_retired && member.role != Role::Learner;
        let running = self.names_where(|member| {
            may_vote(member)
                && member.role == Role::Removed
                && member.presence == Presence::Running
                && member.log.is_some()
        });
        let is_majority = 2 * running.len() > self.names_where(may_vote).len();
        (is_majority && !self.is_source_given()).then(|| {
            let running = running.join(", ");
            let forced = self.names_where(|member| member.role == Role::Voter).join(", ");
            Refusal::new(
                RefusalId::ClustersDiffer,
                format!("{running} are running and may have a quorum, but the files of {forced} record their removal, as after --force-new-cluster"),
                format!("keep {forced} stopped, and repair what `kubectl etcd-health` reports for {running}. To stop every member and recover the cluster instead, choose the data to keep with `recover --source NAME`"),
            )
        })
    }

    /// Whether the user has yet to choose between the members' data.
    pub fn needs_choice(&self) -> bool {
        self.is_split() && !self.is_source_given() && self.different_clusters().is_none()
    }

    /// Whether there are voters with sound files, and all have left their listed addresses.
    /// Starting them would then not restore the quorum.
    pub fn have_all_moved(&self) -> bool {
        let mut sound = self.voters().filter(|member| member.has_sound_files);
        sound.clone().count() > 0 && sound.all(|member| member.has_moved)
    }

    /// The intact voter with the newest log, if the others could elect a leader that discards its last entries.
    /// Those entries were acknowledged if one of the others has gone back to an older copy of its data.
    pub fn needed_in_first_quorum(&self) -> Option<&Candidate> {
        let end = |member: &&Candidate| member.log.map(|log| log.end);
        let intact = self.voters().filter(|member| member.is_intact);
        let newest = intact
            .clone()
            .max_by_key(|it| (end(it), it.presence == Presence::Running))?;
        (intact.filter(|it| end(it) < end(&newest)).count() >= self.quorum()).then_some(newest)
    }

    /// Refuses if a quorum with intact data is already running, or only needs to be started.
    fn intact_majority(&self) -> Option<Refusal> {
        if self.have_all_moved() || self.may_overwrite {
            return None;
        }
        // Without known voters the quorum is 0, which even an empty list of members would meet.
        let quorum = self.quorum().max(1);
        let running = self.names_where(|member| {
            member.role == Role::Voter
                && member.has_sound_files
                && member.presence == Presence::Running
        });
        if running.len() >= quorum && !self.is_split() {
            let names = running.join(", ");
            let mut uncompared = self.voters().filter(|it| !it.records_agree);
            let data = match uncompared.any(|it| running.contains(&it.name)) {
                true => ", but their records were not compared",
                false => " with intact data",
            };
            let sentence = format!("enough members for a quorum are running{data}: {names}");
            let remedy = "check the network and the certificates, both between the members and from this machine";
            return Some(Refusal::new(RefusalId::MembersIntact, sentence, remedy));
        }
        let intact = self.voters().filter(|member| member.is_intact);
        // By naming a source, the user overrides the advice to start the members.
        if intact.clone().count() < quorum || self.is_source_given() {
            return None;
        }
        let logs = intact.clone().filter_map(|member| member.log);
        let assurance = match logs.max_by_key(|log| log.end) {
            Some(newest) if self.holds_every_write(newest) => " without losing data",
            _ => "",
        };
        let down = intact.filter(|member| member.presence == Presence::Down);
        let down = Vec::from_iter(down.map(|member| member.name.as_str())).join(", ");
        let sentence =
            "no recovery is needed, because enough members for a quorum have intact data";
        let order = String::from_iter(self.needed_in_first_quorum().map(|it| {
            format!(
                " one at a time, with {} running first because it has the newest log",
                it.name
            )
        }));
        let remedy = format!(
            "start {down}{order}. The quorum then returns{assurance}. If etcd cannot start from that data, run `recover --source NAME`"
        );
        Some(Refusal::new(RefusalId::MembersIntact, sentence, remedy))
    }

    /// Refuses if the unreachable members could form a quorum beside the recovered cluster.
    fn unreachable_majority(&self) -> Option<Refusal> {
        let is_unreachable = |member: &Candidate| member.presence == Presence::Unreachable;
        let names = self.names_where(|member| self.may_vote(member) && is_unreachable(member));
        // The old cluster cannot return if each of its possible quorums includes a member that was reached.
        // Otherwise, the user must pass `--destroyed` for every unreachable member, not just for some.
        if names.is_empty() || self.covers_every_quorum(|member| member.presence.is_reached()) {
            return None;
        }
        let flags = names
            .iter()
            .map(|name| format!("--destroyed {}", base::shell::quote(name)));
        Some(Refusal::new(
            RefusalId::OldMajorityMayLive,
            format!(
                "the old cluster could still be running, or come back, on {} that cannot be reached: {}",
                pluralize(names.len() as u64, "member"),
                names.join(", ")
            ),
            format!(
                "make the nodes reachable with `--ssh` or `--docker-host`. Only if they will never start with their old data again, add `{}`",
                flags.collect::<Vec<_>>().join(" ")
            ),
        ))
    }

    /// Refuses a source that is missing, is ambiguous, or loses data without the user's consent.
    fn missing_or_lossy_source(&self, accepts_data_loss: bool) -> Option<Refusal> {
        let Some(source) = self.source() else {
            let requested = self.requested_source.map(|at| &self.candidates[at]);
            let is_unread = requested.is_some_and(|member| !member.presence.is_reached());
            let (sentence, remedy) = match requested.map(|member| &member.name) {
                Some(name) if is_unread => (
                    format!(
                        "the files of {name} were not read, because its node was not reached or no etcd was found there"
                    ),
                    "check that `--ssh` or `--docker-host` reaches its node. If etcd's container or service was deleted there, create it again without starting it. To use another member's data, omit `--source`",
                ),
                Some(name) if self.snapshot.is_some() => (
                    format!("the log of {name} does not continue the snapshot"),
                    "omit `--source` to restore the snapshot alone",
                ),
                Some(name) => (
                    format!("{name} has neither a sound database nor a log that can be replayed"),
                    "omit `--source` to use the most advanced member",
                ),
                None => (
                    "no member has a sound database or a log that can be replayed".to_owned(),
                    "restore a backup with `recover --snapshot FILE`. If a member is still running, do not stop it before you have taken a snapshot of it. `kubectl etcd-health db DIRECTORY` shows what a damaged database still contains",
                ),
            };
            return Some(Refusal::new(RefusalId::NoSource, sentence, remedy));
        };
        if self.databases_disagree && !self.is_source_given() {
            return Some(Refusal::new(
                RefusalId::NoSource,
                "the members' databases differ",
                "choose the data to keep with `recover --source NAME`. The files of the other members are set aside, not deleted. `kubectl etcd-health db DIRECTORY` shows what each one contains",
            ));
        }
        if accepts_data_loss {
            return None;
        }
        self.loss_refusal(source)
    }
}
