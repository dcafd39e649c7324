// SPDX-License-Identifier: Apache-2.0

//! Blockers that concern the quorum, and what to do when it is lost.
//!
//! A *blocker* is a reason to refuse a proposed replacement (a `Candidate`) of one member, the *target*. The
//! *survivors* are the healthy voters that stay. `answers_as_listed` means that a member responds with the
//! ids in the member list. A quorum *holds* if a read proved it, and is *lost* only if that is certain.

use base::shell::quote;
use model::releases::{ADD_NEEDS_ALL_VOTERS, UNSAFE_LEARNERS};
use model::{ListedMember, ProbeErrorKind, Version, Via, quorum_size};
use planner::{Command, Need, Refusal, RefusalId, Remedy, Task};

use super::{Candidate, Check};
use crate::view::{ClusterView, MemberView, labels};

pub(super) const CHECKS: &[Check] = &[
    no_quorum_refusal,
    list_not_current,
    single_member,
    quorum_would_be_lost,
    survivors_disconnected,
    survivors_displaced,
    second_voter_would_stall,
    change_rejected,
];

/// The manual recovery. `--force-new-cluster` is left out on purpose: it drops acknowledged writes,
/// and older releases end up with members that hold different data (etcd#20055).
pub(crate) const RESTORE_STEPS: &[&str] = &[
    "Save a snapshot from every member that still answers. A restarted member serves nothing \
     without a quorum.",
    "Stop all members, prevent them from restarting, and copy every data directory.",
    "Run `kubectl etcd-health db DIRECTORY` on each copy. Among the intact ones, choose the \
     highest term, then the highest index, of the last log entry.",
    "Restore that member's snapshot as a single-member cluster with `etcdutl snapshot restore`, a \
     new --data-dir and --initial-cluster-token, --bump-revision=1000000000 and --mark-compacted. Writes that \
     this member never applied are lost. Restoring the db file of a crashed member also loses its \
     last writes.",
    "Add the other members one at a time, each with an empty data directory. Never start a member \
     with its old data again.",
];

