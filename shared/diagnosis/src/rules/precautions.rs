// SPDX-License-Identifier: Apache-2.0

//! Adds precautions to advice that *repairs* a member's node, for example by freeing a full disk. A repair
//! can let etcd start, so a member that must not start is stopped first. Another precaution gives etcd access
//! to its data directory. Both are added after the findings are merged. An *outage cause* is a fault whose
//! own remedy also brings the quorum back, such as an expired certificate.

use model::{Distribution, ProcessState, StorageFacts};
use planner::script::chain;
use planner::{Refusal, Remedy};

use super::family::addresses::MOVED;
use super::family::expiry::{CA_NOT_LOADED, EXPIRED};
use super::family::quorum_loss::LOST;
use super::family::storage::advise_ownership;
use super::outage::is_outage_cause;
use crate::blockers::would_fail;
use crate::report::{Finding, Subject};
use crate::view::{ClusterView, MemberView, labels, process_state};

impl ClusterView<'_> {
    /// Advises stopping a member before its node is repaired, or returns `None` if there is no need. The
    /// repair could let it start, and then form an empty cluster or mix its data with the other members'.
    pub(crate) fn repair_precaution(&self, member: &MemberView<'_>) -> Option<Remedy> {
        let process = member.observed.process.as_ref()?;
        let lacks_quorum = !self.may_start_members();
        let is_joining = member.listed().is_some_and(|entry| !entry.is_started());
        let danger = if member.observed.answered() {
            return None;
        } else if member.has_no_data() && !is_joining && lacks_quorum {
            "has no data, and could form an empty cluster if it starts"
        } else if self.files_differ && !self.was_left_by_stopped_member(member) {
            "must not start, because the members hold different data"
        } else if !self.is_down_despite_quorum(member)
            && self.conflicts_with_running_members(member)
        {
            // `unsafe_start` covers a member that is down while the others have a quorum.
            "must not start or reconnect, because its files do not match the running members, as after a \
             restore or --force-new-cluster"
        } else if lacks_quorum && self.has_left_running_members(member) {
            "must not reconnect to the other members, because its files show a restore, a wipe or \
             --force-new-cluster"
        } else if lacks_quorum && member.is_down() && self.start_would_remove_peers(member) {
            "must not start while force-new-cluster is set"
        } else {
            return None;
        };
        let is_stopped = matches!(process.state, ProcessState::Exited | ProcessState::Created)
            && (!process.is_kubelet_managed() || process.has_stopped_manifest());
        let stop = self.commands().stop_command(process);
        let action = match stop {
            None if process.state == ProcessState::Running => {
                "Before you change anything else, keep it from restarting and end its process."
            }
            None => "Keep the kubelet from starting it before you change anything else.",
            Some(_) if is_stopped => "Leave it stopped.",
            Some(_) => "Stop it before you change anything else, and leave it stopped.",
        };
        let text = format!("Member {} {danger}. {action} ", member.label());
        Some(Remedy::new(text, if is_stopped { None } else { stop }))
    }

    /// Whether the member runs, and a stopped member that was forced or restored explains why the files differ.
    fn was_left_by_stopped_member(&self, member: &MemberView<'_>) -> bool {
        let mut stopped = self.members.iter().filter(|it| it.is_down());
        member.process_state() == ProcessState::Running
            && member.storage().is_some()
            && stopped.any(|it| self.has_left_running_members(it))
    }

    /// Warns about those of the members that may be running, do not respond, and whose files were not read.
    pub(crate) fn unchecked_reconnection_warning(
        &self,
        members: &[MemberView<'_>],
    ) -> Option<String> {
        let names = labels(members.iter().filter(|it| {
            let is_read = it.storage().is_some_and(|storage| storage.raft.is_some());
            !it.observed.answered() && !it.is_down() && !is_read
        }));
        (self.members.len() > 1 && !names.is_empty()).then(|| {
            format!(" The data of {names} was not checked. First stop any member that was restored or forced.")
        })
    }

    pub(crate) fn must_stay_stopped(&self, member: &MemberView<'_>) -> bool {
        self.repair_precaution(member).is_some() || self.unsafe_start(member).is_some()
    }

    /// Adds a precaution or a warning to a refusal that advises repairing the member's node. The member may
    /// start by itself after the repair, which is not always safe.
    pub fn with_repair_precaution(&self, member: &MemberView<'_>, mut refusal: Refusal) -> Refusal {
        let precaution = self.repair_precaution(member);
        // `start_precaution` covers the hazards of `unsafe_start`, which checks the member's own files.
        if let Some(precaution) = precaution.or_else(|| self.start_precaution(member)) {
            refusal.remedy.insert_str(0, &precaution.text);
            refusal.commands.splice(..0, precaution.commands);
        } else if let Some(warning) = member.unchecked_start_warning()
            && self.is_down_despite_quorum(member)
            && !refusal.remedy.contains(warning)
        {
            refusal.remedy += warning;
        } else {
            refusal.remedy.extend(self.doubtful_data_warning(member));
        }
        refusal
    }

    /// Warns that a repair can start a member, if no quorum is confirmed. Even a member with good files is
    /// then unsafe to start if the others were wiped, because their histories would mix.
    pub(crate) fn doubtful_data_warning(&self, member: &MemberView<'_>) -> Option<String> {
        // Its open connections may still serve a quorum, and the renewal compares its files first.
        let awaits_renewal = member.process_state() == ProcessState::Running
            && member.storage().is_some()
            && member
                .host()
                .is_some_and(|host| !host.certificates.is_empty())
            && self.may_have_expired_certificate(member);
        if self.may_start_members() || member.observed.answered() || awaits_renewal {
            return None;
        }
        let name = member.label();
        Some(format!(
            " If any member was wiped, restored or forced, stop {name} before the repair and leave it stopped."
        ))
    }
}

