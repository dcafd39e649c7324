// SPDX-License-Identifier: Apache-2.0

//! A lock file on this machine. It stands in for the lock in etcd while an alarm forbids writing that key.

use base::error::ShownError;
use cli::system::{Lock, private_file};
use planner::{Refusal, RefusalId};

use crate::{Context, Failure, refuse};

impl Context {
    /// Keeps other processes with the same state directory from changing this cluster while this one runs.
    pub fn lock_locally(&mut self) -> Result<(), Failure> {
        if self.local_lock.is_some() {
            return Ok(());
        }
        let name = format!("cluster-{}.lock", self.run().cluster);
        let path = self.options.runs_dir.with_file_name(name);
        let file = private_file().append(true).create(true).open(&path);
        self.local_lock = file
            .and_then(|file| Lock::try_acquire(&path, &file))
            .map_err(|error| {
                ShownError::failed(format!("cannot lock \"{}\"", path.display())).caused_by(error)
            })?;
        if self.local_lock.is_none() {
            let sentence = "another process on this machine is changing this cluster";
            let remedy = "Wait for it to finish.";
            let refusal = Refusal::new(RefusalId::AnotherReplace, sentence, remedy);
            return refuse(refusal.with_commands([self.options.command("status")]));
        }
        Ok(())
    }
}