impl ClusterView<'_> {
    pub fn recover_dry_run_command(&self) -> Command {
        let is_all_damaged =
            self.voters().count() > 0 && self.voters().all(|m| m.has_logged_damage());
        // `--salvage` is harmless: `recover` ignores it if it finds an undamaged database and log after all.
        match is_all_damaged {
            // `repair` recovers by itself if a log is whole, and the comparison advises a salvage otherwise.
            _ if self.observation.stateful_set().is_some() => {
                Command::run(Task::CompareFiles, &self.direct_access())
            }
            true => self.recover_command_with(" --dry-run --salvage"),
            false if self.is_in_compose() => self.recover_command_with(" --dry-run"),
            false => Command::run(Task::CompareFiles, &self.direct_access()),
        }
    }

    pub fn recover_command_with(&self, options: &str) -> Command {
        // `recover` replaces the data of a working cluster without that flag only if it is visibly split.
        let overwrites = options.starts_with(" --source ")
            && !options.contains(" --overwrite")
            && crate::view::has_quorum(self.observation)
            && self.histories().len() < 2
            && !self.has_diverged();
        let consent = if overwrites { " --overwrite" } else { "" };
        self.allowing_compose(Command::consent(
            &format!("recover{options}{consent}"),
            &self.direct_access(),
        ))
    }

    pub(crate) fn is_in_compose(&self) -> bool {
        self.presumed_members()
            .flat_map(|it| &it.observed.process)
            .any(|it| it.setup.compose_project.is_some())
    }

    pub(crate) fn allowing_compose(&self, command: Command) -> Command {
        match planner::RefusalId::ComposeProject
            .override_flag()
            .filter(|_| self.is_in_compose())
        {
            Some(flag) => command.overriding(flag),
            None => command,
        }
    }

    /// Returns access flags that reach the nodes without the API server, which needs a quorum.
    fn direct_access(&self) -> Vec<String> {
        let mut flags = self.observation.access.flags.iter();
        let reaches_nodes = match self.observation.access.via {
            Via::Ssh | Via::Docker | Via::Talos => true,
            // Local access reaches one node. Diverged members may each list one voter, yet span several.
            Via::Local if self.quorum.voters == 1 && !self.has_diverged() => true,
            _ => flags.any(|flag| flag.starts_with("--docker-host")),
        };
        match reaches_nodes {
            true => self.observation.access.flags.clone(),
            false => self.commands().ssh_flags(),
        }
    }

    /// Refuses any operation if no voter is known, because the login fails or only a learner responds.
    pub fn unreadable_list_refusal(&self) -> Option<Refusal> {
        let is_list_denied = self.access_refusal().is_some()
            || self.members.iter().any(|m| m.observed.cannot_serve_login());
        if !is_list_denied || self.quorum.voters > 0 {
            return None;
        }
        let no_target = Default::default();
        no_quorum_refusal(&Candidate::new(self.clone(), no_target))
    }

    /// The second voter, if it was added to a cluster of one and never started.
    pub(crate) fn failed_join(&self) -> Option<&ListedMember> {
        let mut voters = self.voters().filter_map(MemberView::listed);
        voters.find(|entry| !entry.is_started() && self.quorum.voters == 2 && !self.quorum_holds())
    }

    /// The least invasive way back to a quorum.
    pub(crate) fn quorum_remedy(&self) -> Remedy {
        let is_list_unknown = self.quorum.voters == 0;
        if is_list_unknown {
            let text = "Check the files of the stopped members before you start anything. The dry run \
                        does that without a login, and prints the start commands or a recovery plan.";
            return Remedy::new(Need::Quorum, [], text, [self.recover_dry_run_command()]);
        }
        if let Some(entry) = self.failed_join() {
            let text = format!(
                "Start etcd at {} with an empty data directory, --initial-cluster-state=existing and \
                 both members in --initial-cluster. If that is not possible, recover the first member \
                 alone, and do not restart it before that.",
                entry.peer_urls.join(",")
            );
            return Remedy::new(Need::Quorum, [], text, [self.recover_dry_run_command()]);
        }
        let (damaged, may_have_data): (Vec<_>, Vec<_>) =
            self.voters().partition(|m| m.has_lost_its_data());
        if may_have_data.len() < self.quorum.quorum {
            let text = format!(
                "The cluster must be recovered, because the data of {} is damaged or gone. Restart \
                 nothing, keep every data directory, and see in the dry run whether any write would be \
                 lost.",
                labels(damaged)
            );
            let mut commands = Vec::new();
            if may_have_data.iter().any(|m| m.answers_as_listed) {
                commands.push(self.commands().snapshot_command());
            }
            commands.push(self.recover_dry_run_command());
            return Remedy::new(Need::Quorum, [], text, commands);
        }
        let logged_ids = Vec::from_iter(may_have_data.iter().filter_map(|m| m.logged_cluster()));
        if logged_ids.windows(2).any(|pair| pair[0] != pair[1]) {
            let text = "Compare the members' files with this dry run, because their logs name different clusters.";
            return Remedy::new(Need::Quorum, [], text, [self.recover_dry_run_command()]);
        }
        self.restart_remedy(&may_have_data)
    }

    /// Says how to bring back the voters that are down, among those not known to have lost their data.
    fn restart_remedy(&self, may_have_data: &[&MemberView<'_>]) -> Remedy {
        let builder = self.commands();
        // A member that rejects this client is running, and must not be restarted.
        let rejection = [ProbeErrorKind::ClientCertificate];
        let is_up = |m: &MemberView<'_>| {
            m.answers_as_listed
                || self.waits_for_quorum(m)
                || m.no_response_error(&rejection).is_some()
        };
        let down = may_have_data.iter().copied().filter(|m| !is_up(m));
        let needs_file_check = down.clone().next().is_some();
        let mut text = match labels(down.clone()).as_str() {
            "" => "Check that the running members can reach each other on their peer ports \
                   (2380)."
                .to_owned(),
            names => {
                format!("Check the files of {names} before you start, remove or wipe any member.")
            }
        };
        let may_be_split = self.quorum.unknown_voters >= self.quorum.quorum;
        if may_be_split {
            text.insert_str(
                0,
                "First check from another machine whether the unreachable members have a quorum. ",
            );
        } else if needs_file_check {
            text += " The dry run does that, and prints the start commands or a recovery plan.";
        }
        let mut commands = Vec::new();
        // Advise another health check first if no member is down, or if a member's process was not seen.
        // That check is cheaper than the dry run, which copies files.
        if !needs_file_check || down.clone().any(|m| m.observed.process.is_none()) {
            commands.push(builder.next_health_command());
        }
        let is_seen = |m: &MemberView<'_>| m.answers_as_listed || m.observed.process.is_some();
        let are_too_few_seen =
            may_have_data.iter().filter(|m| is_seen(m)).count() < self.quorum.quorum;
        if needs_file_check {
            commands.push(self.recover_dry_run_command());
        } else if are_too_few_seen {
            let recovery = Remedy::new(
                Need::Quorum,
                [],
                "If the members cannot be brought back, recover the cluster.",
                [self.recover_dry_run_command()],
            );
            return Remedy {
                after: vec![recovery],
                ..Remedy::new(Need::Quorum, [], text, commands)
            };
        }
        Remedy::new(Need::Quorum, [], text, commands)
    }
}