/// Puts `repair_precaution` before all advice that could start a member that must stay stopped.
pub(super) fn keep_unsafe_members_stopped(view: &ClusterView<'_>, findings: &mut [Finding]) {
    let mut precautions = Vec::new();
    for member in &view.members {
        let subject = member.subject();
        let Some(precaution) = view.repair_precaution(member) else {
            warn_if_data_is_doubtful(view, member, findings);
            continue;
        };
        let fault_ids: Vec<_> = findings
            .iter()
            .filter(|it| it.subject == subject)
            .filter(|it| is_storage_fault(it) || is_outage_cause(it) || has_procedure(it))
            .map(|it| it.id.clone())
            .collect();
        let is_running = member.process_state() == ProcessState::Running;
        // Replace the usual remedy, which starts every member with the fault, including this one.
        let starts_member = |it: &Finding| {
            let is_safe = has_procedure(it) && procedure_can_skip(view, member);
            let repairs_member = is_outage_cause(it) && fault_ids.contains(&it.id);
            (repairs_member || (is_running && has_procedure(it))) && !is_safe
        };
        for finding in findings.iter_mut().filter(|it| starts_member(it)) {
            finding.remedy = if view.may_start_members() || is_running {
                Remedy::new(
                    "Then run the check again.",
                    [view.commands().health_command()],
                )
            } else {
                let text = "Correct this fault without starting etcd, and then check the members' files with the dry run.";
                Remedy::new(text, [view.recover_dry_run_command()])
            };
        }
        // A procedure for its peers, or a repair of the network, reconnects a member without a fault of its own.
        let would_reconnect =
            findings.iter().any(has_procedure) || (is_running && view.may_start_members());
        // `would_fail` finds other faults that keep etcd down, whose repair could also let it start.
        if !fault_ids.is_empty() || would_reconnect || would_fail(view, member).is_some() {
            precautions.push((subject, precaution));
        }
    }
    if precautions.is_empty() {
        warn_before_ending_outage(view, findings);
    }
    for finding in findings.iter_mut().filter(|it| has_procedure(it)) {
        finding
            .remedy
            .text
            .extend(view.unchecked_reconnection_warning(&view.members));
    }
    // Each precaution is inserted at the front, so going backwards keeps the members' order.
    for (subject, precaution) in precautions.iter().rev() {
        let needs_precaution = |it: &Finding| may_repair(it, subject) || has_procedure(it);
        for finding in findings.iter_mut().filter(|it| needs_precaution(it)) {
            finding.remedy.text.insert_str(0, &precaution.text);
            if has_procedure(finding)
                && let Some(first) = finding.remedy.commands.first_mut()
            {
                // The procedure must not run if the stop fails.
                *first = chain(precaution.commands.iter().cloned().chain([first.clone()]));
            } else {
                finding.remedy.prepend_commands(&precaution.commands);
            }
        }
    }
}

/// Whether the finding's commands repair every member that has this fault.
fn has_procedure(finding: &Finding) -> bool {
    [MOVED.id, EXPIRED.id, CA_NOT_LOADED.id].contains(&finding.id.as_str())
}

/// Whether a procedure leaves this member stopped. A distribution's own tool starts every member.
fn procedure_can_skip(view: &ClusterView<'_>, member: &MemberView<'_>) -> bool {
    let process = member.observed.process.as_ref();
    view.observation.distribution() != Some(Distribution::Kubespray)
        && (view.is_plain_service(member) || process.is_some_and(|it| it.has_kubeadm_manifest()))
}

