// SPDX-License-Identifier: Apache-2.0

//! Opens a new or an interrupted recovery.

use std::rc::Rc;

use base::error::ShownError;
use cli::system::ScratchDirectory;
use cluster::access::Settings;
use cluster::access::args::DockerHostArg;
use diagnosis::view::FileComparison;
use engine::journal::Run;
use engine::{Context, Environment, Failure, Kind, StepId};
use futures_util::future::join_all;
use model::Observation;
use planner::RefusalId;
use recovery::{Loss, Presence, Role};

use super::Recovery;
use super::build::programs::Programs;
use super::evidence::member::Member;
use super::record::{Choices, MemberRecord, Record};
use super::source::plan::Plan;

use crate::restart::Comparison;

impl Recovery {
    /// Plans a new recovery from the members' files, with any reasons to refuse. Changes nothing.
    pub async fn open(mut environment: Environment, choices: Choices) -> Result<Self, ShownError> {
        super::evidence::takeover::reach_replaced_nodes(&mut environment);
        let run = Run::new(Kind::Recover, "recovery");
        let record = Record {
            choices,
            step: StepId::Lock,
            stamp: run.stamp.clone(),
            ..Record::default()
        };
        let context = environment.context(environment.cluster(), run);
        let mut recovery = Self::observe(context, record).await?;
        recovery.make_plan().await?;
        Ok(recovery)
    }

    /// Opens an interrupted recovery.
    pub(crate) async fn reopen(
        mut environment: Environment,
        run: &Run,
        decisions: crate::Decisions<'_>,
    ) -> Result<Self, ShownError> {
        let mut record = Record::load(&run.folder)?;
        record
            .choices
            .destroyed
            .extend_from_slice(decisions.destroyed);
        // The earlier consent was for the source. It does not cover what old members have taken since.
        record.choices.accept_data_loss &=
            record.step < engine::StepId::Start && record.prepared.is_none();
        record.choices.accept_data_loss |= decisions.accept_data_loss;
        record.choices.auth_was_off |= decisions.auth_was_off;
        if let Some(path) = decisions.etcdutl {
            record.choices.etcdutl = Some(path.to_owned());
        }
        if let Some(path) = decisions.etcd_binary {
            record.choices.etcd_binary = Some(path.to_owned());
        }
        reach_nodes_of(run, &mut environment);
        let mut context = environment.context(environment.cluster(), run.clone());
        // Opening the journal locks out any other process that runs this recovery. Do that first,
        // because opening a node would take over that process's node helpers.
        context.open_journal()?;
        let members = record.members.clone();
        let mut recovery = Self::observe(context, record).await?;
        recovery.add_members(members).await?;
        recovery.check_destroyed(decisions.destroyed)?;
        recovery.check_not_superseded()?;
        Ok(recovery)
    }

    /// Reads every member's files for another operation.
    async fn survey_within(
        outer: &Context,
        observation: Observation,
        choices: Choices,
    ) -> Result<Self, Failure> {
        let run = Run::new(Kind::Recover, "comparison");
        let record = Record {
            stamp: run.stamp.clone(),
            choices,
            ..Record::default()
        };
        let mut context = Context::new(
            outer.cluster.clone_without_discovery(),
            outer.options.clone(),
            outer.printer,
            run,
        );
        context.cluster = Rc::clone(&outer.cluster);
        context.observation = observation;
        let mut recovery = Self::new(context, record)?;
        recovery.read_members().await?;
        Ok(recovery)
    }

    /// What a recovery from the member `source` would give up. It may use only one of that member's files.
    pub(crate) async fn preview(
        outer: &Context,
        observation: Observation,
        source: &str,
    ) -> Option<Vec<diff_report::Difference>> {
        let choices = Choices {
            source: Some(source.to_owned()),
            overwrite: true,
            ..Choices::default()
        };
        let recovery = Self::survey_within(outer, observation, choices)
            .await
            .ok()?;
        Some(
            recovery
                .gate()
                .preview(&mut recovery.evidence().ok()?)
                .await,
        )
    }

    /// Compares the members' files for an operation that wants to start members without a quorum.
    pub(crate) async fn compare_files(
        outer: &Context,
        observation: Observation,
    ) -> Result<Comparison, Failure> {
        let recovery = Self::survey_within(outer, observation, Choices::default()).await?;
        recovery.check_locks()?;
        let evidence = recovery.evidence()?;
        let blocker = evidence.blocker(/* accepts_data_loss */ false);
        let members = recovery.members.iter().zip(&evidence.candidates);
        let intact = members.filter(|(_, it)| it.is_intact && it.role == Role::Voter);
        let running = intact
            .clone()
            .filter(|(_, it)| it.presence == Presence::Running);
        let newest = evidence
            .needed_in_first_quorum()
            .and_then(|newest| intact.clone().find(|(_, it)| std::ptr::eq(*it, newest)));
        Ok(Comparison {
            needed_first: newest.map(|(it, _)| it.record.target.clone()),
            missing_votes: evidence.quorum().saturating_sub(running.count()),
            files: match blocker.map(|it| it.id) {
                Some(RefusalId::MembersIntact) => {
                    FileComparison::Intact(intact.map(|(it, _)| it.record.target.clone()).collect())
                }
                _ if evidence.is_split() => FileComparison::Differ,
                _ => FileComparison::NotMade,
            },
        })
    }

