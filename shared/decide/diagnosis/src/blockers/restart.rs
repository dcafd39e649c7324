// SPDX-License-Identifier: Apache-2.0

//! The reasons to refuse the start, the stop or the restart of a member.

use model::MemberId;
use planner::{Activity, Choice, Doubt, Hazard, Refusal, RefusalId, StartSafety};

use super::{Candidate, quorum};
use crate::view::{ClusterView, MemberView, Target, labels};

impl ClusterView<'_> {
    /// Refuses unless the member is known to be safe to start.
    pub fn start_refusal(&self, member: &MemberView<'_>) -> Option<Refusal> {
        // Only another start shows whether the fault of the last attempt is gone.
        let broken = self
            .start_chain_refusal(member)
            .filter(|it| it.id == RefusalId::CannotStart);
        if broken.as_ref().is_some_and(|it| it.override_flag.is_none()) {
            return broken;
        }
        // One that can be overridden comes last, so that it hides no other.
        self.data_elsewhere_refusal(member)
            .or_else(|| self.unsafe_start_refusal(member))
            .or(broken)
    }

    fn unsafe_start_refusal(&self, member: &MemberView<'_>) -> Option<Refusal> {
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
        let health = self.commands().health_command();
        let replace = self.replace_command(member, &[]);
        Some(if let Some(repair) = self.settings_repair(member) {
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

    /// Refuses a stop that could cost a quorum or data, or for which there is no reason.
    pub fn stop_refusal(&self, member: &MemberView<'_>) -> Option<Refusal> {
        use RefusalId::{DataInUse, QuorumWouldBeLost, TargetHealthy};
        let (safety, activity) = (self.start_safety(member), self.activity(member));
        let is_failing = matches!(activity, Activity::Restarting | Activity::Stopped);
        let may_run = !member.is_down() && activity != Activity::Paused;
        let is_spare = self.needs_no_unhealthy_voter();
        let takes_part = self.responding_members().any(|peer| {
            peer.leader() == Some(member.id()) || peer.observed.reports_connection_to(member.id())
        });
        // Its peers connect to its old id, but it has accepted no entry from them.
        let is_wiped = safety.hazard() == Some(Hazard::NewLog);
        let (id, why) = if self.duplicated_peer(member).is_some() {
            return None;
        } else if member.health.is_healthy() {
            (TargetHealthy, "it is healthy")
        } else if member.answers_as_listed {
            (TargetHealthy, "it responds as a member of this cluster")
        } else if member.displaced_database().is_some() {
            (
                DataInUse,
                "its data was deleted or moved, and only its process still has it",
            )
        // A crash loop connects to its peers for a moment at each start.
        } else if may_run && takes_part && !((is_failing || is_wiped) && is_spare) {
            (
                TargetHealthy,
                "the other members report that it takes part in the cluster",
            )
        } else if is_failing || safety.must_stay_stopped() {
            return None;
        } else if safety.hazard().is_none() {
            (TargetHealthy, "nothing shows that it endangers the cluster")
        } else if may_run && (member.observed.answered() || member.listed().is_none()) {
            (
                QuorumWouldBeLost,
                "it may serve the clients of another cluster",
            )
        } else if may_run && !is_spare {
            (QuorumWouldBeLost, "a quorum may depend on it")
        } else {
            return None;
        };
        let sentence = format!("{} must not be stopped: {why}", member.label());
        let remedy = "Check that you named the right member, and follow the health report's plan.";
        let mut refusal = Refusal::new(id, sentence, remedy);
        // The overrides of these ids belong to `node`.
        refusal.override_flag = None;
        Some(refusal.with_commands([self.commands().health_command()]))
    }

    /// Whether the healthy voters are a quorum, or the quorum is certainly lost anyway.
    fn needs_no_unhealthy_voter(&self) -> bool {
        self.quorum.healthy_voters >= self.quorum.quorum || self.quorum_is_lost()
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

    /// Refuses to take these members away together, unless the others are known to keep a quorum.
    pub(crate) fn absence_refusal(&self, members: &[&MemberView<'_>]) -> Option<Refusal> {
        let everyone = Candidate::new(self.clone(), Target::default());
        let stays = |it: &&MemberView<'_>| members.iter().all(|member| member.id() != it.id());
        let (healthy, down): (Vec<_>, Vec<_>) = self
            .voters()
            .filter(stays)
            .partition(|it| it.health.is_healthy());
        let shortfall = (healthy.len() < self.quorum.quorum).then(|| {
            let sentence = format!(
                "{} of {} voting members would be left, and a quorum needs {}",
                healthy.len(),
                self.quorum.voters,
                self.quorum.quorum
            );
            match down.is_empty() {
                true => Refusal::new(
                    RefusalId::SingleMember,
                    sentence,
                    "Save a snapshot, and expect the cluster to be unavailable meanwhile.",
                )
                .with_commands([self.commands().snapshot_command()]),
                false => Refusal::new(
                    RefusalId::QuorumWouldBeLost,
                    sentence,
                    format!("Repair {} first.", labels(down)),
                )
                .with_commands([self.commands().health_command()]),
            }
        });
        let others = Candidate::new(self.clone(), members.first()?.target());
        self.access_refusal()
            .or_else(|| quorum::no_quorum_refusal(&everyone))
            .or(shortfall)
            .or_else(|| self.peer_link_refusal())
            .or_else(|| quorum::survivors_displaced(&others))
    }

    /// Returns the reason, if any, to refuse another restart of a member that a run has already changed. The
    /// member itself need not be healthy, because starting it may be what restores the quorum.
    pub fn restart_blocker(&self, id: MemberId) -> Option<Refusal> {
        let others = self.voters().filter(|it| it.id() != id);
        let down = labels(others.filter(|it| !it.health.is_healthy()));
        let is_healthy = self.member(id).is_some_and(|it| it.health.is_healthy());
        if down.is_empty() || (!is_healthy && self.needs_no_unhealthy_voter()) {
            return self.access_refusal();
        }
        let sentence = format!(
            "a member serves nothing while it is restarted, and these are not healthy: {down}"
        );
        let refusal = Refusal::new(RefusalId::MemberUnhealthy, sentence, "Repair them first.");
        Some(refusal.with_commands([self.commands().health_command()]))
    }
}
