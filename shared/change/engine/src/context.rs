// SPDX-License-Identifier: Apache-2.0

//! A *run* is one execution of an operation, recorded in a journal. It spans several processes if it is
//! resumed. [`Environment`] finds or creates a run, and [`Context`] holds the run's state.

mod election;
mod lease;
mod local_lock;
mod locks;
mod node_locks;
mod peers;

use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::rc::Rc;
use std::time::{Duration, Instant};

use base::error::ShownError;
use base::plugin::Plugin;
use base::retry::RETRY_PAUSE;
use base::stop_flag::StopFlag;
use cli::output::Printer;
use cluster::access::Settings;
use diagnosis::view::Target;
use indicatif::ProgressBar;
use jiff::Timestamp;
use member_manager::MemberManager;
use member_manager::view::LockHolder;
use model::Observation;

use self::lease::Lease;
use self::peers::Peers;
use crate::StepId;
use crate::progress::{Detail, Progress, Remark};
use crate::{Cluster, Failure, Kind, Options};
use journal::{Event, Journal, Run, load_runs};

/// The flags and the printer with which a command opens an operation.
#[derive(Clone)]
pub struct Environment {
    pub options: Options,
    pub settings: Settings,
    pub printer: Printer,
}

impl Environment {
    pub fn cluster(&self) -> Cluster {
        let mut settings = self.settings.clone();
        settings.helper.file = self.options.choices.helper_binary.clone();
        Cluster::new(settings)
    }

    pub fn context(&self, cluster: Cluster, run: Run) -> Context {
        Context::new(cluster, self.options.clone(), self.printer, run)
    }

    /// The context of a run that may talk to every healthy voter of `observation`.
    pub fn observed(&self, cluster: Cluster, run: Run, observation: Observation) -> Context {
        let mut context = self.context(cluster, run);
        context.adopt(observation, &Target::default());
        context
    }

    /// Returns the unfinished runs of one operation, the newest first.
    pub fn unfinished_runs(&self, operation: Kind) -> Result<Vec<Run>, ShownError> {
        let mut runs = load_runs(&self.options.runs_dir)?;
        runs.retain(|run| run.operation == operation && run.is_unfinished());
        Ok(runs)
    }

    /// Returns the unfinished run with the same operation, cluster and member ID as `new`, or else `new`.
    pub fn resume_or_begin(&self, new: Run) -> Result<Run, ShownError> {
        let mut runs = self.unfinished_runs(new.operation)?.into_iter();
        let earlier = runs.find(|run| run.cluster == new.cluster && run.old_id == new.old_id);
        Ok(earlier.unwrap_or(new))
    }

    /// Restores the `--ssh` flag that [`Options::remember_node`] appended to the flags of `run`.
    /// Does nothing if the user now passes different access flags than when the run began.
    pub fn add_ssh_destination_of(&mut self, run: &Run) {
        if let Some((last_flag, original_flags)) = run.access_flags.split_last()
            && original_flags == self.options.access_flags
            && let Some(destination) = last_flag.strip_prefix("--ssh ")
        {
            self.settings
                .ssh
                .extend(destination.trim_matches('\'').parse().ok());
        }
    }
}

/// The journal, locks, observation and progress display of a run.
pub struct Context {
    pub cluster: Rc<Cluster>,
    pub options: Options,
    pub printer: Printer,
    pub stop: StopFlag,
    /// The members as last observed. It has none before the first observation.
    pub observation: Observation,
    /// The other run that held the lock in etcd at [`Self::read_lock`].
    pub foreign_lock: Option<LockHolder>,
    /// Identifies this process in the lock in etcd and in the lock file on the node.
    pub lock_holder: LockHolder,
    /// The node on which the lock file is written. An operation that changes one node sets this.
    pub node: Option<Rc<dyn MemberManager>>,
    pub(crate) progress: Rc<Progress>,
    /// The members through which the run talks to the cluster. `adopt` selects them.
    pub(crate) peers: Peers,
    /// The lease of the lock in etcd.
    pub(crate) lease: Rc<Lease>,
    pub(crate) is_locked: bool,
    /// Whether the node's disk was too full for this process to write the lock file.
    pub(crate) lacks_lock_file: bool,
    /// The lock file on this machine, for a run that may be unable to write the lock in etcd.
    pub(crate) local_lock: Option<cli::system::Lock>,
    /// Whether the run takes the vote of a working member away for a while.
    pub interrupts_members: bool,
    /// The nodes with a lock file that stands in for the lock in etcd.
    pub(crate) locked_nodes: RefCell<Vec<Rc<dyn MemberManager>>>,
    /// Whether the current step may have changed something. The user is told so if the step is refused.
    pub(crate) may_have_changed: Cell<bool>,
    /// When the quorum was first seen to be missing. It limits the total wait for an election.
    pub(crate) no_quorum_since: Cell<Option<Instant>>,

