// SPDX-License-Identifier: Apache-2.0

//! Describes a cluster to the planner.

use model::{Distribution, ProcessKind, ProcessState, RunState};
use planner::{
    Activity, Command, Doubt, Effect, Hazard, Member, MemberIndex, Need, OpenRun, Quorum, Refusal,
    Remedy, Situation, StepKind, Task, precautions_for_repair,
};

use crate::view::{ClusterView, MemberView};

impl ClusterView<'_> {
    pub(crate) fn situation(&self) -> Situation {
        let members = self.members.iter().map(|member| Member {
            name: member.label().to_owned(),
            is_voter: member.is_voter(),
            activity: self.activity(member),
            safety: self.start_safety(member),
            start: self.start_command(member),
            stop: self
                .stop_command(member)
                .filter(|_| !self.is_better_left_enabled(member)),
            settings_repair: self.settings_repair(member),
        });
        let quorum = match self.may_start_members() {
            true => Quorum::Holds {
                tolerance: self.quorum.tolerance,
            },
            false if self.quorum_is_lost() => Quorum::Lost,
            false => Quorum::Unconfirmed,
        };
        Situation {
            members: members.collect(),
            quorum,
            has_diverged: self.has_diverged(),
            open_runs: self.open_runs(),
            check_again: self.commands().health_command(),
            compare_files: self.recover_dry_run_command(),
        }
    }

    pub(crate) fn index_of(&self, member: &MemberView<'_>) -> Option<MemberIndex> {
        let mut members = self.members.iter();
        members
            .position(|it| std::ptr::eq(it.observed, member.observed))
            .map(MemberIndex)
    }

    /// Declares that a remedy has `effect` on these members.
    pub(crate) fn effects<'v, 'm: 'v>(
        &self,
        effect: Effect,
        members: impl IntoIterator<Item = &'v MemberView<'m>>,
    ) -> Vec<(MemberIndex, Effect)> {
        members
            .into_iter()
            .filter_map(|it| Some((self.index_of(it)?, effect)))
            .collect()
    }

    pub(crate) fn replacement_effects(
        &self,
        member: &MemberView<'_>,
    ) -> Vec<(MemberIndex, Effect)> {
        [Effect::Stop, Effect::Start]
            .map(|effect| self.effects(effect, [member]))
            .concat()
    }

    /// Declares that a procedure cures these members, which also lets every silent member reach them.
    pub(crate) fn cure_effects<'v, 'm: 'v>(
        &self,
        members: impl IntoIterator<Item = &'v MemberView<'m>>,
    ) -> Vec<(MemberIndex, Effect)> {
        let mut effects = self.effects(
            Effect::Cure,
            members.into_iter().filter(|it| !it.health.is_healthy()),
        );
        if !effects.is_empty() {
            effects.extend(self.effects(
                Effect::Expose,
                self.members.iter().filter(|it| !it.observed.answered()),
            ));
        }
        effects
    }

    pub fn activity(&self, member: &MemberView<'_>) -> Activity {
        // A kubelet starts the pod again for as long as it has the manifest.
        let process = member.observed.process.as_ref();
        let has_supervisor = process.is_some_and(|it| it.is_kubelet_managed() && !it.has_stopped_manifest() && it.replica().is_none_or(|it| it.control != model::PodControl::Stopped))
// Docker starts its containers when it starts.
|| (process.is_some_and(|it| it.kind == ProcessKind::DockerContainer) && member.start_break().is_some_and(|found| found.fault == model::StartFault::RuntimeDown));
        match member.process_state() {
            _ if member.health.is_healthy() => Activity::Serving,
            _ if member.answers_as_listed => Activity::Waiting,
            _ if !member.observed.answered() && self.is_crash_looping(member) => {
                Activity::Restarting
            }
            _ if self.waits_for_quorum(member) => Activity::Waiting,
            ProcessState::Running => Activity::Silent,
            ProcessState::Paused => Activity::Paused,
            ProcessState::Exited | ProcessState::Created if !has_supervisor => Activity::Stopped,
            ProcessState::Exited | ProcessState::Created | ProcessState::Restarting => {
                Activity::Restarting
            }
            ProcessState::Unknown => Activity::Unknown,
        }
    }

    /// Returns our `restart` command if it can manage the member.
    pub(crate) fn restart_command(&self, member: &MemberView<'_>) -> Option<Command> {
        let process = member.observed.process.as_ref()?;
        let distribution = self.observation.distribution();
        let is_unit_understood = member.host().is_some_and(|it| {
            it.unit_forces_new_cluster.is_some() || it.unchecked_settings.is_some()
        });
        let is_manageable = (process.is_plain_container())
            || process.has_kubeadm_manifest()
            || (distribution.is_some_and(Distribution::restarts_pods_in_place)
                && process.node.is_some())
            || (self.is_plain_service(member)
                && (is_unit_understood || member.start_break().is_some()))
            || (distribution.is_some_and(Distribution::has_rancher_server)
                && member.is_seen_on_node());
        let members = vec![member.cli_name()];
        is_manageable.then(|| Command::run(Task::Restart { members }, &self.node_access(member)))
    }

    /// Whether a stop would only remove the evidence of why the member does not start. Its supervisor may not
    /// even be able to carry one out.
    fn is_better_left_enabled(&self, member: &MemberView<'_>) -> bool {
        member.start_break().is_some()
            && matches!(
                self.start_safety(member).doubt(),
                Some(Doubt::NoQuorum | Doubt::FilesUnread | Doubt::LogNotCompared)
            )
    }

    /// Returns our `stop` command if it would run, or else the supervisor's own.
    pub(crate) fn stop_command(&self, member: &MemberView<'_>) -> Option<Command> {
        if member.listed().is_some()
            && self.restart_command(member).is_some()
            && self.stop_refusal(member).is_none()
        {
            let stop = Task::Stop {
                member: member.cli_name(),
            };
            return Some(Command::run(stop, &self.node_access(member)));
        }
        Some(
            self.commands()
                .stop_command(member.observed.process.as_ref()?)?
                .into(),
        )
    }

    /// Says in one sentence how to correct the settings that forbid a start.
    pub(crate) fn settings_repair(&self, member: &MemberView<'_>) -> Option<String> {
        let safety = self.start_safety(member);
        // systemd always wants to reload a unit that it could not load.
        let is_invalid = member
            .start_break()
            .is_some_and(|found| found.fault == model::StartFault::UnitInvalid);
        if let Some(Doubt::Settings(why)) = safety.doubt().filter(|_| !is_invalid) {
            return Some(format!(
                "Remove what must not take effect from the settings of {}, such as force-new-cluster, \
                 and only then run `systemctl daemon-reload`, because they were not checked: {why}.",
                member.label()
            ));
        }
        (safety.hazard() == Some(Hazard::ForceFlag)).then(|| member.force_flag_repair())
    }

    /// Returns the command that starts or unpauses the member. It says nothing about whether that is safe.
    pub fn start_command(&self, member: &MemberView<'_>) -> Option<Command> {
        let process = member.observed.process.as_ref()?;
        self.restart_command(member)
            .or_else(|| Some(self.commands().start_unit_command(process)?.into()))
    }

    /// Returns a start that a refusal or a choice may print: it checks the member itself, or is known to be safe.
    pub(crate) fn safe_start_command(&self, member: &MemberView<'_>) -> Option<Command> {
        let (safety, command) = (self.start_safety(member), self.start_command(member)?);
        let is_checked = command.operation().is_some() && safety.hazard().is_none();
        (safety.is_safe() || is_checked).then_some(command)
    }

    /// Puts the planner's precautions before a refusal's advice to repair the member's node.
    pub fn with_repair_precaution(&self, member: &MemberView<'_>, refusal: Refusal) -> Refusal {
        let precautions = self
            .index_of(member)
            .map_or_default(|index| precautions_for_repair(&self.situation(), index));
        if precautions.is_empty() {
            return refusal;
        }
        let mut remedy = refusal.to_remedy();
        remedy.before.splice(..0, precautions);
        Refusal::from_remedy(refusal.id, refusal.sentence, remedy)
    }

    /// The runs in this machine's journals, and then those that only their locks on the nodes show.
    fn open_runs(&self) -> Vec<OpenRun> {
        let local = &self.observation.unfinished_runs;
        let recovery = self.observation.unfinished_recovery();
        let resume = |text: String, run| {
            Remedy::new(
                Need::Attention,
                [],
                text,
                [self.commands().resume_command(run)],
            )
        };
        let mut runs = Vec::from_iter(local.iter().map(|run| {
            let title = &run.title;
            let interrupted = resume(
                format!("Resume {title}, which is not finished. Do not start any member yourself."),
                &run.id,
            );
            let (kind, remedy) = match run.state {
                RunState::Interrupted => (StepKind::Automatic, interrupted),
                RunState::AwaitsOperator => (StepKind::Decision, interrupted),
                RunState::Running => {
                    let text = format!("Wait for {title}, which is still running.");
                    (
                        StepKind::Manual,
                        Remedy::new(
                            Need::Attention,
                            [],
                            text,
                            [self.commands().health_command()],
                        ),
                    )
                }
            };
            let mut members = self.members.iter();
            OpenRun {
                remedy,
                kind,
                member: members
                    .position(|it| Some(it.cli_name()) == run.member)
                    .map(MemberIndex),
                is_exclusive: recovery == Some(&run.id),
                needs_quorum: run.needs_quorum,
            }
        }));

        let of_members = self
            .members
            .iter()
            .filter_map(|it| Some((it.host()?.other_run.as_deref()?, self.index_of(it))));
        let locks = recovery
            .map(|run| (run, None))
            .into_iter()
            .chain(of_members);
        for (run, member) in locks.filter(|(run, _)| local.iter().all(|it| it.id != *run)) {
            let what = if member.is_some() {
                "An operation on this member"
            } else {
                "A recovery"
            };
            let text = format!(
                "{what} is not finished. Unless it is still running, resume it on the \
                                machine that started it, and do not start any member yourself."
            );
            let (remedy, is_exclusive) = (resume(text, run), member.is_none());
            runs.push(OpenRun {
                remedy,
                kind: StepKind::Decision,
                member,
                is_exclusive,
                needs_quorum: false,
            });
        }
        runs
    }
}
