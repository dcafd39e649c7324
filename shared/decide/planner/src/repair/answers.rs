// SPDX-License-Identifier: Apache-2.0

//! The decisions that the operator can give to `repair`, and the work that each one allows.

use std::path::PathBuf;

use base::list::add_new;
use base::shell::quote;

use super::Work;
use crate::{KeptData, Plan, RefusalId, Task};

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

/// Each field is the flag of the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answers {
    pub keep: Option<String>,
    pub rejoin: Vec<String>,
    pub destroyed: Vec<String>,
    pub auth_was_off: bool,
    pub aside_dir: Option<String>,
    pub etcdutl: Option<PathBuf>,
    pub etcd_binary: Option<PathBuf>,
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
        self.etcdutl = other.etcdutl.clone().or(self.etcdutl.take());
        self.etcd_binary = other.etcd_binary.clone().or(self.etcd_binary.take());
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
            etcdutl,
            etcd_binary,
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
    pub fn allowing(work: &Work, plan: &Plan, healthy: &[&str]) -> Option<Self> {
        let mut answers = Self::default();
        match work {
            Work::Planned(_) => return None,
            Work::Keep(KeptData::Member { source, .. } | KeptData::Newest { source, .. }) => {
                answers.keep = Some(source.clone())
            }
            Work::Keep(KeptData::Cluster { replaced, .. }) => {
                answers.keep = Some(
                    holders_of_cluster_data(plan, healthy, replaced)
                        .next()?
                        .to_owned(),
                );
            }
            Work::Rejoin(member) => answers.rejoin.push(member.clone()),
            Work::RemoveDestroyed(member) => answers.destroyed.push(member.clone()),
        }
        Some(answers)
    }

    pub fn allows(&self, work: &Work, plan: &Plan, healthy: &[&str]) -> bool {
        match work {
            Work::Planned(_) => false,
            Work::Keep(KeptData::Member { source, .. } | KeptData::Newest { source, .. }) => {
                self.keep.as_ref() == Some(source)
            }
            Work::Keep(KeptData::Cluster { replaced, .. }) => {
                holders_of_cluster_data(plan, healthy, replaced)
                    .any(|it| self.keep.as_deref() == Some(it))
            }
            Work::Rejoin(member) => self.rejoin.contains(member),
            Work::RemoveDestroyed(member) => self.destroyed.contains(member),
        }
    }
}

/// The healthy members that no finding accuses of having other data.
fn holders_of_cluster_data<'a>(
    plan: &'a Plan,
    healthy: &'a [&'a str],
    replaced: &'a str,
) -> impl Iterator<Item = &'a str> {
    healthy.iter().copied().filter(move |&label| {
        let mut steps = plan.steps.iter().filter(|it| it.members == [label]);
        label != replaced
            && !steps.any(|it| matches!(it.operation(), Some((Task::Replace { .. }, _))))
    })
}
