// SPDX-License-Identifier: Apache-2.0

//! Reports a fault that a member would meet only at its next start, and refuses to stop such a member.

use base::shell::join;
use model::{Basis, Break, ProcessKind, Setting, StartFault};
use planner::{Command, Need, Refusal, RefusalId};

use super::start_rules::rule;
use crate::report::{Finding, Severity};
use crate::rules::{ClusterView, MemberView, rank};

pub(crate) fn finding(view: &ClusterView<'_>, member: &MemberView<'_>, found: &Break) -> Finding {
    let (rule, (title, remedy)) = (rule(found.fault), wording(found.fault));
    let mut finding = rule
        .finding(member.subject(), &found.message)
        .with_title(title.unwrap_or(rule.title))
        .with_remedy(remedy.unwrap_or(rule.remedy))
        .with_rank(rank::INDEPENDENT)
        .needing(Need::Attention);
    if found.fault == StartFault::FilesDamaged {
        return view.advise_replacement(finding, member);
    }
    if found.fault == StartFault::DiskFailing && !member.observed.answered() {
        return finding.with_severity(Severity::Degraded);
    }
    match &found.setting {
        Some(Setting {
            place: Some(place), ..
        }) => finding = finding.then(format!("See {place}.")),
        Some(setting) if !found.message.contains(&setting.value) => {
            finding = finding.then(format!("This concerns {setting}."))
        }
        _ => {}
    }
    finding
        .with_severity(Severity::Warning)
        .with_commands(cure(view, member, found))
}

/// The rules of these faults describe a start that has already failed.
fn wording(fault: StartFault) -> (Option<&'static str>, Option<&'static str>) {
    let (title, remedy) = match fault {
        StartFault::UnitInvalid => (
            "systemd could not start the unit again",
            "Correct the unit or provide what it names, and reload systemd.",
        ),
        StartFault::KubeletConfig => (
            "the kubelet rejects its next settings",
            "Correct them before anything restarts the kubelet.",
        ),
        StartFault::KubeletFlag => (
            "the kubelet rejects one of its next flags",
            "Remove it before anything restarts the kubelet.",
        ),
        StartFault::KubeletSwap => (
            "the kubelet would exit because swap is on",
            "Turn swap off, remove it from /etc/fstab, and mask swap.target and any unit that turns it on.",
        ),
        StartFault::KubeletCertificate => {
            return (
                None,
                Some(
                    "Issue a new kubeconfig for the kubelet with kubeadm, on a node that has the cluster CA's key.",
                ),
            );
        }
        StartFault::KubeletPodPath => (
            "the kubelet would not read the directory of etcd's manifest",
            "Correct staticPodPath in the kubelet's configuration.",
        ),
        StartFault::PodImage => (
            "the next start needs to pull an image",
            "Pull or load that image on the node now.",
        ),
        StartFault::PauseImage => (
            "the next start needs to pull the sandbox image",
            "Pull or load that image on the node now.",
        ),
        StartFault::PodCannotStart => (
            "its container could not be created again",
            "Provide what it needs, or correct its definition.",
        ),
        _ => return (None, None),
    };
    (Some(title), Some(remedy))
}

/// A command that corrects the fault without touching the member's process.
fn cure(view: &ClusterView<'_>, member: &MemberView<'_>, found: &Break) -> Option<Command> {
    let process = member
        .observed
        .process
        .as_ref()
        .filter(|_| found.fault == StartFault::NotEnabled)?;
    Some(match &found.setting {
        Some(unit) => view
            .commands()
            .on_member(member.observed, &join(["systemctl", "enable", &unit.value]))
            .into(),
        None if process.kind == ProcessKind::DockerContainer => {
            view.commands().restart_always_command(process).into()
        }
        None => return None,
    })
}

impl ClusterView<'_> {
    /// Asks for consent before new data is written to a disk that still has errors.
    pub(crate) fn failing_disk_refusal(&self, member: &MemberView<'_>) -> Option<Refusal> {
        let found = member
            .dormant_breaks()
            .into_iter()
            .find(|it| it.fault == StartFault::DiskFailing)?;
        let sentence = format!(
            "the kernel reports errors of the disk that holds the data of {}: {}",
            member.label(),
            found.message
        );
        Some(Refusal::new(
            RefusalId::WouldFail,
            sentence,
            rule(found.fault).remedy,
        ))
    }

    /// Refuses to stop a member whose next start would meet `found`.
    pub fn return_refusal(&self, member: &MemberView<'_>, found: &Break) -> Refusal {
        let finding = finding(self, member, found);
        let verb = if found.basis == Basis::Current {
            "would"
        } else {
            "might"
        };
        let sentence = format!(
            "{} {verb} not start again, because {}: {}",
            member.label(),
            finding.title,
            found.message
        );
        if found.fault == StartFault::FilesDamaged {
            let sentence = format!(
                "{} {verb} not start again, because its files are damaged: {}",
                member.label(),
                found.message
            );
            let refusal = Refusal::new(RefusalId::StartUnsafe, sentence, rule(found.fault).remedy);
            return refusal.with_commands([self.replace_command(member, &[])]);
        }
        let mut refusal = Refusal::from_remedy(RefusalId::CannotStart, sentence, finding.remedy);
        if found.basis != Basis::Current {
            refusal.override_flag = RefusalId::WouldFail.override_flag().map(str::to_owned);
        }
        refusal
    }
}
