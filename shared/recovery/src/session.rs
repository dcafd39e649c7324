// SPDX-License-Identifier: Apache-2.0

//! Opens a new or an interrupted recovery.

use base::error::ShownError;
use cli::output::Printer;
use cluster::access::Settings;
use cluster::access::args::DockerHostArg;
use diagnosis::model::Observation;
use diagnosis::recovery::Source;
use etcd_files::DbReport;
use futures_util::future::join_all;
use jiff::Timestamp;
use node::view::LockHolder;
use replacement::cluster::Cluster;
use replacement::journal::{Event, Journal, Run};
use replacement::options::Options;
use replacement::run::stamp;
use replacement::session::{new_token, who};

use crate::files::CopyDirectory;
use crate::member::Member;
use crate::programs::Programs;
use crate::record::{Choices, MemberRecord, Record};

/// One recovery, from its plan to its report.
pub struct Recovery {
    pub(crate) options: Options,
    pub(crate) printer: Printer,
    pub(crate) holder: LockHolder,
    pub(crate) record: Record,
    /// `None` until the user has agreed to the plan.
    pub(crate) journal: Option<Journal>,
    pub(crate) cluster: Cluster,
    pub(crate) observation: Observation,
    /// Members are only ever appended, because the record refers to them by position.
    pub(crate) members: Vec<Member>,
    pub(crate) copies: CopyDirectory,
    /// The check of `--snapshot`.
    pub(crate) snapshot: Option<DbReport>,
    pub(crate) source: Option<Source>,
    pub(crate) programs: Programs,
}

impl Recovery {
    /// Observes the cluster. Nothing is changed before [`execute`](Self::execute).
    pub async fn new(
        choices: Choices,
        options: Options,
        settings: Settings,
        printer: Printer,
    ) -> Result<Self, ShownError> {
        let record = Record {
            choices,
            stamp: stamp(Timestamp::now()),
            ..Record::default()
        };
        let run = format!("{}-recovery-{}", record.stamp, std::process::id());
        Self::open(run, record, options, settings, printer).await
    }

    /// Opens an interrupted recovery. `destroyed` names the machines that were lost since.
    pub async fn reopen(
        run: &Run,
        destroyed: &[String],
        options: Options,
        mut settings: Settings,
        printer: Printer,
    ) -> Result<Self, ShownError> {
        let journal = Journal::open(&options.runs()?, &run.run)?;
        let mut record = Record::load(&run.folder)?;
        record.choices.destroyed.extend_from_slice(destroyed);
        if options.access_flags == run.access_flags {
            pin_addresses(&mut settings, &record.members);
        }

        let mut recovery = Self::open(run.run.clone(), record, options, settings, printer).await?;
        recovery
            .add_members(recovery.record.members.clone())
            .await?;
        recovery.check_destroyed(destroyed)?;
        let token = recovery.holder.token.clone();
        journal.write(Event::Resumed {
            token,
            aside_dir: None,
            furthest: None,
        })?;
        recovery.journal = Some(journal);
        Ok(recovery)
    }

    async fn open(
        run: String,
        record: Record,
        options: Options,
        mut settings: Settings,
        printer: Printer,
    ) -> Result<Self, ShownError> {
        settings.helper.file.clone_from(&options.helper_binary);
        let cluster = Cluster::new(settings);
        let holder = LockHolder {
            run,
            who: who(),
            since: base::human::human_time(Timestamp::now()),
            token: new_token(),
        };
        Ok(Self {
            observation: cluster.observe_fully().await?,
            copies: CopyDirectory::create(&options.snapshot_dir, &holder.token)?,
            journal: None,
            members: Vec::new(),
            snapshot: None,
            source: None,
            programs: Programs::default(),
            options,
            printer,
            holder,
            record,
            cluster,
        })
    }

    pub(crate) async fn add_members(
        &mut self,
        records: Vec<MemberRecord>,
    ) -> Result<(), ShownError> {
        let opened = join_all(records.into_iter().map(|record| Member::open(self, record))).await;
        for member in opened {
            let mut member = member?;
            member.files.directory = self.copies.path.join(self.members.len().to_string());
            self.members.push(member);
        }
        Ok(())
    }

    pub(crate) fn position(&self, name: &str) -> Result<usize, ShownError> {
        self.members
            .iter()
            .position(|member| member.is_called(name))
            .ok_or_else(|| {
                let names: Vec<_> = self.members.iter().map(Member::name).collect();
                ShownError::usage(format!("there is no member \"{name}\""))
                    .hinted(format!("the members are {}", names.join(", ")))
            })
    }

    pub(crate) fn check_destroyed(&self, names: &[String]) -> Result<(), ShownError> {
        for name in names {
            if self.members[self.position(name)?].node.is_some() {
                return Err(ShownError::usage(format!(
                    "the node of {name} is reachable, so it is not destroyed"
                ))
                .hinted("omit `--destroyed` for this member"));
            }
        }
        Ok(())
    }

    pub(crate) fn is_destroyed(&self, member: &Member) -> bool {
        self.record
            .choices
            .destroyed
            .iter()
            .any(|name| member.is_called(name))
    }

    /// The first member of the new cluster.
    pub(crate) fn first(&self) -> &Member {
        &self.members[self.record.first]
    }

    /// The command line of `resume` or `rollback` for this recovery.
    pub fn command(&self, verb: &str) -> String {
        let overrides = self
            .options
            .overridden
            .iter()
            .filter_map(|id| id.override_flag());
        let flags = self
            .options
            .own_flags
            .iter()
            .map(String::as_str)
            .chain(overrides);
        let words: Vec<_> = ["kubectl etcd-replace", verb, &self.holder.run]
            .into_iter()
            .chain(flags)
            .collect();
        words.join(" ")
    }
}

/// Midway through a recovery, neither the member list nor the API server leads to all nodes.
fn pin_addresses(settings: &mut Settings, members: &[MemberRecord]) {
    let addresses = members
        .iter()
        .filter_map(|member| member.address.as_deref());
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