/// Warns that the remedy for an outage starts members whose data could not be compared with a leader's.
fn warn_before_ending_outage(view: &ClusterView<'_>, findings: &mut [Finding]) {
    let has_stopped_member = view.members.iter().any(MemberView::is_down);
    if view.may_start_members() || view.members.len() == 1 || !has_stopped_member {
        return;
    }
    for finding in findings
        .iter_mut()
        .filter(|it| is_outage_cause(it) || has_procedure(it))
    {
        let action = match finding.id == MOVED.id && view.must_compare_files_after_move() {
            true => "keep etcd stopped until `recover` has run".to_owned(),
            false => format!(
                "keep the members that are down stopped, and first run `{}`",
                view.recover_dry_run_command()
            ),
        };
        finding.remedy.text += &format!(" If any member was wiped, restored or forced, {action}.");
    }
}

/// Whether the finding comes from the log signature for a denied permission or a full disk.
fn is_storage_fault(finding: &Finding) -> bool {
    finding.id == "perm" || finding.id == "disk-full"
}

/// Adds `doubtful_data_warning` to the advice on a fault of the member's node.
fn warn_if_data_is_doubtful(
    view: &ClusterView<'_>,
    member: &MemberView<'_>,
    findings: &mut [Finding],
) {
    let start_would_fail = would_fail(view, member).is_some();
    let is_member_fault = |it: &Finding| {
        let is_cause = it.rank >= super::rank::CAUSE && !is_outage_cause(it);
        it.subject == member.subject() && (is_storage_fault(it) || (start_would_fail && is_cause))
    };
    if findings.iter().any(is_member_fault)
        && let Some(warning) = view.doubtful_data_warning(member)
    {
        let needs_warning = |it: &Finding| it.id == LOST.id || is_member_fault(it);
        for finding in findings.iter_mut().filter(|it| needs_warning(it)) {
            finding.remedy.text += &warning;
        }
    }
}

/// Prepends `chown` and `chmod` to the first remedy of each member that is down and cannot write its data.
/// The member cannot start without them, but its log shows no permission error until it runs again.
pub(super) fn correct_owners_first(view: &ClusterView<'_>, findings: &mut [Finding]) {
    postpone_recovery(view, findings);
    for member in view.members.iter().filter(|it| it.is_down()) {
        let Some(storage) = member.storage().filter(|it| it.is_unwritable()) else {
            continue;
        };
        let subject = member.subject();
        let first_repair = findings.iter_mut().find(|it| may_repair(it, &subject));
        // `storage::advise` has already added these commands to a `perm` finding.
        let first_repair = first_repair.filter(|it| it.id != "perm");
        let (Some(finding), Some(ownership)) = (first_repair, &storage.ownership) else {
            continue;
        };
        // This finding only collects the evidence and commands, so its rule and cause do not matter.
        let placeholder = LOST.finding(subject, "");
        let repair = advise_ownership(view, member, placeholder, &storage.data_dir, ownership);
        finding.evidence.extend(repair.evidence);
        let remedy = &mut finding.remedy;
        if repair.remedy.commands.is_empty() {
            remedy.text += &format!(" {}", repair.remedy.text);
            continue;
        }
        remedy.text += &format!(
            " The commands also give the data directory of {} to user {}.",
            member.label(),
            ownership.user
        );
        remedy.prepend_commands(&repair.remedy.commands);
        if view.unsafe_start(member).is_some() {
            // The stop must stay first, or the member could start as soon as it has access.
            let process = member.observed.process.as_ref();
            let stop = process.and_then(|it| view.commands().stop_command(it));
            let choices = remedy.choices.iter_mut().map(|it| &mut it.commands);
            for commands in choices.chain([&mut remedy.commands]) {
                commands.sort_by_key(|command| Some(command) != stop.as_ref());
            }
        }
    }
}

/// Replaces the advice to recover with advice to wait, if a member keeps restarting because it cannot access
/// its data. `recover` refuses to run until that member has restarted with access, and the restart alone may
/// bring the quorum back.
fn postpone_recovery(view: &ClusterView<'_>, findings: &mut [Finding]) {
    let names = labels(view.members.iter().filter(|member| {
        let is_denied = |it: &Finding| it.id == "perm" && it.subject == member.subject();
        let lacks_access = findings.iter().any(is_denied)
            || member.storage().is_some_and(StorageFacts::is_unwritable);
        let is_restarting = process_state(member.observed) == Some(ProcessState::Restarting);
        is_restarting && lacks_access && !member.has_no_data()
    }));
    if !names.is_empty()
        && let Some(quorum_loss) = findings.iter_mut().find(|it| it.id == LOST.id)
    {
        let text = format!(
            "etcd keeps restarting on {names}. Once it has access to its data, wait for the next \
             restart and check again. Do not remove, replace or wipe any member."
        );
        quorum_loss.remedy = Remedy::new(text, [view.commands().health_command()]);
    }
}

/// Whether the finding's advice may repair this member, alone or with the whole cluster.
fn may_repair(finding: &Finding, member: &Subject) -> bool {
    let mut commands = finding.remedy.all_commands();
    finding.subject == *member
        || finding.id == LOST.id
        || commands.any(|command| command.starts_with("kubectl etcd-replace recover"))
}
