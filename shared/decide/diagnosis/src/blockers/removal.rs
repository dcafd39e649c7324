// SPDX-License-Identifier: Apache-2.0

//! The reasons to refuse a member's removal. `remove` checks them, and the health check advises a removal
//! only if none applies. A `Candidate` is the proposed removal, and its *target* is the member to remove.

use model::{ProcessState, quorum_size};
use planner::{Command, Refusal, RefusalId, Task};

use super::{Candidate, cluster, quorum, target};
use crate::view::learners::is_stalled_learner;
use crate::view::{ClusterView, MemberView, Target, labels};

/// What is known about the machine of a member that is to be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachineAccess {
    /// The member can be stopped there.
    Reached,
    /// The machine is unreachable, and the operator states that it is gone.
    Destroyed,
    Unreachable,
}

impl<'a> ClusterView<'a> {
    /// Says why the member is known to be running. `None` does not prove that it is down.
    pub fn running_evidence(&self, member: &MemberView<'_>) -> Option<String> {
        if member.answers_as_listed {
            return Some("it responds to requests".to_owned());
        }
        // Metrics can count a connection that has ended, so ignore them if no peer heard from the member.
        let is_connected = |peer: &&MemberView<'_>| {
            peer.observed.reports_connection_to(member.id())
                && member.observed.is_heard_by_peers != Some(false)
        };
        let follows_it =
            |peer: &MemberView<'_>| peer.health.is_healthy() && peer.leader() == Some(member.id());
        match labels(self.responding_members().filter(is_connected)).as_str() {
            "" if self.responding_members().any(follows_it) => Some("it is the leader".to_owned()),
            "" => None,
            peers => Some(format!("it is connected to {peers}")),
        }
    }

    pub(crate) fn has_reached_node(&self, member: &MemberView<'_>) -> bool {
        let hosts = member
            .listed()
            .map_or_default(|entry| model::url::hosts(&entry.peer_urls));
        self.observation
            .access
            .reached_nodes
            .iter()
            .any(|name| hosts.contains(name))
    }

    /// The `remove` command for a member, unless that would be refused.
    pub fn remove_command(&self, member: &MemberView<'_>) -> Option<Command> {
        self.try_remove_command(member)?.ok()
    }

    /// The `remove` command, or the first reason to refuse it. `None` if the member is not listed.
    pub(crate) fn try_remove_command(
        &self,
        member: &MemberView<'_>,
    ) -> Option<Result<Command, Box<Refusal>>> {
        let entry = member.listed()?;
        let candidate = Candidate::new(self.clone(), Target::new(Some(entry), None));
        // A machine that accepts our login is not gone, even if no etcd was found on it.
        if !member.is_seen_on_node() && self.has_reached_node(member) && !candidate.is_joining() {
            return None;
        }
        // If the node was not reached, the command will state with `--destroyed` that it is gone.
        let machine = match member.is_seen_on_node() {
            true => MachineAccess::Reached,
            false => MachineAccess::Destroyed,
        };
        if let Some(blocker) = candidate.removal_blockers(machine).into_iter().next() {
            return Some(Err(Box::new(blocker)));
        }
        // Another entry can have the same name or address, but not the same id.
        let name = match entry.is_started() {
            true => member.cli_name(),
            false => entry.id.to_string(),
        };
        let flags = &self.observation.access.flags;
        Some(Ok(
            match machine == MachineAccess::Destroyed && !candidate.is_joining() {
                true => Command::remove_destroyed(name, flags),
                false => Command::run(Task::Remove { member: name }, flags),
            },
        ))
    }
}

impl MemberView<'_> {
    /// Whether the member's process was seen directly on its node. A pod in the Kubernetes API does not
    /// count, because the API keeps the pods of a machine that is gone.
    pub(crate) fn is_seen_on_node(&self) -> bool {
        let process = self.observed.process.as_ref();
        process.is_some_and(|process| process.pod.is_none())
    }
}