pub(crate) fn no_quorum_refusal(candidate: &Candidate<'_>) -> Option<Refusal> {
    let (view, id) = (&candidate.view, RefusalId::QuorumLost);
    if let Some(refusal) = view.access_refusal() {
        return Some(refusal);
    }
    if view.quorum_holds() {
        return None;
    }
    if view.is_slow() {
        let sentence = "the cluster has a leader but is too slow to confirm a read";
        let remedy = "Check the disk, CPU and load of the members, starting with the leader. Do \
                      not restart them.";
        return Some(Refusal::new(id, sentence, remedy).with_commands(candidate.health_command()));
    }
    if !view.quorum_is_lost() {
        let sentence = "too few members are reachable to confirm a quorum";
        let remedy = "Check that this machine can reach the members.";
        return Some(Refusal::new(id, sentence, remedy).with_commands(candidate.health_command()));
    }
    let mut remedy = view.quorum_remedy();
    let is_unstarted_voter = |entry: &ListedMember| !entry.is_started() && !entry.is_learner;
    if candidate.is_new_member && candidate.entry().is_some_and(is_unstarted_voter) {
        remedy = remedy.then("Starting the new member may also restore the quorum: on its node, move \
                              the old container or manifest aside and run `rescue-after.sh` from the \
                              journal.");
    }
    Some(Refusal::from_remedy(id, id.title(), remedy))
}

pub(super) fn list_not_current(candidate: &Candidate<'_>) -> Option<Refusal> {
    let id = RefusalId::ListNotCurrent;
    let remedy = "Try again when a majority of the members is healthy and reachable.";
    (!candidate.view.observation.has_current_list()).then(|| Refusal::new(id, id.title(), remedy))
}

fn single_member(candidate: &Candidate<'_>) -> Option<Refusal> {
    let id = RefusalId::SingleMember;
    let remedy = "Repair the member in place, or recover it from its log or a snapshot.";
    let is_alone = candidate.view.quorum.voters == 1 && candidate.other_voters().count() == 0;
    is_alone.then(|| {
        Refusal::new(id, id.title(), remedy)
            .with_commands([candidate.view.recover_dry_run_command()])
    })
}

/// Refuses if too few healthy voters would remain. The target is stopped while it is still listed, so the
/// survivors must be a quorum of all voters. This also covers etcd's own, weaker check of a removal.
fn quorum_would_be_lost(candidate: &Candidate<'_>) -> Option<Refusal> {
    // A resumed run stops nothing once its new member votes.
    let is_working = |it: &MemberView<'_>| it.is_voter() && it.health.is_healthy();
    if candidate.is_new_member && candidate.member().is_some_and(is_working) {
        return None;
    }
    let other_voters = candidate.other_voters().count();
    let needed = if candidate.will_add_member() {
        candidate.view.quorum.quorum
    } else {
        // The target's new entry is already listed. No removal remains, so only the other voters count.
        quorum_size(other_voters)
    };
    let healthy = candidate.survivors().count();
    // `single_member` reports a sole voter, and `no_quorum_refusal` a quorum that is missing now.
    if healthy >= needed || other_voters == 0 || !candidate.view.quorum_holds() {
        return None;
    }
    let remedy = match labels(candidate.unhealthy_voters()).as_str() {
        "" => "Add another member first and wait until it is healthy.".to_owned(),
        names => format!("Bring back {names} first."),
    };
    let name = &candidate.target.name;
    let sentence = format!(
        "a quorum needs {needed} healthy members, but the cluster has {healthy} without {name}"
    );
    let refusal = Refusal::new(RefusalId::QuorumWouldBeLost, sentence, remedy);
    Some(refusal.with_commands(candidate.health_command()))
}

