// SPDX-License-Identifier: Apache-2.0

//! Checks the effects of a repair that the operator carries out. This is the only start check of a plan.

use crate::{
    Activity, Doubt, Effect, Hazard, Member, MemberIndex, Need, Quorum, Remedy, Situation,
};

/// What must happen before a repair.
#[derive(Default)]
pub(crate) struct Guard {
    /// The steps that keep members from starting or reconnecting.
    pub precautions: Vec<(MemberIndex, Remedy)>,
    /// The members that the precautions stop.
    pub stopped: Vec<MemberIndex>,
    /// The members that may start or reconnect although nothing shows that this is safe.
    unchecked: Vec<(String, Doubt)>,
    /// Why the repair must not be made yet.
    pub objection: Option<String>,
    /// Whether the operator has to find another way, because waiting does not make this repair safe.
    pub needs_other_repair: bool,
}

impl Guard {
    pub fn new(situation: &Situation, effects: &[(MemberIndex, Effect)]) -> Self {
        let mut guard = Self::default();
        for &(index, effect) in effects {
            match effect {
                Effect::Stop => {}

                Effect::Start => guard.check_start(index, &situation[index]),
                Effect::Cure | Effect::Expose => guard.check_exposure(index, &situation[index]),
            }
        }
        guard.objection = guard
            .objection
            .take()
            .or_else(|| quorum_objection(situation, effects));
        guard
    }

    /// Like `new`, for a repair of one member's node. If that member would start unchecked, it is stopped
    /// instead, so that `restart` can check it afterwards. Stopping a crash loop costs nothing.
    pub fn for_node(
        situation: &Situation,
        index: MemberIndex,
        effects: &[(MemberIndex, Effect)],
    ) -> Self {
        let (mut guard, member) = (Self::new(situation, effects), &situation[index]);
        if let Some(((name, doubt), stop)) = guard.unchecked.first().zip(member.stop.clone())
            && member.activity == Activity::Restarting
            && member.checked_start().is_some()
            && !effects.contains(&(index, Effect::Start))
        {
            let text = format!(
                "Stop {name}, because it would start by itself after the repair, and {doubt}."
            );
            guard.add_precaution(
                index,
                Remedy::new(Need::Attention, [(index, Effect::Stop)], text, [stop]),
            );
            guard.unchecked.clear();
        }
        guard
    }

    fn check_start(&mut self, index: MemberIndex, member: &Member) {
        let name = &member.name;
        if member.safety.must_stay_stopped() {
            self.check_exposure(index, member);
        }
        if let Some(repair) = member.settings_repair.clone() {
            self.objection = Some(repair);
        } else if let Some(doubt) = member.safety.doubt_before_repair(member.activity) {
            self.add_doubt(member, doubt);
        } else if let Some(hazard) = member.safety.hazard()
            // These members exit at once, or cannot start at all.
            && ![Hazard::Damaged, Hazard::Blocked].contains(&hazard)
        {
            self.needs_other_repair = true;
            self.objection = Some(format!(
                "Correct the fault without starting {name}, or replace that member first, because \
                 {hazard}."
            ));
        }
    }

    fn check_exposure(&mut self, index: MemberIndex, member: &Member) {
        let (name, activity) = (&member.name, member.activity);
        if activity == Activity::Serving {
            return;
        }
        if let Some(precaution) =
            keep_stopped(index, member).filter(|_| member.safety.must_stay_stopped())
        {
            if precaution.commands.is_empty() && activity == Activity::Silent {
                self.objection = Some(format!("The repair must wait until {name} is stopped."));
            }
            self.add_precaution(index, precaution);
        } else if let Some(repair) = member.settings_repair.clone() {
            // Settings matter only at a start, but this verdict leaves open whether the data fits.
            match (activity, &member.stop) {
                (Activity::Restarting, Some(stop)) => {
                    let text =
                        format!("Stop {name}, because it would start by itself after the repair.");
                    self.add_precaution(
                        index,
                        Remedy::new(
                            Need::Attention,
                            [(index, Effect::Stop)],
                            text,
                            [stop.clone()],
                        )
                        .then(repair),
                    )
                }
                (Activity::Restarting, None) => self.objection = Some(repair),
                (Activity::Stopped | Activity::Paused, _) => {
                    self.add_precaution(index, Remedy::new(Need::Attention, [], repair, []))
                }
                _ => self.add_doubt(member, member.safety.doubt().unwrap_or(&Doubt::History)),
            }
        } else if let Some(doubt) = member.safety.doubt_before_repair(activity)
            && !matches!(activity, Activity::Stopped | Activity::Paused)
        {
            self.add_doubt(member, doubt);
        }
    }