impl Candidate<'_> {
    /// Every blocker of removing the target without adding it again, the most fundamental first.
    pub fn removal_blockers(&self, machine: MachineAccess) -> Vec<Refusal> {
        if self.member().and_then(MemberView::replica).is_some() && self.managed_by().is_none() {
            let sentence = format!(
                "the StatefulSet would keep starting the pod of {}",
                self.target.name
            );
            let remedy = "Replace the member instead. To make the cluster smaller, lower the number of replicas first.";
            return vec![
                Refusal::new(RefusalId::NotOursToChange, sentence, remedy)
                    .with_commands(self.health_command()),
            ];
        }
        let Some(member) = self.member().filter(|member| member.listed().is_some()) else {
            // The target has already left the member list, so only its process and its data remain.
            let mut blockers = Vec::from_iter(quorum::no_quorum_refusal(self));
            blockers.extend(target::newer_data_refusal(self));
            return blockers;
        };
        // `removal_panic` checks whether removing the member in `removes` could crash a later etcd start.
        // That field is `None` for an entry that never started, but this command removes such an entry too.
        let removing = Self {
            removes: Some(member.id()),
            ..self.clone()
        };
        let blockers = [
            quorum::no_quorum_refusal(self),
            quorum::list_not_current(self),
            self.managed_membership_refusal(member),
            self.remaining_quorum_refusal(),
            quorum::survivors_disconnected(self),
            quorum::survivors_displaced(self),
            self.running_member_refusal(member, machine),
            cluster::lists_differ(self),
            self.data_mismatch_refusal(),
            cluster::removal_panic(&removing),
        ];
        blockers.into_iter().flatten().collect()
    }

    pub fn is_joining(&self) -> bool {
        self.entry()
            .is_some_and(|entry| entry.is_learner || !entry.is_started())
    }

    /// Whether the other members keep the quorum if the target is stopped while it is still listed.
    pub fn can_stop_first(&self) -> bool {
        self.survivors().count() >= self.view.quorum.quorum
    }

    /// Refuses if the removal would leave no voter, or too few healthy ones (`survivors`) for a
    /// quorum. A quorum that is already lost is left to `no_quorum_refusal`.
    fn remaining_quorum_refusal(&self) -> Option<Refusal> {
        let (voters, healthy) = (self.other_voters().count(), self.survivors().count());
        if voters == 0 {
            let id = RefusalId::SingleMember;
            return Some(Refusal::new(id, id.title(), "Add another member first."));
        }
        let needed = quorum_size(voters);
        let sentence = format!(
            "after the removal, a quorum would need {needed} healthy members, but there would be {healthy}"
        );
        let unhealthy = labels(self.unhealthy_voters());
        let remedy = format!("Bring back or remove {unhealthy} first.");
        let refusal = Refusal::new(RefusalId::QuorumWouldBeLost, sentence, remedy);
        (healthy < needed && self.view.quorum_holds())
            .then(|| refusal.with_commands(self.health_command()))
    }

    /// Refuses if the member may still be joining, or may be running where it cannot be stopped.
    fn running_member_refusal(
        &self,
        member: &MemberView<'_>,
        machine: MachineAccess,
    ) -> Option<Refusal> {
        let (name, evidence) = (member.label(), self.view.running_evidence(member));
        if self.is_joining() {
            let has_failed =
                machine == MachineAccess::Reached && self.process != ProcessState::Running;
            // A *full* learner has a database near its quota, and would keep raising NOSPACE.
            let is_stuck = has_failed
                || self.view.is_full_learner(member)
                || (member.answers_as_listed && is_stalled_learner(&self.view, member));
            // Allow the removal if the join is stuck, or if nothing shows that the member is running.
            let evidence = evidence.filter(|_| !is_stuck)?;
            let sentence = format!("{name} may still be joining the cluster: {evidence}");
            let remedy =
                "Wait for the join to finish. To cancel it, stop etcd on that machine first.";
            let refusal = Refusal::new(RefusalId::JoinInProgress, sentence, remedy);
            return Some(refusal.with_commands(self.health_command()));
        }
        match (machine, evidence) {
            (MachineAccess::Reached, _) | (MachineAccess::Destroyed, None) => None,
            (_, Some(evidence)) => Some(Refusal::new(
                RefusalId::MemberRunning,
                format!("member {name} is not gone: {evidence}"),
                "To remove a running member, reach its node with `--ssh USER@ADDRESS` or \
                 `--docker-host URL`, so that it can be stopped. If the machine has just been \
                 turned off, try again in ten seconds.",
            )),
            (MachineAccess::Unreachable, None) => Some(
                Refusal::new(
                    RefusalId::NodeUnreachable,
                    format!("the node of {name} is unreachable, so it is unknown whether that member is gone"),
                    "Reach the node with `--ssh USER@ADDRESS`, or state that its machine is \
                     permanently gone with `remove --destroyed`.",
                )
                .with_commands(self.view.remove_command(member)),
            ),
        }
    }
}
