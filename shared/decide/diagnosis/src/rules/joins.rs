// SPDX-License-Identifier: Apache-2.0

//! Advises on a replacement or a join that was started by hand and not finished. The `membership` and `logs`
//! families call this for a member that was added but never started, for an etcd that is missing from the
//! member list (*unlisted*), and for a cluster with too few voters.

use base::plugin::Plugin;
use base::shell::quote;
use model::{ProcessState, Via};
use planner::{Choice, Command, Need, RefusalId};

use crate::report::Finding;
use crate::view::{ClusterView, InitialPeers, MemberView, bootstrap_ids, parse_initial_cluster};

/// The ids of the log messages about wrong `--initial-*` settings. etcd logs them only if it has no raft log.
const JOIN_ERRORS: &[&str] = &[
    "count-unequal",
    "peerurl-nomatch",
    "name-not-in-list",
    "advertise-mismatch",
    "fetch-cluster",
    "cluster-flag",
    "no-config",
];

impl MemberView<'_> {
    pub(crate) fn has_no_data(&self) -> bool {
        self.storage().is_some_and(|storage| storage.is_empty)
    }

    pub(crate) fn has_failed_to_join(&self) -> bool {
        let Some(log) = self.log() else { return false };
        let mut problems = log.problems();
        problems.any(|it| log.is_crash_cause(it) && JOIN_ERRORS.contains(&it.id.as_str()))
    }

    pub(crate) fn is_down(&self) -> bool {
        matches!(
            self.process_state(),
            ProcessState::Exited | ProcessState::Created | ProcessState::Restarting
        )
    }
}

