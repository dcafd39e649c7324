// SPDX-License-Identifier: Apache-2.0

//! Takes, checks and releases the locks of a run: a leased key in etcd, and a file beside the member's
//! data. A run takes them before its first change, and reads them again before every change.
//!
//! A run is one execution of an operation. If resumed, it spans several processes, so a lock names both the
//! run and one process, by a random *token*. A *survivor* is a healthy voter other than the member that the
//! run changes. A run is *without a lease* if it could not write the key: etcd has an alarm or no survivor.

use std::time::{Duration, Instant};

use base::error::ShownError;
use base::retry::{RETRY_PAUSE, Retry};
use member_manager::NodeError;
use member_manager::view::LockHolder;
use model::ProbeErrorKind;
use planner::{Refusal, RefusalId};

use crate::lock::{self, Attempt};
use crate::{Context, Failure, refuse};

/// How long a failed request for the lock is repeated, apart from the wait for an election.
const RETRY_SECONDS: u32 = 15;

/// The lease of a process that has exited expires within this time, even if a new leader renews the lease.
const MAX_EXPIRY_WAIT: Duration = lock::TIME_TO_LIVE.saturating_mul(2);

#[derive(PartialEq)]
enum Purpose {
    Change,
    Rollback,
}

impl Context {
    pub fn is_locked(&self) -> bool {
        self.is_locked
    }

    /// Whether the run holds the key in etcd. It does not during an alarm.
    pub fn has_etcd_lock(&self) -> bool {
        self.lease.id.get().is_some()
    }

    /// An unreadable lock counts as free here, because [`Self::lock`] still has to acquire it.
    pub async fn read_lock(&mut self) {
        if self.cluster.relay().is_none() {
            let holder = self.cluster.lock_holder(&self.observation).await;
            let run = &self.lock_holder.run;
            self.foreign_lock = holder.unwrap_or_default().filter(|it| it.run != *run);
        }
    }

    pub async fn lock(&mut self) -> Result<(), Failure> {
        if !self.is_locked {
            self.acquire_etcd_lock().await?;
            self.write_lock_file(Purpose::Change).await?;
        }
        Ok(())
    }

    /// Like [`lock`](Self::lock), but skips the key in etcd if there is no survivor. A rollback must work
    /// without a quorum, because restarting the member that the run stopped may restore the quorum.
    pub async fn lock_for_rollback(&mut self) -> Result<(), Failure> {
        if self.is_locked {
            return Ok(());
        }
        match self.peers.has_survivor() {
            true => self.acquire_etcd_lock().await?,
            false => self.warn_no_etcd_lock("no other member is healthy"),
        }
        self.write_lock_file(Purpose::Rollback).await
    }