/// Refuses if the survivors may be too poorly connected to each other to elect a leader without the target.
pub(super) fn survivors_disconnected(candidate: &Candidate<'_>) -> Option<Refusal> {
    let mut pairs = candidate.view.disconnected_followers();
    let survives = |id| candidate.survivors().any(|member| member.id() == id);
    pairs.retain(|pair| pair.iter().all(|member| survives(member.id())));
    let [a, b] = pairs.first()?;
    let leader_stays = candidate
        .survivors()
        .any(|member| member.leader() == Some(member.id()));
    // Assume the worst case, in which each disconnected pair costs one vote.
    let connected = candidate.survivors().count().saturating_sub(pairs.len());
    if leader_stays || connected >= candidate.view.quorum.quorum {
        return None;
    }
    let sentence = format!(
        "{} and {} have no connection to each other, so there may be no quorum without {}",
        a.label(),
        b.label(),
        candidate.target.name
    );
    let remedy = "First check their peer URLs and any firewall between them.";
    let refusal = Refusal::new(RefusalId::QuorumWouldBeLost, sentence, remedy);
    Some(refusal.with_commands(candidate.health_command()))
}

/// Refuses to remove a healthy voter while a survivor is about to exit, or has *displaced* data: files that
/// were deleted or moved while etcd was running. The second condition is ignored if the target's own data is
/// displaced or wrong, because removing the target then loses no good copy.
pub(super) fn survivors_displaced(candidate: &Candidate<'_>) -> Option<Refusal> {
    let target = candidate.member()?;
    if !target.is_voter() || !target.health.is_healthy() {
        return None;
    }
    let will_exit =
        |member: &&MemberView<'_>| member.host().is_some_and(|it| it.data_directory_missing);
    let exiting = labels(candidate.survivors().filter(will_exit));
    if !exiting.is_empty() {
        let sentence =
            format!("the data directory of {exiting} is missing, so etcd is about to exit there");
        let remedy = "Rename that directory back if it was moved, or else check again in a minute.";
        let refusal = Refusal::new(RefusalId::QuorumWouldBeLost, sentence, remedy);
        return Some(refusal.with_commands(candidate.health_command()));
    }
    let is_displaced = |member: &MemberView<'_>| member.displaced_database().is_some();
    let displaced = labels(candidate.survivors().filter(|member| is_displaced(member)));
    if displaced.is_empty() || is_displaced(target) || candidate.view.has_wrong_data(target.id()) {
        return None;
    }
    let sentence = format!(
        "the data of {displaced} was deleted or moved while etcd was running, so the cluster depends on the files of {}",
        target.label()
    );
    let remedy = format!("Replace {displaced} first.");
    let refusal = Refusal::new(RefusalId::QuorumWouldBeLost, sentence, remedy);
    Some(refusal.with_commands(candidate.health_command()))
}

/// Refuses to add a second voter that cannot safely join as a learner: there is no quorum until it starts.
fn second_voter_would_stall(candidate: &Candidate<'_>) -> Option<Refusal> {
    if !candidate.will_add_member() || candidate.other_voters().count() != 1 {
        return None;
    }
    let version = candidate.survivor_versions().min()?;
    let remedy = match UNSAFE_LEARNERS.fixed_in(version) {
        Some(fixed) => {
            format!("Upgrade it from etcd {version} to {fixed} or later, where learners are safe.")
        }
        None if candidate.no_learner => "Run the command without `--no-learner`.".to_owned(),
        None => return None,
    };
    let sentence = "one voting member is left, and adding a second would stop the cluster until \
                    it has started";
    Some(Refusal::new(RefusalId::VoterBesideOne, sentence, remedy))
}

/// How many voters must be connected for etcd's strict-reconfig-check to accept another member
/// (mayAddMember in server/etcdserver/server.go).
pub(crate) fn voters_needed_for_add(version: Version, voters: usize) -> usize {
    if ADD_NEEDS_ALL_VOTERS.contains(version) || voters == 1 {
        voters
    } else {
        quorum_size(voters + 1)
    }
}

