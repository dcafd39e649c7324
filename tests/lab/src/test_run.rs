// SPDX-License-Identifier: Apache-2.0

//! State that the processes of one test run share.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use crate::error::{LabError, Result};
use crate::files;
use crate::lock::FileLock;
use crate::process;
use crate::run::Run;

/// One test run, identified by the process that outlives all its tests: nextest, or the test binary
/// under `cargo test`. Two runs on one machine share nothing but the download cache.
#[derive(Debug, Clone, Copy)]
pub struct TestRun {
    pid: u32,
}

impl TestRun {
    /// The run that this test belongs to.
    pub fn current() -> Self {
        Self::of_process(match std::env::var_os("NEXTEST") {
            Some(_) => std::os::unix::process::parent_id(),
            None => std::process::id(),
        })
    }

    /// The run that ends with the process `pid`.
    pub fn of_process(pid: u32) -> Self {
        Self { pid }
    }

    /// The id of the process with which the run ends.
    pub fn pid(self) -> u32 {
        self.pid
    }

    /// A directory that the first test to ask for `name` fills. It is removed after the run.
    ///
    /// # Errors
    /// When the directory cannot be created.
    pub fn once(self, name: &str, fill: impl FnOnce(&Path)) -> Result<PathBuf> {
        let run = self.directory()?;
        let _lock = FileLock::take(&run.join(format!("{name}.lock")))?;
        let (directory, done) = (run.join(name), run.join(format!("{name}.done")));
        if !done.exists() {
            // An earlier test may have failed while filling it.
            let _ = fs::remove_dir_all(&directory);
            fs::create_dir(&directory).map_err(LabError::file("create", &directory))?;
            fill(&directory);
            files::write(&done, "")?;
        }
        Ok(directory)
    }

    pub(crate) fn directory(self) -> Result<PathBuf> {
        let started = process::started_at(self.pid).unwrap_or_default();
        let path = std::env::temp_dir().join(format!("kubectl-etcd-run-{}-{started}", self.pid));
        match fs::DirBuilder::new().mode(0o700).create(&path) {
            Ok(()) => {
                Run::new("sh")
                    .args([
                        "-c",
                        r#"tail --pid="$1" -f /dev/null; rm -rf "$2""#,
                        "cleanup",
                    ])
                    .arg(self.pid.to_string())
                    .arg(&path)
                    .detach(Path::new("/dev/null"))?;
                Ok(path)
            }
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => Ok(path),
            Err(error) => Err(LabError::file("create", &path)(error)),
        }
    }
}
