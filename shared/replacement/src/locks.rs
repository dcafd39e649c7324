// SPDX-License-Identifier: Apache-2.0

//! Who may work: the leased key in etcd and the file beside the data are taken before anything is
//! touched, and read again before every effect.

use std::time::{Duration, Instant};

use base::error::ShownError;
use diagnosis::model::RefusalId;

use super::etcd_lock::{self, Taken};
use base::retry::{PAUSE, Retry};
use node::NodeError;
use node::view::LockHolder;

use super::context::{Context, StepFailure};

/// How many seconds and times the lock is taken, asked for or given back while a leader may be changing or a
/// member is silent.
const ASKING: u32 = 15;
/// After this long the lease of a process that has ended is gone, also where a new leader of etcd
/// began to count anew.
const PATIENCE: Duration = etcd_lock::TIME_TO_LIVE.saturating_mul(2);

impl Context<'_> {
    /// Who holds the locks of this run.
    pub fn holder(&self) -> LockHolder {
        LockHolder {
            run: self.run.clone(),
            who: self.who.clone(),
            since: self.since.clone(),
            token: self.token.clone(),
        }
    }

    /// Takes both locks.
    ///
    /// # Errors
    /// Another run has them, or another process works on this one and may be alive.
    pub(crate) async fn take_locks(&mut self) -> Result<(), StepFailure> {
        if self.facts.locked {
            return Ok(());
        }
        self.take_cluster_lock().await?;
        self.take_lock_file().await
    }

    /// Takes both locks, or the file alone where the cluster has no quorum to keep a key: to put a
    /// stopped member back may be what brings the quorum back.
    ///
    /// # Errors
    /// As [`take_locks`](Self::take_locks).
    pub(crate) async fn take_locks_to_put_back(&mut self) -> Result<(), StepFailure> {
        if self.facts.locked {
            return Ok(());
        }
        if self.state.survivors().is_empty() {
            self.printer.warning(
                "no other member is healthy, so only the lock file on the node prevents a \
                 concurrent replacement",
            );
        } else {
            self.take_cluster_lock().await?;
        }
        self.take_lock_file().await
    }

    /// Where an alarm forbids writes it is done without the key, and said. The key of another
    /// process of this run is taken over when that one is known to have ended: by the journal, or
    /// because its lease ran out.
    async fn take_cluster_lock(&mut self) -> Result<(), StepFailure> {
        let holder = self.holder();
        let began = Instant::now();
        let mut progress = None;
        let (mut retry, mut failed) = (Retry::for_seconds(ASKING), 0);
        loop {
            let endpoint = self.endpoint_at(self.turn + failed)?;
            let taken = match self.cluster.client(&endpoint).await {
                Ok(client) => etcd_lock::take(&client, &holder, &self.ended).await,
                Err(error) => Err(error),
            };
            match taken {
                Ok(Taken::Ours(lease)) => {
                    // The next look may be minutes away, behind a large snapshot.
                    self.tell_lease_whom_to_ask();
                    self.lease.id.set(Some(lease));
                    return Ok(());
                }
                Ok(Taken::Theirs(theirs)) if theirs.run != self.run => {
                    return Err(StepFailure::Refused(vec![theirs.refusal()]));
                }
                Ok(Taken::Theirs(theirs)) if began.elapsed() > PATIENCE => {
                    return Err(self.lost(&theirs));
                }
                Ok(Taken::Theirs(_)) => {
                    progress.get_or_insert_with(|| {
                        let text = "waiting for the lock of the previous process to expire";
                        self.printer.note(text);
                        self.printer.progress(text, None)
                    });
                    self.stopped()?;
                    tokio::time::sleep(PAUSE).await;
                }
                Err(error) if etcd_lock::writes_are_forbidden(&error) => {
                    self.printer.warning(&format!(
                        "etcd rejects writes, so only the lock file on the node prevents a \
                         concurrent replacement: {error}"
                    ));
                    return Ok(());
                }
                // One that does not answer for a moment must not end a wait for another's lock.
                Err(_) if retry.again() => {
                    failed += 1;
                    self.stopped()?;
                    tokio::time::sleep(PAUSE).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn take_lock_file(&mut self) -> Result<(), StepFailure> {
        // Without a lease nothing tells whether whoever wrote the file of this run is alive.
        if self.lease.id.get().is_none()
            && let Some(left) = self.lock_on_node().await?
            && left.run == self.run
            && left.token != self.token
            && !self.ended.contains(&left.token)
        {
            return Err(StepFailure::LockLost(Box::new(
                ShownError::failed(format!(
                    "another process, started by {}, may still be running this replacement",
                    left.who
                ))
                .hinted(
                    "Resume on the machine where it was started. If you are sure that the process \
                     has ended, delete `.kubectl-etcd-replace.lock` in the member's data \
                     directory.",
                ),
            )));
        }
        let written = self.node.lock(&self.holder()).await;
        self.unless_full(written)?;
        self.facts.locked = true;
        Ok(())
    }

    /// A full disk has no room for the lock file and the record beside the data. While the key in etcd keeps
    /// others out it is done without them.
    ///
    /// # Errors
    /// Nothing else would keep others out, or it is another error.
    pub(crate) fn unless_full(&self, written: Result<(), NodeError>) -> Result<(), StepFailure> {
        match written {
            Err(error @ NodeError::Full { .. }) if self.lease.id.get().is_some() => {
                self.printer.warning(&format!(
                    "{error}. Until there is space, only this machine can resume the replacement"
                ));
                Ok(())
            }
            done => Ok(done?),
        }
    }

    /// The lock file as it is now.
    async fn lock_on_node(&self) -> Result<Option<LockHolder>, StepFailure> {
        self.node.look_afresh();
        let seen = self.node.observe().await?;
        // Data in a container's own layer has no place beside it.
        if seen.data.in_container_layer {
            return Ok(Some(self.holder()));
        }
        // What could not be read is not known to be gone.
        let mut obstacles = seen.obstacles.iter();
        let unread =
            obstacles.find(|o| [RefusalId::HelperFailed, RefusalId::NoHelper].contains(&o.refusal));
        if seen.lock.is_none()
            && let Some(obstacle) = unread
        {
            return Err(StepFailure::failed(&*obstacle.sentence));
        }
        Ok(seen.lock)
    }

    /// Reads the ownership of the lock again; lost means stop.
    ///
    /// # Errors
    /// [`StepFailure::LockLost`], the user's wish to stop, or nobody could be asked.
    pub(crate) async fn still_ours(&self) -> Result<(), StepFailure> {
        self.stopped()?;
        self.ask_whose(true).await
    }

    /// Reads the ownership; `heeds_stop` ends the asking when the user wants to stop.
    async fn ask_whose(&self, heeds_stop: bool) -> Result<(), StepFailure> {
        if self.lease.id.get().is_none() {
            return self.still_ours_on_node().await;
        }
        let mut last = None;
        let (mut retry, mut failed) = (Retry::for_seconds(ASKING), 0);
        while retry.again() {
            let found = match self.survivor_after(failed).await {
                Ok(client) => etcd_lock::holder(&client).await.map_err(StepFailure::from),
                Err(failure) => Err(failure),
            };
            match found {
                Ok(Some(holder)) if holder.token == self.token => return Ok(()),
                Ok(Some(theirs)) => return Err(self.lost(&theirs)),
                Ok(None) => {
                    return Err(self.gone("the lock in etcd has expired or was deleted"));
                }
                // No leader for a moment: after the target was stopped, say.
                Err(failure) => last = Some(failure),
            }
            failed += 1;
            if heeds_stop {
                self.stopped()?;
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(last.unwrap_or(StepFailure::Stopped))
    }

    async fn still_ours_on_node(&self) -> Result<(), StepFailure> {
        match self.lock_on_node().await? {
            Some(holder) if holder.token == self.token => Ok(()),
            Some(theirs) => Err(self.lost(&theirs)),
            None => Err(self.gone("the lock file in the data directory was deleted")),
        }
    }

    /// Before something is put back or the locks are taken away: only a lock that is known to be lost
    /// keeps from that, for the member that comes back may be the one that makes the quorum.
    ///
    /// # Errors
    /// [`StepFailure::LockLost`].
    pub(crate) async fn refuse_if_lost(&self) -> Result<(), StepFailure> {
        let asked = if self.state.survivors().is_empty() {
            self.still_ours_on_node().await
        } else {
            // After a Ctrl-C, too: another process may have taken over by now.
            self.ask_whose(false).await
        };
        match asked {
            Err(failure @ StepFailure::LockLost(_)) => Err(failure),
            _ => Ok(()),
        }
    }

    /// Takes the locks away.
    ///
    /// # Errors
    /// They are there and cannot be removed.
    pub async fn release(&mut self) -> Result<(), StepFailure> {
        let mut released = self.release_cluster_lock().await;
        let mut retry = Retry::for_seconds(ASKING);
        while released.is_err() && retry.again() {
            // A member that was just put back may be the one that makes the quorum.
            tokio::time::sleep(PAUSE).await;
            self.look().await?;
            released = self.release_cluster_lock().await;
        }
        // Without a lease of ours only an earlier life's key can be there, which goes by itself.
        if self.lease.id.get().is_some() {
            released?;
        }
        self.node.release().await?;
        self.facts.locked = false;
        Ok(())
    }

    /// Takes away the key in etcd alone.
    ///
    /// # Errors
    /// It is there and cannot be removed.
    pub(crate) async fn release_cluster_lock(&self) -> Result<(), StepFailure> {
        let client = self.survivor().await?;
        let is_ours = |holder: &LockHolder| {
            holder.run == self.run
                && (holder.token == self.token || self.ended.contains(&holder.token))
        };
        match etcd_lock::release(&client, is_ours).await {
            Ok(()) => {}
            // Then there was no lock to take, either.
            Err(error) if etcd_lock::writes_are_forbidden(&error) => {}
            Err(error) => return Err(error.into()),
        }
        if let Some(lease) = self.lease.id.take() {
            // It goes by itself soon where this fails.
            let _ = client.lease_revoke(lease).await;
        }
        Ok(())
    }

    fn lost(&self, theirs: &LockHolder) -> StepFailure {
        self.gone(&if theirs.run == self.run {
            format!(
                "another process is running this replacement, which {} started at {}",
                theirs.who, theirs.since
            )
        } else {
            format!(
                "a replacement that {} started at {} has taken the lock (run {})",
                theirs.who, theirs.since, theirs.run
            )
        })
    }

    fn gone(&self, what: &str) -> StepFailure {
        StepFailure::LockLost(Box::new(ShownError::failed(what).hinted(format!(
            "Nothing more was changed. Check who holds the lock:\n  {}\nIf nobody does, \
             resume:\n  {}",
            self.options.command("status"),
            self.resume_command()
        ))))
    }
}