    /// If this run is a step of another, the name with which the user resumes that outer run.
    outer_run: Option<String>,
    observed_at: Option<Instant>,
    run: RefCell<Run>,
    journal: Option<Journal>,
}

impl Context {
    /// Creates the context of a new run, or of an unfinished one that is resumed.
    pub fn new(cluster: Cluster, mut options: Options, printer: Printer, mut run: Run) -> Self {
        let runs_dir = journal::directory_with(&options.runs_dir, &run.run);
        run.folder = runs_dir.join(&run.run);
        if runs_dir != options.runs_dir {
            // The run has to find the snapshots that it has already saved.
            options
                .choices
                .snapshot_dir
                .get_or_insert(runs_dir.with_file_name("snapshots"));
        }
        let settings = cluster.settings();
        if options.access_flags == settings.flags {
            // An undeletion writes to the context's API server, whichever flags lead to etcd.
            if run.operation == Kind::Undelete {
                options
                    .access_flags
                    .clone_from(&settings.flags_with_context);
            } else if let Some(flags) = cluster
                .flags()
                .filter(|it| *it == settings.flags_with_context)
            {
                options.access_flags = flags;
            }
        }
        let since = run.begun_at.unwrap_or_else(Timestamp::now);
        Self {
            lock_holder: LockHolder {
                run: run.run.clone(),
                who: run.who.clone(),
                since: since.to_string(),
                // The standard library seeds this hasher from the system's random numbers.
                token: format!("{:016x}", RandomState::new().build_hasher().finish()),
            },
            cluster: Rc::new(cluster),
            progress: Rc::new(Progress::new(
                match options.choices.repair.is_some() && !base::log::is_enabled() {
                    true => Detail::Phases,
                    false => Detail::EachStep,
                },
            )),
            options,
            printer,
            stop: StopFlag::default(),
            observation: Observation::default(),
            foreign_lock: None,
            node: None,
            peers: Peers::default(),
            lease: Rc::default(),
            is_locked: false,
            lacks_lock_file: false,
            local_lock: None,
            interrupts_members: false,
            locked_nodes: RefCell::default(),
            may_have_changed: Cell::default(),
            no_quorum_since: Cell::default(),
            outer_run: None,
            observed_at: None,
            run: RefCell::new(run),
            journal: None,
        }
    }

    /// The context of an operation that runs as one step of this run, with a journal of its own.
    pub fn nested(&self, cluster: Cluster, options: Options, mut run: Run) -> Self {
        // `tokens` identifies the processes whose locks a run may take over. Include the outer run's.
        run.tokens.extend(self.run().tokens);
        Self {
            lock_holder: self.lock_holder.clone(),
            stop: self.stop.clone(),
            progress: Rc::clone(&self.progress),
            outer_run: Some(self.resume_name()),
            ..Self::new(cluster, options, self.printer, run)
        }
    }

    /// Returns the state of this run according to its journal, including the events of this process.
    pub fn run(&self) -> Run {
        self.run.borrow().clone()
    }

    /// Lets the caller fill in a new run. Changes made after the run has begun do not reach the journal.
    pub fn run_mut(&mut self) -> &mut Run {
        self.run.get_mut()
    }

    /// Whether the run has a journal, here or on the machine that started it.
    pub fn has_begun(&self) -> bool {
        self.run.borrow().begun_at.is_some()
    }

    pub fn has_done(&self, step: StepId, member: Option<String>) -> bool {
        self.run.borrow().done.contains(&(step, member))
    }

