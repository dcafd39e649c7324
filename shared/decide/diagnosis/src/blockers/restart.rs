// SPDX-License-Identifier: Apache-2.0

//! The reasons to refuse the start or the restart of a member.

use model::MemberId;
use planner::{Activity, Choice, Doubt, Hazard, Refusal, RefusalId, StartSafety};

use super::{Candidate, quorum};
use crate::view::{ClusterView, MemberView, Target, labels};

impl ClusterView<'_> {
    /// Refuses unless the member is known to be safe to start.
    pub fn start_refusal(&self, member: &MemberView<'_>) -> Option<Refusal> {
        let (name, safety) = (member.label(), self.start_safety(member));
        let sentence = match &safety {
            StartSafety::Safe => return None,
            StartSafety::Unsafe { hazard, evidence } => {
                format!("{name} must not be started: {hazard} ({evidence})")
            }
            StartSafety::Unknown { doubt } => {
                format!("it is unknown whether {name} may be started: {doubt}")
            }
        };
        let refusal = |remedy: &str, command| {
            Refusal::new(RefusalId::StartUnsafe, &sentence, remedy).with_commands([command])
        };
        let (health, replace) = (
            self.commands().health_command(),
            self.replace_command(member, &[]),
        );
        Some(if let Some(repair) = safety.settings_repair(name) {
            refusal(&repair, health)
        } else if !self.may_start_members()
            || safety.hazard() == Some(Hazard::Ahead)
            || safety.doubt() == Some(&Doubt::History)
        {
            refusal(
                "Compare the files of all members first.",
                self.recover_dry_run_command(),
            )
        } else if safety.doubt().is_some() {
            let id = RefusalId::StartUnchecked;
            let start = self.restart_command(member).zip(id.override_flag());
            Refusal::new(id, &sentence, "Decide what to do with its data.").with_choices([
                Choice::new("Replace the member. Its data is set aside.", [replace]),
                Choice::new(
                    "Only if no member was wiped, restored or forced, start it anyway.",
                    start.map(|(it, flag)| it.overriding(flag)),
                ),
            ])
        } else if member.observed.answered() || member.listed().is_none() {
            refusal("The health report says what to do instead.", health)
        } else if self.activity(member) == Activity::Stopped {
            refusal("Replace it instead.", replace)
        } else {
            self.with_repair_precaution(member, refusal("Replace it instead.", replace))
        })
    }

    /// Refuses to interrupt a running member if the cluster may need it.
    pub fn interruption_blocker(&self, member: &MemberView<'_>) -> Option<Refusal> {
        let everyone = Candidate::new(self.clone(), Target::default());
        let others = Candidate::new(self.clone(), member.target());
        let is_needed = member.health.is_healthy();
        quorum::no_quorum_refusal(&everyone)
            .or_else(|| self.restart_blocker(member.id()))
            .or_else(|| self.peer_link_refusal().filter(|_| is_needed))
            .or_else(|| quorum::survivors_displaced(&others))
            .or_else(|| everyone.data_mismatch_refusal())
    }

    /// Returns the reason, if any, to refuse another restart of a member that a run has already changed. The
    /// member itself need not be healthy, because starting it may be what restores the quorum.
    pub fn restart_blocker(&self, id: MemberId) -> Option<Refusal> {
        let others = self.voters().filter(|it| it.id() != id);
        let down = labels(others.filter(|it| !it.health.is_healthy()));
        let is_healthy = self.member(id).is_some_and(|it| it.health.is_healthy());
        // Restarting an unhealthy member is safe if the quorum holds without it, or is certainly lost anyway.
        let cannot_break_quorum =
            self.quorum.healthy_voters >= self.quorum.quorum || self.quorum_is_lost();
        if down.is_empty() || (!is_healthy && cannot_break_quorum) {
            return self.access_refusal();
        }
        let sentence = format!(
            "a member serves nothing while it is restarted, and these are not healthy: {down}"
        );
        let refusal = Refusal::new(RefusalId::MemberUnhealthy, sentence, "Repair them first.");
        Some(refusal.with_commands([self.commands().health_command()]))
    }
}