fn change_rejected(candidate: &Candidate<'_>) -> Option<Refusal> {
    also_remove_rejected(candidate).or_else(|| add_rejected(candidate))
}

/// Refuses if `--also-remove` names a member that fails `is_removable`, and therefore remains.
fn also_remove_rejected(candidate: &Candidate<'_>) -> Option<Refusal> {
    let mut remaining = candidate.remaining_members();
    let member = remaining.find(|m| candidate.is_named_in_also_remove(m))?;
    let name = member.label();
    let sentence =
        format!("`node --also-remove` names {name}, which may be running or hold newer data");
    let remedy = "Use `node --also-remove` only for members that are known to be down.";
    let refusal = Refusal::new(RefusalId::ChangeWouldBeRefused, sentence, remedy);
    Some(refusal.with_commands(candidate.health_command()))
}

/// Refuses if too few voters are connected for the strictest etcd version among the survivors.
fn add_rejected(candidate: &Candidate<'_>) -> Option<Refusal> {
    let id = RefusalId::ChangeWouldBeRefused;
    let voters = candidate.other_voters().count();
    let (needed, version) = candidate
        .survivor_versions()
        .map(|v| (voters_needed_for_add(v, voters), v))
        .max()?;
    let healthy = candidate.survivors().count();
    if !candidate.will_add_member() || healthy >= needed {
        return None;
    }
    let unhealthy = || candidate.unhealthy_voters();
    let names = labels(unhealthy());
    let sentence = format!(
        "etcd {version} adds a member only while {needed} voting members are connected; not \
         healthy: {names}"
    );
    // Neither can be replaced while the other is down.
    if healthy >= candidate.view.quorum.quorum
        && unhealthy().all(|m| candidate.view.needs_new_data(m) && candidate.is_removable(m))
        && (candidate.is_resumed || is_allowed_with_the_others(candidate))
    {
        let operation = planner::Task::Replace {
            member: candidate.target.name.clone(),
            also_remove: unhealthy().map(|m| m.cli_name()).collect(),
        };
        let mut flags = candidate.view.observation.access.flags.clone();
        flags.extend(unhealthy().filter_map(|m| candidate.view.missing_ssh_flag(m)));
        let remedy = format!(
            "Continue with this command, which also removes {names}. Replace {names} afterwards."
        );
        return Some(
            Refusal::new(id, sentence, remedy)
                .with_commands([planner::Command::run(operation, &flags)]),
        );
    }
    let mut remedy = Remedy::new(
        Need::Attention,
        [],
        format!("Bring back {names} first."),
        [],
    );
    if healthy >= candidate.view.quorum.quorum {
        for member in unhealthy().filter(|m| candidate.is_removable(m)) {
            let name = quote(&member.cli_name());
            remedy = remedy.then(format!(
                "If {name} cannot start, use `node --also-remove {name}` and replace it afterwards."
            ));
        }
    }
    // `--also-remove` rejects an unreachable member, because it may still be running. The operator may know
    // that its machine is gone, so offer the `remove` command instead.
    for member in unhealthy().filter(|m| m.health.is_unknown()) {
        if let Some(command) = candidate.view.remove_command(member) {
            remedy = remedy.then(format!(
                "If the machine of {} is permanently gone, run `{command}`.",
                member.label()
            ));
        }
    }
    Some(Refusal::from_remedy(id, sentence, remedy))
}

/// Whether the replacement could run if it also removed every unhealthy voter, and those could join again.
fn is_allowed_with_the_others(candidate: &Candidate<'_>) -> bool {
    let can_return = |member: &MemberView<'_>| {
        !Candidate::new(candidate.view.clone(), member.target()).has_target_blocker()
    };
    let mut joint = candidate.clone();
    joint.also_remove = Vec::from_iter(candidate.unhealthy_voters().map(|m| m.cli_name()));
    candidate.also_remove.is_empty()
        && !joint.also_remove.is_empty()
        && candidate.unhealthy_voters().all(can_return)
        && joint.blockers().iter().all(|it| it.id.asks_for_consent())
}

impl<'a> Candidate<'a> {
    pub(crate) fn unhealthy_voters(&self) -> impl Iterator<Item = &MemberView<'a>> {
        self.other_voters().filter(|m| !m.health.is_healthy())
    }
}