impl ClusterView<'_> {
    /// The member from which a new one gets its data.
    pub fn healthy_leader(&self) -> Option<&MemberView<'_>> {
        self.leader().filter(|it| it.health.is_healthy())
    }

    /// Whether a plan is likely to add or replace a member.
    pub fn has_member_to_join(&self) -> bool {
        let must_join = |member: &MemberView<'_>| match member.listed() {
            Some(entry) => {
                !entry.is_started() && member.is_down()
                    || self.needs_new_data(member)
                    || self.has_wrong_data(entry.id)
            }
            None => self.reason_to_join(member).is_some() && !self.is_retired(member),
        };
        self.quorum_holds() && self.members.iter().any(must_join)
    }

    /// Advises finishing or cancelling the join of a member that was added, never joined, and is now down.
    pub(super) fn advise_finishing_join(
        &self,
        finding: Finding,
        member: &MemberView<'_>,
    ) -> Finding {
        let finding = match self.setting_to_correct(member) {
            Some(setting) => finding
                .with_remedy(format!(
                    "Set `--{setting}` in its configuration, then check it again."
                ))
                .with_command(self.commands().health_command()),
            None => {
                let text = "Finish the join, which sets any old data aside and starts the member with \
                            the current member list.";
                self.advise_replacement(finding.with_remedy(text), member)
            }
        };
        let finding = finding.needing(Need::Join);
        self.offer_to_cancel_join(finding, member)
    }

    pub(super) fn offer_to_cancel_join(
        &self,
        mut finding: Finding,
        member: &MemberView<'_>,
    ) -> Finding {
        let cancel = match self.try_remove_command(member) {
            _ if member.replica().is_some() => return finding,
            Some(Ok(remove)) => Choice::new("Cancel the join.", [remove]),
            Some(Err(blocker)) if blocker.id == RefusalId::NotOursToChange => {
                let remedy = blocker.to_remedy();
                finding.remedy.caveat = remedy.caveat;
                Choice::new(format!("Cancel the join. {}", remedy.text), remedy.commands)
            }
            _ => return finding,
        };
        finding.with_alternative("Finish the join, which sets any old data aside.", cancel)
    }

    /// Returns the `flag=value` to set before `etcd-replace node` can run, if any. That command
    /// identifies a process by its peer URL and name, so the URL must match and the name be unused.
    fn setting_to_correct(&self, member: &MemberView<'_>) -> Option<String> {
        let (entry, config) = (member.listed()?, &member.observed.process.as_ref()?.config);
        // If this flag is missing, the settings are in a file that was not read and cannot be judged.
        config.get("advertise-client-urls")?;
        let advertised = config.urls("initial-advertise-peer-urls");
        if !advertised.iter().any(|url| entry.peer_urls.contains(url)) {
            let urls = entry.peer_urls.join(",");
            return Some(format!("initial-advertise-peer-urls={urls}"));
        }
        let peers = parse_initial_cluster(config.get("initial-cluster").unwrap_or_default());
        // Suggest the name that `--initial-cluster` gives to this peer URL, or else a placeholder.
        let configured_peer = peers.iter().find(|(_, urls)| **urls == entry.peer_urls);
        let name = configured_peer.map_or("NAME", |(name, _)| name);
        let has_unique_name = config
            .get("name")
            .is_some_and(|current| self.listed().all(|(other, _)| other.name != current));
        (!has_unique_name).then(|| format!("name={}", quote(name)))
    }

    /// Returns the reason to add an unlisted etcd to this cluster, worded as a finding's cause, or `None` if
    /// that should not be advised. A join sets the etcd's data aside, so the etcd must either have no data or
    /// have been a member of this cluster.
    pub(crate) fn reason_to_join(&self, member: &MemberView<'_>) -> Option<&'static str> {
        let config = &member.observed.process.as_ref()?.config;
        let cluster = self.observation.cluster_id?;
        // Leave alone an etcd that may be running. Adding a member needs a quorum.
        if !(member.is_down() || member.process_state() == model::ProcessState::Paused)
            || !self.quorum_holds()
        {
            return None;
        }

        let peers = self.initial_peers(config);
        // Case 1: it has no data to lose. A failed join also shows this (see `JOIN_ERRORS`).
        if member.has_no_data() || member.has_failed_to_join() {
            let is_unrelated = matches!(peers, InitialPeers::NoneAreMembers(_));
            return (!is_unrelated).then_some(
                "etcd is installed there without data, and it is not in the member list",
            );
        }
        // A restore on a removed member's node gives its data another cluster id.
        let is_restored = member
            .storage()
            .and_then(|it| it.raft.as_ref())
            .is_some_and(|it| it.log == model::LogContent::New);
        if (peers != InitialPeers::SomeAreMembers || is_restored)
            && self.has_stored_a_listed_peer(member)
        {
            return Some(
                "its data lists members of this cluster, but it is not in the member list",
            );
        }
        // A founder's settings name no peers, and a recovery that leaves it out removes it from those of the others.
        // The join checks the member list in its files.
        let stored = member.storage().and_then(|it| it.raft.as_ref());
        let has_no_log = stored.is_some_and(|it| it.log == model::LogContent::Absent);
        if peers == InitialPeers::NoPeers && (has_no_log || self.is_recovered()) {
            return Some("it may have founded this cluster, but it is not in the member list");
        }
        // It may have data, so its `--initial-cluster` must name current members. That of a founding member names
        // only itself, so its log has to show the cluster.
        if peers != InitialPeers::SomeAreMembers {
            let stored = member.storage()?.identity?.cluster;
            return (stored == cluster && !matches!(peers, InitialPeers::NoneAreMembers(_)))
                .then_some(
                    "its data belongs to this cluster, and it is no longer in the member list",
                );
        }
        // Case 2: a recovery gave this cluster a new id, so the ids are not compared. That is safe, because
        // `etcd-replace node` later checks the member list in the etcd's files.
        if self.is_recovered() {
            return Some(
                "its settings name members of this cluster, but it is not in the member list",
            );
        }
        // Case 3: it has this cluster's id, according to its log or else its flags.
        let id_from_flags = bootstrap_ids(config).map(|ids| ids.cluster);
        let its_cluster = member.logged_cluster().or(id_from_flags)?;
        (its_cluster == cluster).then_some(
            "it was set up as a member of this cluster, and it is no longer in the member list",
        )
    }

    /// Extends a finding about the number of voters with each missing member: one that is in
    /// another member's `--initial-cluster` but not in the member list.
    pub(super) fn explain_missing_voters(&self, mut finding: Finding) -> Finding {
        let mut choices = Vec::new();
        let left_out = self.left_out_members();
        for missing in self.missing_members() {
            if left_out
                .iter()
                .any(|it| it.host == missing.host && !self.names_node_of(it))
            {
                continue;
            }
            let (name, host) = (&missing.name, &missing.host);
            finding.cause += &format!("; {name} was removed or never added");
            finding = finding.with_evidence(
                format!("--initial-cluster of {}", missing.named_by),
                format!("names {name} at {host}, which is not in the member list"),
            );
            let label = format!(
                "If {name} should be a member and {host} is still its address, include its node in the check."
            );
            let command = self
                .flags_including_node(&missing)
                .map(|flags| Plugin::Health.line_with("", &flags));
            choices.push(Choice::new(label, command.map(Command::check)));
        }
        if choices.is_empty() {
            // A founding member's settings name no peers, and these access methods have no list of nodes.
            if matches!(self.observation.access.via, Via::Ssh | Via::Docker) {
                finding.remedy.text += " If the cluster had other members, name their nodes in the access flags too, because they may hold writes that it lacks.";
            }
            return finding;
        }
        choices.push(Choice::new(
            "If the removal was intended, add another machine or keep the smaller cluster.",
            [],
        ));
        finding.with_choices(choices)
    }
}