    fn add_precaution(&mut self, index: MemberIndex, precaution: Remedy) {
        if self.precautions.iter().any(|(other, _)| *other == index) {
            return;
        }
        if !precaution.commands.is_empty() {
            self.stopped.push(index);
        }
        self.precautions.push((index, precaution));
    }

    fn add_doubt(&mut self, member: &Member, doubt: &Doubt) {
        if self.unchecked.iter().all(|(name, _)| *name != member.name) {
            self.unchecked.push((member.name.clone(), doubt.clone()));
        }
    }

    /// States what the operator must know to be true before the repair.
    pub fn condition(&self) -> Option<String> {
        let (_, doubt) = self.unchecked.first()?;
        let names = Vec::from_iter(self.unchecked.iter().map(|(name, _)| name.as_str())).join(", ");
        let condition = match self
            .unchecked
            .iter()
            .all(|(_, doubt)| *doubt == Doubt::LogNotCompared)
        {
            // Their own files were read, and show no wipe, restore or forced start.
            true => "the running members were not set back to older data",
            false => "no member was wiped, restored or forced",
        };
        Some(format!(
            "Continue only if {condition}, because {doubt}. Otherwise, first keep {names} from \
             running."
        ))
    }
}

/// Says why a member must not start, and stops it if it could. Returns `None` if no hazard is known.
pub(crate) fn keep_stopped(index: MemberIndex, member: &Member) -> Option<Remedy> {
    let warning = format!("Do not start {}: {}.", member.name, member.safety.hazard()?);
    if member.activity == Activity::Stopped {
        return Some(Remedy::new(Need::Attention, [], warning, []));
    }
    let action = match (&member.stop, member.activity) {
        (Some(_), Activity::Paused) => "End its process without unpausing it.",
        (Some(_), _) => "Stop it before you change anything else.",
        (None, Activity::Restarting) => {
            "Keep the kubelet from starting it before you change anything else."
        }
        (None, _) => {
            "Before you change anything else, keep it from restarting and end its process."
        }
    };
    let effects = member.stop.iter().map(|_| (index, Effect::Stop));
    Some(Remedy::new(
        Need::Attention,
        effects,
        format!("{warning} {action}"),
        member.stop.clone(),
    ))
}

/// Objects to interrupting a voter on which the quorum depends while another is down.
fn quorum_objection(situation: &Situation, effects: &[(MemberIndex, Effect)]) -> Option<String> {
    let has = |index, effect| effects.contains(&(index, effect));
    let (serving, down): (Vec<_>, Vec<_>) = situation
        .voters()
        .partition(|(_, it)| it.activity == Activity::Serving);
    let interrupts = serving
        .iter()
        .any(|(index, _)| has(*index, Effect::Start) || has(*index, Effect::Stop));
    // A procedure begins with the running members that it cures, which then stand in for the others.
    let gains_voter = down.iter().any(|(index, member)| {
        has(*index, Effect::Cure)
            && member.activity == Activity::Silent
            && member.safety.hazard().is_none()
    });
    let has_no_spare = matches!(situation.quorum, Quorum::Holds { tolerance: ..=0 });
    let names = Vec::from_iter(down.iter().map(|(_, member)| member.name.as_str())).join(", ");
    (interrupts && has_no_spare && !gains_voter && !down.is_empty()).then(|| {
        format!(
            "First bring back {names}, because the repair restarts etcd, which would \
                          interrupt the quorum."
        )
    })
}

/// Returns what must precede a refusal's advice to repair a member's node.
pub fn precautions_for_repair(situation: &Situation, member: MemberIndex) -> Vec<Remedy> {
    let guard = Guard::new(situation, &[(member, Effect::Cure)]);
    let condition = guard
        .condition()
        .map(|text| Remedy::new(Need::Attention, [], text, []));
    let precautions = guard.precautions.into_iter().map(|(_, remedy)| remedy);
    precautions.chain(condition).collect()
}