    /// Says why the planned recovery needs a decision of the operator, if it does.
    pub(crate) fn reason_to_ask(&self) -> Option<&'static str> {
        if self.plan.loss != Some(Loss::None) {
            return Some("the cluster must be recovered, and a loss of writes cannot be ruled out");
        }
        let leaves_one_out = self
            .members
            .iter()
            .any(|it| it.node.is_none() && it.record.role == Role::Voter);
        leaves_one_out.then_some(
            "the cluster must be recovered, which leaves out a member whose node was not reached",
        )
    }

    /// Selects no peers, because a recovery takes no lock in etcd and expects no quorum.
    async fn observe(mut context: Context, record: Record) -> Result<Self, ShownError> {
        context.observation = context.cluster.observe_fully().await?;
        Self::new(context, record)
    }

    fn new(context: Context, record: Record) -> Result<Self, ShownError> {
        let parent = context.options.snapshot_dir();
        Ok(Self {
            copy_directory: ScratchDirectory::create(&parent)
                .map_err(crate::member_files::files::local_error(&parent))?,
            resumed_in: context.has_begun().then_some(record.step),
            members: Vec::new(),
            full_comparisons: Vec::new(),
            snapshot_summary: None,
            earlier_restore: None,
            salvage: None,
            source: None,
            replayed_summary: None,
            programs: Programs::default(),
            plan: Plan::default(),
            context,
            record,
        })
    }

    /// Opens the node of each member, and appends the member even if its node is unreachable.
    pub(crate) async fn add_members(
        &mut self,
        records: Vec<MemberRecord>,
    ) -> Result<(), ShownError> {
        let opened = join_all(records.into_iter().map(|record| Member::open(self, record))).await;
        for member in opened {
            let mut member = member?;
            let position = self.members.len().to_string();
            member.files.directory = self.copy_directory.path.join(position);
            self.members.push(member);
        }
        Ok(())
    }

    pub(crate) fn member_index(&self, name: &str) -> Result<usize, ShownError> {
        self.members
            .iter()
            .position(|member| member.matches_name(name))
            .ok_or_else(|| {
                let names: Vec<_> = self.members.iter().map(Member::name).collect();
                let error = ShownError::usage(format!("no member \"{name}\" was found"))
                    .with_hint(format!(
                        "The names found are {}. A machine that is not in the member list is only found \
                         if `--ssh` or `--docker-host` reaches it.",
                        names.join(", ")
                    ));
                let nodes = self.context.cluster.settings().nodes.all().into_iter();
                let failures = nodes.filter_map(|node| node.machine.err());
                failures.fold(error, |error, failure| {
                    error.with_hint(format!("A node was not reached: {}", failure.message()))
                })
            })
    }

    /// Fails if `--destroyed` names an unknown member, or one whose node is reachable.
    pub(crate) fn check_destroyed(&self, names: &[String]) -> Result<(), ShownError> {
        for name in names {
            let member = &self.members[self.member_index(name)?];
            if member.node.is_some() {
                return Err(ShownError::usage(format!(
                    "the node of {name} is reachable, so it is not destroyed"
                ))
                .with_hint("omit `--destroyed` for this member"));
            }
            self.check_machine_is_silent(member)?;
        }
        Ok(())
    }

    pub(crate) fn is_destroyed(&self, member: &Member) -> bool {
        let destroyed = &self.record.choices.destroyed;
        destroyed.iter().any(|name| member.matches_name(name))
    }

    pub(crate) fn first_position(&self) -> usize {
        self.record.first
    }

    /// The member that restores the data and starts the new cluster. `first_position` is its index.
    pub(crate) fn first_member(&self) -> &Member {
        &self.members[self.record.first]
    }
}

/// Makes `environment` reach the nodes that the recovery `run` has locked, unless the user has given new
/// access flags.
pub(crate) fn reach_nodes_of(run: &Run, environment: &mut Environment) {
    if environment.options.access_flags == run.access_flags
        && let Ok(record) = Record::load(&run.folder)
    {
        pin_addresses(&mut environment.settings, &record.members);
    }
}

/// Replaces the ssh hosts, or Docker hosts with a pattern such as `{node}`, with the recorded addresses. Both
/// rely on discovery, and during a recovery neither etcd's member list nor Kubernetes shows all nodes.
fn pin_addresses(settings: &mut Settings, members: &[MemberRecord]) {
    let addresses = members.iter().filter_map(|m| m.address.as_deref());
    if !settings.ssh.is_empty() {
        settings.ssh = addresses
            .filter_map(|address| address.strip_prefix("ssh://")?.parse().ok())
            .collect();
    } else if settings.docker_hosts.iter().any(DockerHostArg::is_pattern) {
        let engines = addresses.map(|url| DockerHostArg {
            node: None,
            url: url.to_owned(),
        });
        settings.docker_hosts = engines.collect();
    }
}
