// SPDX-License-Identifier: Apache-2.0

//! The file of `snapshot --metrics-file`. A run that fails leaves it as it is, so that its time goes stale.

use std::path::Path;
use std::{fs, io};

use base::error::ShownError;
use health_report::{LastBackup, backup_metrics};
use operations::backup::Backup;

pub struct MetricsFile<'a>(pub &'a Path);

impl MetricsFile<'_> {
    /// Records that no backup has succeeded yet. Otherwise the metrics of another cluster would hide that.
    pub fn create_if_missing(&self) -> io::Result<()> {
        if self.0.try_exists()? {
            return Ok(());
        }
        fs::create_dir_all(self.0.parent().unwrap_or(self.0))?;
        self.write(None)
    }

    pub fn record(&self, backup: &Backup) -> Result<(), ShownError> {
        let last = LastBackup {
            time: jiff::Timestamp::now(),
            bytes: backup.bytes,
            revision: backup.revision,
        };
        self.write(Some(last)).map_err(|error| {
            ShownError::failed(format!(
                "the backup was saved, but {:?} cannot be written",
                self.0
            ))
            .caused_by(error)
            .with_hint("Name a file in the directory of node_exporter's textfile collector.")
        })
    }

    /// The collector must never read half a file, and ignores names that do not end with `.prom`.
    fn write(&self, last: Option<LastBackup>) -> io::Result<()> {
        let name = self.0.file_stem().unwrap_or_default().to_string_lossy();
        let temporary = self.0.with_added_extension("new");
        fs::write(&temporary, backup_metrics(&name, last))?;
        // The collector runs as another user.
        #[cfg(unix)]
        fs::set_permissions(
            &temporary,
            std::os::unix::fs::PermissionsExt::from_mode(0o644),
        )?;
        fs::rename(temporary, self.0)
    }
}
