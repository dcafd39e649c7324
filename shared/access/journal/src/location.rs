// SPDX-License-Identifier: Apache-2.0
//! Locates the runs on this workstation.

use std::path::{Path, PathBuf};

use etcetera::BaseStrategy as _;

use super::JournalError;

/// The variable that moves [`runs_directory`].
pub(super) const STATE_VARIABLE: &str = if cfg!(windows) {
    "LOCALAPPDATA"
} else {
    "XDG_STATE_HOME"
};

/// The directory for new runs. Snapshots are stored beside it.
pub fn runs_directory() -> Result<PathBuf, JournalError> {
    let strategy = etcetera::choose_base_strategy().map_err(|_| JournalError::NoHome)?;
    // Only Windows has no state directory. Its data directory is `AppData\Roaming`, which it can copy to
    // a server, and snapshots hold every Secret. Its cache directory is `AppData\Local`.
    Ok(below(
        &strategy.state_dir().unwrap_or_else(|| strategy.cache_dir()),
    ))
}

/// Where earlier releases kept the runs of `runs_dir` on Windows. Their journals contain absolute paths, so
/// they stay there.
pub(super) fn roaming_directory(runs_dir: &Path) -> Option<PathBuf> {
    let strategy = etcetera::choose_base_strategy().ok()?;
    let roaming = below(&strategy.data_dir());
    (cfg!(windows) && runs_dir == runs_directory().ok()? && runs_dir != roaming).then_some(roaming)
}

/// The directory that holds `run`, or that will hold it if it is new.
pub fn directory_with(runs_dir: &Path, run: &str) -> PathBuf {
    let roaming =
        roaming_directory(runs_dir).filter(|it| it.join(run).join(super::JOURNAL_FILE).exists());
    roaming.unwrap_or_else(|| runs_dir.to_owned())
}

fn below(base: &Path) -> PathBuf {
    base.join("kubectl-etcd").join("replace")
}