    /// Opens and locks the journal. Refuses if another process has it open, or wrote to it after it was read.
    pub fn open_journal(&mut self) -> Result<(), ShownError> {
        if self.journal.is_some() {
            return Ok(());
        }
        let run = self.run();
        if let Some((recorded, reached)) = run
            .site
            .as_ref()
            .zip(self.cluster.site())
            .filter(|(recorded, reached)| *recorded != reached)
        {
            return Err(ShownError::refused(format!("{} is unfinished at {recorded}, but these flags reach {reached}, which may be another cluster with the same ids", run.title()))
        .with_hint(format!("finish that run with its own flags:\n  {}", Plugin::Replace.line_with(&format!("resume {}", run.run), &run.access_flags))));
        }
        let journal = Journal::open(&self.options.runs_dir, &self.lock_holder.run)?;
        let (run, stored_run) = (self.run.get_mut(), Run::load(journal.directory()));
        // `last_at` is the time of the last entry in this machine's journal, if there is one.
        // The user may have resumed the run in another terminal while this one showed a prompt.
        if run.last_at.is_some() && run.last_at != stored_run.as_ref().and_then(|run| run.last_at) {
            return Err(ShownError::refused(format!(
                "another process has worked on {} since this command checked it",
                run.title()
            ))
            .with_hint("run the command again to check the current state"));
        }
        if let Some(stored_run) = stored_run {
            run.last_at = stored_run.last_at;
            run.tokens.extend(stored_run.tokens);
        }
        self.journal = Some(journal);
        Ok(())
    }

    /// Records that this process works on the run: `Begun` in a new journal, or else `Resumed`.
    pub(crate) fn begin(&self) -> Result<(), ShownError> {
        let (run, options) = (self.run(), &self.options);
        let (token, aside_dir) = (self.lock_holder.token.clone(), options.aside_dir.clone());
        let (choices, furthest) = (Some(Box::new(options.choices.clone())), run.furthest);
        self.write_event(match run.last_at {
            Some(_) => Event::Resumed {
                token,
                aside_dir,
                furthest,
                choices,
            },
            None => Event::Begun {
                run: run.run,
                operation: Some(run.operation),
                who: run.who,
                member: run.member,
                named: run.named,
                cluster: run.cluster,
                old_id: run.old_id,
                survivors: run.survivors,
                place: run.place,
                site: self.cluster.site(),
                stamp: run.stamp,
                access_flags: options.access_flags.clone(),
                aside_dir,
                token,
                furthest,
                choices,
            },
        })
    }

    pub fn journal(&self) -> Result<&Journal, ShownError> {
        let closed = || ShownError::failed("nothing may be changed before the journal is open");
        self.journal.as_ref().ok_or_else(closed)
    }

    /// Appends an event to the journal, syncs the file, and updates the state that `run` returns.
    pub fn write_event(&self, event: Event) -> Result<(), ShownError> {
        let entry = self.journal()?.write(event)?;
        self.run.borrow_mut().apply(&entry);
        Ok(())
    }

    pub fn is_nested(&self) -> bool {
        self.outer_run.is_some()
    }

    fn resume_name(&self) -> String {
        let own_name = || self.run().resume_name().to_owned();
        self.outer_run.clone().unwrap_or_else(own_name)
    }

    pub fn continue_command(&self) -> String {
        match self.options.choices.repair {
            Some(_) => self.options.command("repair"),
            None => self.resume_command(),
        }
    }

    pub fn resume_command(&self) -> String {
        self.options.resume_command(&self.resume_name())
    }

    pub fn rollback_command(&self) -> String {
        self.options.rollback_command(&self.resume_name())
    }

    /// Fails if the user has pressed Ctrl-C.
    pub fn check_stop(&self) -> Result<(), ShownError> {
        (!self.stop.is_set()).ok_or_else(|| Failure::Stopped.into_error())
    }

    /// Waits for Ctrl-C and returns its error. Callers race this against a long transfer.
    pub async fn until_stopped(&self) -> ShownError {
        loop {
            if let Err(error) = self.check_stop() {
                return error;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits before a retry, and selects another member for the next request. Fails on Ctrl-C.
    pub async fn pause(&self) -> Result<(), ShownError> {
        self.pause_for(RETRY_PAUSE).await
    }

    pub(crate) async fn pause_for(&self, duration: Duration) -> Result<(), ShownError> {
        self.check_stop()?;
        self.peers.rotate();
        tokio::time::sleep(duration).await;
        self.check_stop()
    }

    /// Says what the current step is waiting for, until the returned bar is dropped. With a length in
    /// bytes, a terminal shows a bar instead of a spinner.
    pub fn progress(&self, message: &str, length: Option<u64>) -> ProgressBar {
        self.progress.show(self.printer.progress(message, length))
    }

    /// Prints a warning without disturbing the progress bar.
    pub fn warn(&self, text: &str) {
        self.progress
            .show_remark(self.printer, Remark::Warning(text));
    }

    pub fn note(&self, text: &str) {
        self.progress.show_remark(self.printer, Remark::Note(text));
    }
}
