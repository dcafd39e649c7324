// SPDX-License-Identifier: Apache-2.0

//! The pool of labs that the tests of one run share. A file lock gives a lab to one test at a time.

use std::fs;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use crate::error::Result;
use crate::files;
use crate::lab_type::Lab;
use crate::lock::FileLock;
use crate::setup::say;
use crate::spec::LabSpec;
use crate::test_run::TestRun;
use crate::{process, teardown};

/// Names a running lab to use instead of the pool. It is healed before each test and stays up.
const USE: &str = "LAB_USE";

/// Separates the name of a pooled lab from the process id of its test run.
const RUN_SEPARATOR: &str = "--";

/// A lab that one test holds. It is taken down when the test run ends, however that happens.
#[derive(Debug)]
pub struct SharedLab {
    lab: Lab,
    /// Exists while the lab needs no healing. A test that is killed therefore leaves it dirty.
    clean_marker: PathBuf,
    changed: bool,
    lock: FileLock,
}

impl Lab {
    /// The healthy lab for `spec`, which all tests of this run that use its name share.
    ///
    /// # Errors
    /// Those of [`Lab::up`] and [`Lab::heal`].
    pub fn shared(spec: LabSpec) -> Result<SharedLab> {
        Self::one_of(spec, 1)
    }

    /// The first free one of up to `copies` such labs. A copy starts only when all others are held.
    ///
    /// # Errors
    /// Those of [`Lab::up`] and [`Lab::heal`].
    pub fn one_of(mut spec: LabSpec, copies: usize) -> Result<SharedLab> {
        let run = TestRun::current();
        let directory = run.directory()?;
        let existing = std::env::var(USE).ok();
        let names: Vec<String> = match &existing {
            Some(name) => vec![name.clone()],
            None => (0..copies)
                .map(|copy| format!("{}-{copy}{RUN_SEPARATOR}{}", spec.name, run.pid()))
                .collect(),
        };
        let (name, lock) = lock_any(&directory, &names)?;
        name.clone_into(&mut spec.name);
        let ready_marker = directory.join(format!("{name}.ready"));
        let clean_marker = directory.join(format!("{name}.clean"));
        // A lab whose start or healing fails is not ready, so the next test starts a new one.
        let was_ready = fs::remove_file(&ready_marker).is_ok();
        let was_clean = fs::remove_file(&clean_marker).is_ok();
        let lab = match Self::open(&spec.root, name) {
            Ok(lab) if existing.is_some() || (was_ready && *lab.spec() == spec) => {
                if !was_clean {
                    lab.network().turn_packets_back();
                    lab.heal()?;
                }
                lab
            }
            Err(error) if existing.is_some() => return Err(error),
            _ => {
                crate::setup::ensure_tools()?;
                Self::down_abandoned(&spec.root);
                teardown::down(&spec.folder(), name)?;
                teardown::watch(&spec, run, Some(&directory.join(name)))?;
                Self::up(spec)?
            }
        };
        files::write(&ready_marker, "")?;
        Ok(SharedLab {
            lab,
            clean_marker,
            changed: true,
            lock,
        })
    }

    /// A lab outside the pool that is taken down when this process ends, however that happens.
    ///
    /// # Errors
    /// Those of [`Lab::up`].
    pub fn temporary(mut spec: LabSpec) -> Result<Self> {
        let run = TestRun::of_process(std::process::id());
        spec.name = format!("{}{RUN_SEPARATOR}{}", spec.name, run.pid());
        spec.check()?;
        teardown::watch(&spec, run, None)?;
        Self::up(spec)
    }

    /// Takes down the pooled labs whose test run has ended. Their watchdogs normally do that, but
    /// they can be killed too.
    pub fn down_abandoned(root: &Path) {
        for entry in fs::read_dir(root).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if is_abandoned(&name)
                && let Err(error) = teardown::down(&entry.path(), &name)
            {
                say(&error.to_string());
            }
        }
    }
}

fn is_abandoned(name: &str) -> bool {
    name.rsplit_once(RUN_SEPARATOR)
        .and_then(|(_, pid)| pid.parse().ok())
        .is_some_and(|pid| process::started_at(pid).is_none())
}

fn lock_any<'a>(directory: &Path, names: &'a [String]) -> Result<(&'a str, FileLock)> {
    loop {
        for name in names {
            if let Some(lock) = FileLock::try_take(&directory.join(name))? {
                return Ok((name, lock));
            }
        }
        thread::sleep(Duration::from_millis(50));
    }
}

impl SharedLab {
    /// Declares that this test leaves the lab healthy, so the next test need not heal it.
    pub fn only_looked(&mut self) {
        self.changed = false;
    }
}

impl Deref for SharedLab {
    type Target = Lab;

    fn deref(&self) -> &Lab {
        &self.lab
    }
}

impl Drop for SharedLab {
    fn drop(&mut self) {
        if !self.changed && !thread::panicking() {
            let _ = fs::write(&self.clean_marker, "");
        }
        // The watchdog measures the idle time from here.
        self.lock.touch();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lab_of_a_finished_run_is_abandoned() {
        assert!(is_abandoned(&format!("health-0--{}", u32::MAX)));
        assert!(!is_abandoned(&format!("health-0--{}", std::process::id())));
        assert!(!is_abandoned(&format!("mine-{}", u32::MAX)));
        assert!(!is_abandoned("demo"));
    }
}
