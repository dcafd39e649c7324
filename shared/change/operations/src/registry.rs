// SPDX-License-Identifier: Apache-2.0

//! Reopens an unfinished run (one execution of an operation) for the commands `resume` and `rollback`.

use std::path::Path;

use base::error::ShownError;
use engine::command::Continuation;
use engine::interrupt::cancel_on_interrupt;
use engine::journal::Run;
use engine::{Environment, Kind, Operation, command};

use crate::defrag::Defrag;
use crate::move_leader::LeadershipTransfer;
use crate::recover::Recovery;
use crate::remove::Removal;
use crate::replace::Replacement;
use crate::replace::promote::Promotion;
use crate::restart::Restart;
use crate::stop::Stop;
use crate::undelete::Undeletion;

pub struct Unfinished<'a> {
    /// The argument of `resume` or `rollback`: a run's id, or the name of its member.
    pub name: &'a str,
    /// `None` if this machine has no journal of the run. A replacement can still be continued, because it
    /// also keeps a record on the member's node.
    pub run: Option<&'a Run>,
    pub decisions: Decisions<'a>,
}

/// What the user has decided since the run began. A resumed recovery reads the files again, and can then
/// need a consent that its plan did not ask for.
#[derive(Clone, Copy, Default)]
pub struct Decisions<'a> {
    /// The members whose machines are gone.
    pub destroyed: &'a [String],
    pub accept_data_loss: bool,
    pub auth_was_off: bool,
    pub etcdutl: Option<&'a Path>,
    pub etcd_binary: Option<&'a Path>,
}

/// Opens and runs an operation of any type.
pub(crate) trait Driver {
    type Output;

    async fn drive<O: Operation>(
        self,
        open: impl Future<Output = Result<O, ShownError>>,
    ) -> Result<Self::Output, ShownError>;
}

impl Driver for Continuation {
    type Output = u8;

    async fn drive<O: Operation>(
        self,
        open: impl Future<Output = Result<O, ShownError>>,
    ) -> Result<u8, ShownError> {
        let mut operation = cancel_on_interrupt(open).await?;
        match self {
            Self::Resume => command::resume(&mut operation).await,
            Self::RollBack { yes } => command::roll_back(&mut operation, yes).await,
        }
    }
}

impl Unfinished<'_> {
    /// Resumes the run or rolls it back, and returns the exit code.
    pub async fn resume_or_roll_back(
        self,
        environment: Environment,
        continuation: Continuation,
    ) -> Result<u8, ShownError> {
        // The continuation affects how the run is opened, and is also the `Driver` that runs it.
        let driver = continuation;
        self.reopen(environment, continuation, driver).await
    }

    /// Opens the run as the operation that began it, and passes that operation to `driver`.
    pub(crate) async fn reopen<D: Driver>(
        self,
        mut environment: Environment,
        continuation: Continuation,
        driver: D,
    ) -> Result<D::Output, ShownError> {
        let Self {
            name,
            run,
            decisions,
        } = self;
        if (decisions.accept_data_loss || decisions.auth_was_off)
            && run.is_none_or(|run| run.operation != Kind::Recover)
        {
            return Err(ShownError::usage(
                "`--accept-data-loss` and `--auth-was-off` only apply to a recovery",
            ));
        }
        let destroyed = decisions.destroyed;
        if !destroyed.is_empty()
            && run.is_none_or(|run| ![Kind::Recover, Kind::Remove].contains(&run.operation))
        {
            return Err(ShownError::usage(
                "`--destroyed` only applies to a recovery or a removal",
            ));
        }
        // `name` has the form of a recovery's run id, but this machine has no journal of it.
        if let Some(stamp) = base::stamp::of_recovery(name).filter(|_| run.is_none()) {
            // A recovery keeps no record on the nodes, so another machine cannot take it over.
            let message = format!("this machine has no journal of an unfinished recovery {name}");
            return Err(ShownError::usage(message).with_hint(format!(
                "Run this command as the user and on the machine that started it. If that journal is lost, \
                 make sure that the recovery is no longer running, and abandon it:\n  {}\n\
                 If the recovered cluster was never started and a node has member.before-{stamp}, that is \
                 its old data. Move any `member` aside and rename that directory to `member` before you recover again. \
                 Docker containers then keep the restart policy `no`. Afterwards, set your usual policy on the running etcd containers only.",
                environment.options.abandon_command(name),
            )));
        }
        if continuation != Continuation::Resume {
            // A rollback reads nothing from `--aside-dir`, which may be gone.
            environment.options.aside_dir = None;
        }
        match run.map(|run| (run.operation, run)) {
            None | Some((Kind::Replace, _)) => {
                // Without the journal, the run's record is on the node of the member that its id names.
                let Some((_, member)) = base::stamp::split_run(name).filter(|_| run.is_none())
                else {
                    return driver
                        .drive(Replacement::reopen(environment, name, continuation))
                        .await;
                };
                let abandon = environment.options.abandon_command(name);
                let take_over = async {
                    match Replacement::reopen(environment, member, continuation).await {
                        // Other operations keep no record, and a replacement has none before `save`.
                        Err(error) if error.kind() == base::error::Kind::Usage => {
                            Err(error.with_hint(format!(
                                "This machine has no journal of run {name}. Continue it on the machine that \
                                 started it. Only if it has ended and cannot be continued, abandon it:\n  $ {abandon}"
                            )))
                        }
                        result => result,
                    }
                };
                driver.drive(take_over).await
            }
            Some((Kind::Remove, run)) => {
                let removal = Removal::reopen(environment, run, destroyed);
                driver.drive(removal).await
            }
            Some((Kind::Defrag, run)) => driver.drive(Defrag::reopen(environment, run)).await,
            Some((Kind::MoveLeader, run)) => {
                driver
                    .drive(LeadershipTransfer::reopen(environment, run))
                    .await
            }
            Some((Kind::Restart, run)) => driver.drive(Restart::reopen(environment, run)).await,
            Some((Kind::Stop, run)) => driver.drive(Stop::reopen(environment, run)).await,
            Some((Kind::Undelete, run)) => {
                driver
                    .drive(Box::pin(Undeletion::reopen(environment, run, continuation)))
                    .await
            }
            Some((Kind::Promote, run)) => driver.drive(Promotion::reopen(environment, run)).await,
            Some((Kind::Recover, run)) => {
                let recovery = Recovery::reopen(environment, run, decisions);
                driver.drive(recovery).await
            }
        }
    }
}