    /// If the run has a lease, writes the key again with a new lease, because the old lease can expire while
    /// a member is paused. This is refused if another run has taken the lock.
    pub async fn renew_lock(&mut self) -> Result<(), Failure> {
        match self.lease.id.take() {
            Some(old) => {
                self.acquire_etcd_lock().await?;
                // An alarm that was raised since forbids a new lease, but the old one can still be renewed.
                self.lease.id.set(self.lease.id.get().or(Some(old)));
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Shows that etcd accepts writes, by writing the lock's key again.
    pub async fn test_write(&mut self) -> Result<(), Failure> {
        self.check_before_change().await?;
        self.lease.id.set(None);
        self.acquire_etcd_lock().await?;
        self.has_etcd_lock()
            .ok_or_else(|| Failure::failed("etcd still rejects writes"))
    }

    /// Whether another run's key in etcd need not expire first: that run is closed, or it is an interrupted
    /// replacement that may be waiting for this start.
    pub fn may_take_lock_of(&self, other: &LockHolder) -> bool {
        let is_start = self.run().operation == crate::Kind::Restart;
        crate::lock::ended_run_of(other, &self.options.runs_dir).is_some_and(|run| {
            !run.is_unfinished() || is_start && run.operation == crate::Kind::Replace
        })
    }

    fn warn_no_etcd_lock(&self, reason: &str) {
        let consequence = match self.node {
            Some(_) => "only the lock file on the node prevents a concurrent run",
            None => "no lock prevents a concurrent run by another user or machine",
        };
        self.warn(&format!("{reason}, so {consequence}"));
    }

    /// Takes the lock in etcd. An earlier process of this run loses the key at once if the journal shows that
    /// it has exited. Without that proof, its lease must expire first. If an alarm forbids writes, this takes
    /// a lock on this machine instead, and the run has no lease.
    async fn acquire_etcd_lock(&mut self) -> Result<(), Failure> {
        // Only one process can have the journal open, so the earlier processes that it lists have exited.
        let (began, exited_tokens) = (Instant::now(), self.run().tokens);
        let mut retry = Retry::for_seconds(RETRY_SECONDS);
        let mut progress = None;
        loop {
            let attempt = match self.cluster.client(self.survivor_endpoint()?).await {
                Ok(client) => lock::take(&client, &self.lock_holder, &exited_tokens).await,
                Err(error) => Err(error),
            };
            match attempt {
                Ok(Attempt::Taken { lease }) => {
                    self.lease.id.set(Some(lease));
                    return Ok(());
                }
                Ok(Attempt::HeldBy(other)) if other.run != self.lock_holder.run => {
                    if !self.may_take_lock_of(&other) {
                        return refuse(other.refusal());
                    }
                    lock::release(&self.survivor_client().await?, |holder| {
                        holder.token == other.token
                    })
                    .await?;
                }
                Ok(Attempt::HeldBy(other)) if began.elapsed() > MAX_EXPIRY_WAIT => {
                    return Err(self.lock_taken_error(&other));
                }
                Ok(Attempt::HeldBy(_)) => {
                    let text = "waiting for the lock of the previous process to expire";
                    progress.get_or_insert_with(|| self.progress(text, None));
                }
                Err(error) if lock::writes_are_forbidden(&error) => {
                    self.lock_locally()?;
                    // Such a run goes on to lock the nodes, or needs the user's consent.
                    if !self.interrupts_members {
                        self.warn_no_etcd_lock(&format!("etcd rejects writes ({error})"));
                    }
                    return Ok(());
                }
                Err(error) if error.probe_error_kind() == ProbeErrorKind::Auth => {
                    return refuse(Refusal::not_permitted(&error.to_string()));
                }
                Err(_) if retry.next_attempt() => self.wait_for_election().await,
                Err(error) => return Err(error.into()),
            }
            self.pause().await?;
        }
    }

    /// Writes the lock file if the run has a node, and marks the run as locked.
    async fn write_lock_file(&mut self, purpose: Purpose) -> Result<(), Failure> {
        // Taking the key in etcd shuts out the earlier processes of this run. Without a lease, the process
        // that wrote the file may still be at work, unless this machine's journal lists its token.
        if self.lease.id.get().is_none()
            && let Some(file_holder) = self.effective_file_holder().await?
            && file_holder.run == self.lock_holder.run
            && file_holder.token != self.lock_holder.token
            && !self.run().tokens.contains(&file_holder.token)
        {
            let error = ShownError::failed(format!(
                "another process, started by {}, may still be running this {}",
                file_holder.who,
                self.run().operation.noun()
            ));
            return Err(Failure::LockLost(Box::new(error.with_hint(format!(
                "Resume on the machine where it was started. If you are sure that the process has \
                 ended, delete `{}` in the member's data directory.",
                member_manager::LOCK_FILE
            )))));
        }
        if let Some(node) = &self.node {
            let written = node.lock(&self.lock_holder).await;
            self.lacks_lock_file = matches!(written, Err(NodeError::Full { .. }));
            match written {
                Err(error) if self.lacks_lock_file && purpose == Purpose::Rollback => {
                    // The write can fail for lack of space before it notices the file of another run.
                    self.check_lock_file().await?;
                    self.warn(&format!(
                        "{error}, so the rollback continues without that file"
                    ));
                }
                written => self.allow_full_disk(written)?,
            }
        }
        self.is_locked = true;
        Ok(())
    }

    /// Returns the result of a write on the node. With the lock in etcd held, a full disk is only a warning.
    pub fn allow_full_disk(&self, written: Result<(), NodeError>) -> Result<(), Failure> {
        match written {
            Err(error @ NodeError::Full { .. }) if self.lease.id.get().is_some() => {
                self.warn(&format!(
                    "{error}. Until there is space, only this machine can resume the run"
                ));
                Ok(())
            }
            other => Ok(other?),
        }
    }

    /// Reads the holder of the lock file, or `None` if the file is missing. Returns this process if the run
    /// cannot have a lock file: it has no node, or the data is in a container's own layer.
    async fn effective_file_holder(&self) -> Result<Option<LockHolder>, Failure> {
        let Some(node) = &self.node else {
            return Ok(Some(self.lock_holder.clone()));
        };
        node.clear_cache();
        let view = node.observe().await?;
        if view.data.in_container_layer || view.reset.is_some() {
            return Ok(Some(self.lock_holder.clone()));
        }
        // A file that could not be read must not be taken for a missing one.
        let unreadable = [RefusalId::HelperFailed, RefusalId::NoHelper];
        let mut obstacles = view.obstacles.iter();
        match obstacles.find(|obstacle| unreadable.contains(&obstacle.refusal)) {
            Some(obstacle) if view.lock.is_none() => Err(Failure::failed(&obstacle.sentence)),
            _ => Ok(view.lock),
        }
    }

    /// Fails after Ctrl-C, or if this process no longer holds the lock. Call this before every change. It
    /// also records that the step may have changed something, which a later refusal reports.
    pub async fn check_before_change(&self) -> Result<(), Failure> {
        self.check_stop()?;
        self.may_have_changed.set(true);
        self.check_lock(/* is_interruptible */ true).await
    }

    /// Fails unless this process holds the key in etcd or, without a lease, the lock file. A failed read of
    /// the key is retried on the next member. Ctrl-C ends the retries only if `is_interruptible`.
    async fn check_lock(&self, is_interruptible: bool) -> Result<(), Failure> {
        if self.lease.id.get().is_none() {
            return self.check_lock_file().await;
        }
        let mut retry = Retry::for_seconds(RETRY_SECONDS);
        loop {
            let holder = async {
                Ok::<_, Failure>(
                    self.cluster
                        .read(self.survivor_endpoint()?, lock::holder)
                        .await?,
                )
            };
            match holder.await {
                Ok(holder) => {
                    return self
                        .check_holder(holder, "the lock in etcd has expired or was deleted");
                }
                Err(failure) if !retry.next_attempt() => return Err(failure),
                Err(_) if is_interruptible => self.pause().await?,
                Err(_) => {
                    self.peers.rotate();
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
            self.wait_for_election().await;
        }
    }

    async fn check_lock_file(&self) -> Result<(), Failure> {
        let holder = self.effective_file_holder().await?;
        // On a full disk, the file is missing or still names an earlier process of this run.
        let has_exited = |holder: &LockHolder| self.run().tokens.contains(&holder.token);
        if self.lacks_lock_file && holder.as_ref().is_none_or(has_exited) {
            return Ok(());
        }
        self.check_holder(holder, "the lock file in the data directory was deleted")
    }

    fn check_holder(
        &self,
        holder: Option<LockHolder>,
        message_if_missing: &str,
    ) -> Result<(), Failure> {
        match holder {
            Some(holder) if holder.token == self.lock_holder.token => Ok(()),
            Some(other) => Err(self.lock_taken_error(&other)),
            None => Err(self.lock_lost_error(message_if_missing)),
        }
    }

    /// Fails only if the lock is known to be lost. A rollback must also work without a quorum.
    pub async fn check_lock_not_lost(&self) -> Result<(), Failure> {
        let checked = match self.peers.has_survivor() {
            true => self.check_lock(/* is_interruptible */ false).await,
            false => self.check_lock_file().await,
        };
        match checked {
            Err(failure @ Failure::LockLost(_)) => Err(failure),
            _ => Ok(()),
        }
    }

    /// Releases the key in etcd. On the node, releases the lock file, the record that lets another machine
    /// resume the run, and the lock on etcd's database file.
    pub(crate) async fn unlock(&mut self) -> Result<(), Failure> {
        let has_lease = self.lease.id.get().is_some();
        if !self.is_locked && !has_lease {
            // A killed process of this run may have left the key, which expires if this fails.
            if self.is_resumed() {
                let _ = self.release_etcd_lock().await;
            }
            return Ok(());
        }
        let mut release_result = self.release_etcd_lock().await;
        let mut retry = Retry::for_seconds(RETRY_SECONDS);
        while release_result.is_err() && retry.next_attempt() {
            // A member that was just restarted may be needed for the quorum.
            tokio::time::sleep(RETRY_PAUSE).await;
            self.observe(/* with_hashes */ false).await?;
            release_result = self.release_etcd_lock().await;
        }
        // Without a lease, a failure is harmless: any key is from an earlier process, and will expire.
        if has_lease {
            release_result?;
        }
        if let Some(node) = self.node.as_ref().filter(|_| self.is_locked) {
            node.release().await?;
        }
        self.is_locked = false;
        Ok(())
    }

    /// Whether another process has worked on this run.
    pub(super) fn is_resumed(&self) -> bool {
        let tokens = self.run().tokens;
        tokens.iter().any(|it| *it != self.lock_holder.token)
    }

    /// Releases the key in etcd, and leaves the lock file.
    pub async fn release_etcd_lock(&self) -> Result<(), Failure> {
        let (client, tokens) = (self.survivor_client().await?, self.run().tokens);
        let is_ours = |holder: &LockHolder| {
            holder.run == self.lock_holder.run && tokens.contains(&holder.token)
        };
        match lock::release(&client, is_ours).await {
            Err(error) if !lock::writes_are_forbidden(&error) => return Err(error.into()),
            _ => {}
        }
        if let Some(lease) = self.lease.id.take() {
            // The lease expires if this fails.
            let _ = client.lease_revoke(lease).await;
        }
        Ok(())
    }

    fn lock_taken_error(&self, other: &LockHolder) -> Failure {
        let LockHolder {
            run, who, since, ..
        } = other;
        self.lock_lost_error(&match *run == self.lock_holder.run {
            true => format!(
                "another process is running this {}, which {who} started at {since}",
                self.run().operation.noun()
            ),
            false => format!("run {run}, which {who} started at {since}, has taken the lock"),
        })
    }

    fn lock_lost_error(&self, reason: &str) -> Failure {
        Failure::LockLost(Box::new(ShownError::failed(reason).with_hint(format!(
            "Nothing more was changed. Check who holds the lock:\n  {}\nIf nobody does, \
             resume:\n  {}",
            self.options.command("status"),
            self.resume_command()
        ))))
    }
}
