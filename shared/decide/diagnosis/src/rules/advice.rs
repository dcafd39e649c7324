// SPDX-License-Identifier: Apache-2.0

//! Adds the advice to replace or remove a member to a finding of any family. If that command would refuse,
//! the advice explains the reason (a *blocker*) instead. A member is `listed` if it is in the member list.

use base::shell::quote;
use model::{Distribution, ProbeErrorKind, ProcessState, Via};
use planner::{Choice, Command, Effect, Hazard, Need, Refusal, RefusalId, Remedy, Task};

use crate::blockers::Candidate;
use crate::report::Finding;
use crate::view::{ClusterView, MemberView, Target, labels, process_state};

/// Begins the advice against a replacement.
const NOT_YET: &str = "Do not replace it yet";

pub(super) const SSH_USER_HINT: &str = "To log in as another user, write USER@{address}.";

impl<'a> ClusterView<'a> {
    /// Adds the commands that replace the member, or says why it must not be replaced yet.
    pub(crate) fn advise_replacement(&self, finding: Finding, member: &MemberView<'_>) -> Finding {
        let mut finding = finding.needing(Need::NewData);
        if !self.belongs_to_cluster(member) {
            return finding
                .blocked(format!(
                    "{NOT_YET}: its settings and its log do not show that it belonged to this cluster. \
                     Run `kubectl etcd-health db DIRECTORY` on its node to see what its files hold."
                ))
                .then("If it was a member, run `kubectl etcd-replace node NAME --dry-run`. \
                       If it belongs to another cluster, keep its data, and leave its node \
                       out of the access flags.");
        }
        // An unreachable member may still be working, with two exceptions. If its node's kubelet depends on
        // it, the member's failure explains why the node is unreachable. If it logs another cluster id, it is
        // not running as a member of this cluster.
        let may_be_running = member.listed().is_some()
            && member.health.is_unknown()
            && !self.kubelet_depends_on(member)
            && !self.logs_another_cluster(member);
        if may_be_running {
            let text = format!(
                "{NOT_YET}: it is unreachable and may still be running. Check its node first."
            );
            return finding.blocked(text);
        }
        let candidate = self.candidate(member);
        let mut commands = vec![self.replace_command(member, /* also_remove */ &[])];
        let mut blocker = blocker_against_advice(&candidate);
        if let Some(joint) = blocker
            .as_ref()
            .and_then(|_| self.joint_replacement(&candidate))
        {
            ((finding.remedy.text, commands), blocker) = (joint, None);
            for other in candidate.unhealthy_voters() {
                finding = finding.with_effects(self.replacement_effects(other));
            }
        }
        let finding = finding.with_effects(self.replacement_effects(member));
        let finding = self.add_replacement(finding, member, &candidate, commands);
        let Some(blocker) = blocker else {
            return finding;
        };

        let removed = self.effects(
            Effect::Stop,
            (blocker.id == RefusalId::Nospace).then_some(member),
        );
        let mut finding = finding.blocked_by(NOT_YET, &blocker).with_effects(removed);
        if blocker.id == RefusalId::Nospace {
            let text = "Once the alarm is cleared, join the server again.";
            finding.remedy.later = Some(Box::new(Remedy::new(
                Need::JoinAfterMaintenance,
                [],
                text,
                [self.replace_command(member, &[])],
            )));
        }
        // Only our own operation checks again that the blockers are gone, so no other command is printed early.
        if let Some(later) = &mut finding.remedy.later
            && (candidate.distribution_procedure().is_some() || candidate.has_target_blocker())
        {
            let text = "Then run the check again to get the commands that replace this member.";
            **later = Remedy::new(
                Need::Attention,
                [],
                text,
                [self.commands().health_command()],
            );
        }
        finding
    }

