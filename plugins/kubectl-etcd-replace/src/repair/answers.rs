// SPDX-License-Identifier: Apache-2.0

//! The decisions that the operator can give to `repair`, and the work that each one allows.

use base::list::add_new;
use base::shell::quote;
use clap::Args;
use diagnosis::report::Assessment;
use operations::recover;
use operations::repair::Work;
use planner::{Action, Choice, KeptData, Operation, RefusalId};

use crate::args::{ProgramArgs, node_directory};

/// The overrides that `repair` takes. None of them lets it lose or mix data, because they apply to every member.
pub const OVERRIDES: &[RefusalId] = &[
    RefusalId::VoterBesideOne,
    RefusalId::ProcessPaused,
    RefusalId::WouldFail,
    RefusalId::UnsafeRemoval,
    RefusalId::ImageVersionUnknown,
    RefusalId::NoRoom,
    RefusalId::ReferringContainers,
    RefusalId::HeldByAService,
    RefusalId::ComposeProject,
    RefusalId::CertificateAddress,
];

const HEADING: &str = "Answers (a repair that stops prints the command for each)";

#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct Answers {
    /// Keep the data of this member if the members' data differs. A loss that shows only later stops the repair again
    #[arg(long, value_name = "MEMBER", help_heading = HEADING)]
    pub keep: Option<String>,
    /// Add this member again, which was removed from the cluster (repeatable)
    #[arg(long, value_name = "MEMBER", help_heading = HEADING)]
    pub rejoin: Vec<String>,
    /// Declare that this member's machine will never start with its data again (repeatable)
    #[arg(long, value_name = "MEMBER", help_heading = HEADING)]
    pub destroyed: Vec<String>,
    /// State that etcd's authentication was off, if a salvage cannot read that from the files
    #[arg(long, help_heading = HEADING)]
    pub auth_was_off: bool,
    /// Move the old data of a replaced member to this directory on another disk of its node
    #[arg(long, value_name = "DIRECTORY", value_parser = node_directory, help_heading = HEADING)]
    pub aside_dir: Option<String>,
    #[command(flatten)]
    pub programs: ProgramArgs,
    #[arg(skip)]
    pub overridden: Vec<RefusalId>,
}

impl Answers {
    pub fn add(&mut self, other: &Self) {
        self.keep = other.keep.clone().or(self.keep.take());
        add_new(&mut self.rejoin, other.rejoin.iter().cloned());
        add_new(&mut self.destroyed, other.destroyed.iter().cloned());
        add_new(&mut self.overridden, other.overridden.iter().copied());
        self.auth_was_off |= other.auth_was_off;
        self.aside_dir = other.aside_dir.clone().or(self.aside_dir.take());
        if other.programs != ProgramArgs::default() {
            self.programs = other.programs.clone();
        }
    }

    /// The flags of `recover` that these answers stand for.
    pub fn for_recovery(&self) -> recover::Choices {
        recover::Choices {
            destroyed: self.destroyed.clone(),
            auth_was_off: self.auth_was_off,
            etcdutl: self.programs.etcdutl.clone(),
            etcd_binary: self.programs.etcd_binary.clone(),
            ..recover::Choices::default()
        }
    }

    /// The arguments of `kubectl etcd-replace`, quoted for a shell.
    pub fn arguments(&self) -> String {
        // No `..` here, so that a new answer cannot be forgotten.
        let Self {
            keep,
            rejoin,
            destroyed,
            auth_was_off,
            aside_dir,
            programs:
                ProgramArgs {
                    etcdutl,
                    etcd_binary,
                },
            overridden,
        } = self;
        let mut words = vec!["repair".to_owned()];
        for (flag, values) in [
            ("--keep", keep.as_slice()),
            ("--rejoin", rejoin),
            ("--destroyed", destroyed),
            ("--aside-dir", aside_dir.as_slice()),
        ] {
            words.extend(
                values
                    .iter()
                    .map(|value| format!("{flag} {}", quote(value))),
            );
        }
        for (flag, path) in [("--etcdutl", etcdutl), ("--etcd-binary", etcd_binary)] {
            if let Some(path) = path {
                words.push(format!("{flag} {}", quote(&path.to_string_lossy())));
            }
        }
        words.extend(auth_was_off.then(|| "--auth-was-off".to_owned()));
        let overrides = overridden.iter().filter_map(|id| id.override_flag());
        words.extend(overrides.map(str::to_owned));
        words.join(" ")
    }