    fn add_replacement(
        &self,
        finding: Finding,
        member: &MemberView<'_>,
        candidate: &Candidate<'_>,
        commands: Vec<Command>,
    ) -> Finding {
        // If the distribution has its own way to replace a member, advise that instead.
        if let Some(mut remedy) = candidate.distribution_procedure() {
            remedy.prepend_commands(&finding.remedy.commands);
            return Finding { remedy, ..finding };
        }
        let mut finding = finding.with_commands(commands);

        let blockers = candidate.blockers();
        let blocked_by = |id| blockers.iter().find(|blocker| blocker.id == id);
        // The member's data may be what the operator wants to keep: a restored backup, or newer writes.
        if self.may_be_restored(member)
            || self.start_safety(member).hazard() == Some(Hazard::Ahead)
            || blocked_by(RefusalId::MoreDataThanHere).is_some()
        {
            finding = self.offer_recovery_from_member(finding, member);
        }
        if let Some(blocker) = blocked_by(RefusalId::VoterBesideOne) {
            finding.remedy.caveat = Some(format!(
                "One voting member is left. {} Otherwise, the replacement asks you to accept that \
                 risk.",
                blocker.remedy
            ));
        }
        if self.is_in_compose() {
            finding = finding.with_command(self.commands().health_command()).then(
                "Remove the old container before you use Compose again, because it stays in its \
                       Compose project.",
            );
        }
        if self.needs_ssh(member) {
            finding
                .remedy
                .caveat
                .get_or_insert(format!("For this node, ssh is required. {SSH_USER_HINT}"));
        }
        self.offer_retirement(finding, member)
    }

    /// Whether the etcd is a member of this cluster, was one, or may join it.
    fn belongs_to_cluster(&self, member: &MemberView<'_>) -> bool {
        if member.listed().is_some() || member.replica().is_some() {
            return true;
        }
        // `is_former_member` can miss a removed member that founded the cluster, because its settings may
        // name no peers. `is_related` recognises that member, because the peers' settings name it.
        let is_removed_peer = member.has_logged_removal() && self.is_related(member);
        let has_left =
            is_removed_peer || self.is_former_member(member) || self.runs_separate_cluster(member);
        has_left || self.reason_to_join(member).is_some()
    }

    /// Offers to join a stopped, unlisted member, or to recover from its data. Both commands compare
    /// the files, and ask for consent before they lose a write.
    pub(super) fn advise_choice_of_data(
        &self,
        finding: Finding,
        member: &MemberView<'_>,
    ) -> Finding {
        let candidate = self.candidate(member);
        if blocker_against_advice(&candidate).is_some()
            || candidate.distribution_procedure().is_some()
        {
            return finding;
        }
        let finding = finding
            .needing(Need::NewData)
            .with_command(self.replace_command(member, &[]));
        let mut finding = self.offer_recovery_from_member(finding, member);
        finding.remedy = finding.remedy.first(
            "First check that the cluster that answers has your data, because it may have been \
                    started empty.",
        );
        finding
    }

    /// Offers to retire the machine instead, if its member has already been removed.
    fn offer_retirement(&self, finding: Finding, member: &MemberView<'_>) -> Finding {
        if member.listed().is_some()
            || !member.has_logged_removal()
            || member.replica().is_some()
            || self.observation.access.talos.is_some()
        {
            return finding;
        }
        let remove = Task::Remove {
            member: member.cli_name(),
        };
        let retire = Choice::new(
            "Retire the machine, which stops etcd and sets its data aside. Then leave the machine out \
             of your access flags.",
            [Command::run(remove, &self.node_access(member))],
        );
        with_alternative_to_joining(finding, "Add it to the cluster again.", retire)
    }

    /// Adds how to remove the member if its machine may be gone. Only the operator can know that.
    pub(super) fn advise_removal_if_gone(
        &self,
        mut finding: Finding,
        member: &MemberView<'_>,
    ) -> Finding {
        if !self.may_be_gone(member) {
            return finding;
        }
        let (text, commands) = match self.try_remove_command(member) {
            Some(Ok(command)) => {
                let mut text = "Only if the machine is permanently gone, remove its member before \
                     you add a new machine."
                    .to_owned();
                if self.observation.owner(Distribution::joins_with_kubeadm) {
                    text += " Its entry can make `kubeadm join` fail.";
                }
                (text, vec![command])
            }
            // Another tool manages the members, and the blocker says how to remove one with it.
            Some(Err(blocker)) if blocker.id == RefusalId::NotOursToChange => {
                let remedy = blocker.to_remedy();
                finding.remedy.caveat = remedy.caveat;
                (
                    format!("Only if the machine is permanently gone: {}", remedy.text),
                    remedy.commands,
                )
            }
            _ => return finding,
        };
        // A host that answers may be the same machine, so a removal must not be the only command.
        if finding.remedy.commands.is_empty()
            && member
                .no_response_error(&[ProbeErrorKind::Refused])
                .is_some()
        {
            let commands = self.commands();
            finding =
                finding.with_command(Command::read(match commands.talos_node(member.observed) {
                    Some(node) => commands.talosctl(node, "service etcd"),
                    None => {
                        commands.on_member(member.observed, "journalctl --unit etcd --lines 100")
                    }
                }));
        }
        if finding.remedy.commands.is_empty() {
            let check = std::mem::replace(&mut finding.remedy.text, text);
            finding.remedy = finding.remedy.first(check);
            return finding.with_commands(commands);
        }
        finding.with_alternative(
            "Find out why it does not respond.",
            Choice::new(text, commands),
        )
    }