    /// The answer that allows `work`. Any member of the running cluster stands for its data.
    pub fn allowing(work: &Work, assessment: &Assessment) -> Option<Self> {
        let mut answers = Self::default();
        match work {
            Work::Planned(_) => return None,
            Work::Keep(KeptData::Member { source, .. } | KeptData::Newest { source, .. }) => {
                answers.keep = Some(source.clone())
            }
            Work::Keep(KeptData::Cluster { replaced, .. }) => {
                answers.keep = Some(
                    holders_of_cluster_data(assessment, replaced)
                        .next()?
                        .to_owned(),
                );
            }
            Work::Rejoin(member) => answers.rejoin.push(member.clone()),
            Work::RemoveDestroyed(member) => answers.destroyed.push(member.clone()),
        }
        Some(answers)
    }

    pub fn allows(&self, work: &Work, assessment: &Assessment) -> bool {
        match work {
            Work::Planned(_) => false,
            Work::Keep(KeptData::Member { source, .. } | KeptData::Newest { source, .. }) => {
                self.keep.as_ref() == Some(source)
            }
            Work::Keep(KeptData::Cluster { replaced, .. }) => {
                holders_of_cluster_data(assessment, replaced)
                    .any(|it| self.keep.as_deref() == Some(it))
            }
            Work::Rejoin(member) => self.rejoin.contains(member),
            Work::RemoveDestroyed(member) => self.destroyed.contains(member),
        }
    }
}

/// The healthy members that no finding accuses of having other data.
fn holders_of_cluster_data<'a>(
    assessment: &'a Assessment,
    replaced: &'a str,
) -> impl Iterator<Item = &'a str> {
    let is_replaced = move |label: &str| {
        let mut steps = assessment
            .plan
            .steps
            .iter()
            .filter(|it| it.members == [label]);
        label == replaced
            || steps.any(|it| matches!(it.operation(), Some((Operation::Replace { .. }, _))))
    };
    let healthy = assessment
        .members
        .iter()
        .filter(|it| it.health.is_healthy());
    healthy
        .map(|it| it.label.as_str())
        .filter(move |label| !is_replaced(label))
}

/// What `repair` does if the operator picks `choice`, with the access flags. `None` if only the operator can do it.
pub fn work_of(choice: &Choice) -> Option<(Work, &[String])> {
    let changes = Vec::from_iter(choice.commands.iter().filter(|it| !it.is_read_only()));
    let [command] = changes[..] else { return None };
    match command.action() {
        Action::Keep { data, access_flags } => Some((Work::Keep(data.clone()), access_flags)),
        Action::RemoveDestroyed {
            member,
            access_flags,
        } => Some((Work::RemoveDestroyed(member.clone()), access_flags)),
        Action::Run {
            operation:
                Operation::Replace {
                    member,
                    also_remove,
                },
            access_flags,
        } if also_remove.is_empty() && choice.loses.is_none() => {
            Some((Work::Rejoin(member.clone()), access_flags))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;
    use crate::overrides::Overrides;

    #[test]
    fn a_printed_answer_is_read_back_whole() {
        let mut overridden = OVERRIDES.to_vec();
        overridden.sort();
        let answers = Answers {
            keep: Some("it's a name".to_owned()),
            rejoin: vec!["n1".to_owned(), "n3".to_owned()],
            destroyed: vec!["n4".to_owned()],
            auth_was_off: true,
            aside_dir: Some("/mnt/old data".to_owned()),
            programs: ProgramArgs {
                etcdutl: Some(env!("CARGO").into()),
                etcd_binary: Some(env!("CARGO").into()),
            },
            overridden,
        };
        let words = shlex::split(&format!("x {}", answers.arguments())).unwrap();
        let matches = crate::app::command().try_get_matches_from(words).unwrap();
        let (_, matches) = matches.subcommand().unwrap();
        let overridden = Overrides::from_arg_matches(matches).unwrap().given;
        assert_eq!(
            Answers {
                overridden,
                ..Answers::from_arg_matches(matches).unwrap()
            },
            answers
        );
    }

    #[test]
    fn no_override_of_repair_gives_up_data() {
        for flag in [
            "--even-if-more-data",
            "--even-if-unchecked",
            "--even-if-not-compared",
            "--even-if-healthy",
            "--even-if-other-cluster",
        ] {
            assert!(
                crate::app::command()
                    .try_get_matches_from(["x", "repair", flag])
                    .is_err(),
                "{flag}"
            );
        }
    }
}