    pub(super) fn failed_login(&self, member: &MemberView<'_>) -> Option<&'a model::FailedLogin> {
        let listed = member.listed().filter(|_| !member.is_seen_on_node())?;
        let hosts = model::url::hosts(&listed.peer_urls);
        self.observation.access.failed_logins.iter().find(|it| {
            it.names
                .iter()
                .any(|name| *name == listed.name || hosts.contains(name))
        })
    }

    /// Whether the member's machine may have been deleted or rebuilt.
    pub fn may_be_gone(&self, member: &MemberView<'_>) -> bool {
        use ProbeErrorKind::{DialTimeout, Dns, NoRoute, Refused};
        // A member with a loopback peer URL is on the same machine as its peers.
        if member.listed().is_some_and(|it| {
            model::url::hosts(&it.peer_urls)
                .iter()
                .all(|it| model::url::is_loopback(it))
        }) {
            return false;
        }
        let kubelet_may_be_gone = match &member.observed.node {
            // `ready` is `None` once the kubelet has stopped reporting.
            Some(node) => node.ready.is_none(),
            // If other members have a Node object, this member's may have been deleted.
            None => self.listed().any(|(_, peer)| peer.observed.node.is_some()),
        };
        // A machine that was rebuilt at the same address refuses connections.
        let may_be_rebuilt = matches!(self.observation.access.via, Via::Ssh | Via::Docker)
            && member.no_response_error(&[Refused]).is_some()
            && self
                .failed_login(member)
                .is_none_or(|it| it.jump_host.is_none());
        let connect_error = member.no_response_error(&[DialTimeout, NoRoute, Dns]);
        (connect_error.is_some() || kubelet_may_be_gone || may_be_rebuilt)
            && !member.is_seen_on_node()
            && self.running_evidence(member).is_none()
    }

    /// Prepares the checks that `replace` would run on this member.
    fn candidate(&self, member: &MemberView<'_>) -> Candidate<'a> {
        let target = Target::new(member.listed(), member.observed.process.as_ref());
        let mut candidate = Candidate::new(self.clone(), target);
        // A runtime reports a crash loop as running during each start. `process_state` also reads the log.
        if process_state(member.observed) == Some(ProcessState::Restarting) {
            candidate.process = ProcessState::Restarting;
        }
        candidate
    }

    /// Returns the text and commands that replace several members together. Older releases need this, because
    /// they add no member while another is down. Returns `None` unless the other unhealthy voters all
    /// need new data and nothing else blocks it. `blocked` is the refused replacement of one of them.
    fn joint_replacement(&self, blocked: &Candidate<'_>) -> Option<(String, Vec<Command>)> {
        // A distribution that manages the members would undo it.
        if blocked.distribution_procedure().is_some() {
            return None;
        }
        let member = blocked.member()?;
        let mut broken: Vec<_> = blocked.unhealthy_voters().collect();
        if !broken.iter().all(|m| self.needs_new_data(m)) {
            return None;
        }
        broken.push(member);
        // A member that still has its data comes first, so that it is compared before any member is removed.
        // Sorting by label gives every member's finding the same commands.
        broken.sort_by_key(|m| {
            let hazard = self.start_safety(m).hazard();
            (
                self.needs_new_data(m),
                hazard != Some(Hazard::Ahead),
                m.label(),
            )
        });
        let (target, rest) = broken.split_first()?;
        let mut candidate = self.candidate(target);
        candidate.also_remove = rest.iter().map(|m| m.cli_name()).collect();
        let has_own_blocker = |m: &&MemberView<'_>| self.candidate(m).has_target_blocker();
        if blocker_against_advice(&candidate).is_some() || rest.iter().any(has_own_blocker) {
            return None;
        }
        let mut commands = vec![self.replace_command(target, &candidate.also_remove)];
        for member in rest {
            commands.push(self.replace_command_after_removing(member, &[], &[member.cli_name()]));
        }
        let text = format!(
            "Replace {} in this order: the first command removes all of them, because this etcd version \
             cannot add a member while another is down.",
            labels(broken)
        );
        Some((text, commands))
    }

    pub fn replace_command(&self, member: &MemberView<'_>, also_remove: &[String]) -> Command {
        self.replace_command_after_removing(member, also_remove, also_remove)
    }

    /// The flags name the nodes of the `removed` members, which the member list will no longer lead to.
    fn replace_command_after_removing(
        &self,
        member: &MemberView<'_>,
        also_remove: &[String],
        removed: &[String],
    ) -> Command {
        let mut flags = self.node_access(member);
        for other in &self.members {
            if removed.contains(&other.cli_name()) {
                base::list::add_new(&mut flags, self.missing_ssh_flag(other));
            }
        }
        let operation = Task::Replace {
            member: member.cli_name(),
            also_remove: also_remove.to_vec(),
        };
        self.allowing_compose(Command::run(operation, &flags))
    }

    /// Returns the access flags that reach the member's node.
    pub(crate) fn node_access(&self, member: &MemberView<'_>) -> Vec<String> {
        if self.needs_ssh(member) {
            return self.commands().ssh_flags();
        }
        let mut flags = self.observation.access.flags.clone();
        // During NOSPACE, the plan removes an RKE2 or k3s server before it joins again.
        if member.listed().is_none() || (member.server().is_some() && self.has_nospace_alarm()) {
            flags.extend(self.missing_ssh_flag(member));
        }
        flags
    }

    /// Returns the `--ssh` flag to add for a member whose node the user's flags do not name.
    /// This health check found the node, but a later command may not, once the member list has changed.
    pub(crate) fn missing_ssh_flag(&self, member: &MemberView<'_>) -> Option<String> {
        let (access, process) = (&self.observation.access, member.observed.process.as_ref()?);
        let destination = process.seen_on.strip_prefix("ssh://")?;
        // A pattern such as `{address}` names every node. A flag may end with a shell quote.
        let names_node = |flag: &String| {
            flag.contains('{') || flag.trim_end_matches('\'').ends_with(destination)
        };
        let mut flags = access.flags.iter();
        // Never add the first `--ssh` flag, which would override the destinations saved for the context.
        let has_ssh_flag = flags.clone().any(|flag| flag.starts_with("--ssh "));
        (has_ssh_flag && !flags.any(names_node)).then(|| format!("--ssh {}", quote(destination)))
    }

    /// Whether a repair needs `--ssh`, because the current access method cannot act on the node.
    pub(super) fn needs_ssh(&self, member: &MemberView<'_>) -> bool {
        let distribution = self.observation.distribution();
        let is_rke2_or_k3s = distribution.is_some_and(Distribution::has_rancher_server);
        match self.observation.access.via {
            Via::Ssh | Via::Docker | Via::Talos => false,
            Via::Local => member.observed.process.is_none(),
            _ if self.observation.stateful_set().is_some() => false,
            _ if is_rke2_or_k3s => true,
            // etcd cannot store a helper pod during the alarm.
            _ if self.has_nospace_alarm() && !member.is_seen_on_node() => true,
            _ => member.observed.process.is_none() || self.kubelet_depends_on(member),
        }
    }

    /// Whether the node drops out of Kubernetes while its member is down.
    pub(super) fn kubelet_depends_on(&self, member: &MemberView<'_>) -> bool {
        crate::view::health::kubelet_depends_on(self.observation, member.observed)
    }
}

/// Offers two choices: the finding's advice to join the machine, headed by `label`, and `other`. If the join
/// is blocked, the finding's commands only remove the blocker, so they get another label.
pub(super) fn with_alternative_to_joining(finding: Finding, label: &str, other: Choice) -> Finding {
    let label = match finding.remedy.is_blocked {
        true => "If it should be a member, correct this first, and then check again.",
        false => label,
    };
    let mut finding = finding.with_alternative(label, other);
    // The join is only one of the choices, so the plan must not make it later without asking.
    finding.remedy.later = None;
    finding
}

/// The first blocker that rules out advising a replacement. Skips those that only ask the user for consent.
fn blocker_against_advice(candidate: &Candidate<'_>) -> Option<Refusal> {
    // `--watch` requests no hashes. A replacement will, so their absence must not block the advice.
    let were_hashes_requested = candidate.view.observation.hash_revision.is_some();
    // If the majority may have lost its data, even the blockers that only ask for consent count.
    let may_hold_only_copy = candidate
        .member()
        .is_some_and(|m| candidate.view.majority_data_loss_evidence(m).is_some());
    candidate.blockers().into_iter().find(|it| match it.id {
        RefusalId::HashUnknown => were_hashes_requested,
        id if id.asks_for_consent() => may_hold_only_copy,
        _ => true,
    })
}
