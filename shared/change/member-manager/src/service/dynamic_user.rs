// SPDX-License-Identifier: Apache-2.0

//! The data directory of a unit with `DynamicUser=`.

use machine::Machine;
use machine::systemd::{Unit, UnitError};

use crate::data::DataPaths;

/// Replaces the directories with their private paths. The link to them may have been deleted, which leaves the
/// data in place for the next start.
pub(super) async fn locate(
    machine: &dyn Machine,
    unit: &Unit,
    paths: &mut DataPaths,
) -> Result<(), UnitError> {
    let outside = |flag: &str| {
        let problem = format!("needs etcd's {flag} to be inside a StateDirectory=");
        UnitError::new("DynamicUser=", problem)
    };
    let data = unit.private_path(&paths.data_dir);
    let data = data.ok_or_else(|| outside("data-dir"))?;
    if (machine.real_path(&data.link).await).is_ok_and(|real| real == data.link) {
        let problem = format!(
            "would move {} to {} at the next start",
            data.link, data.state_directory
        );
        return Err(UnitError::new("DynamicUser=", problem));
    }
    paths.data_dir = data.path;
    if let Some(path) = &mut paths.wal_dir {
        // etcd creates the log beside this directory and renames it, so its parent has to be writable.
        let wal = unit.private_path(path);
        let wal = wal.filter(|wal| wal.path != wal.state_directory);
        *path = wal.ok_or_else(|| outside("wal-dir"))?.path;
    }
    Ok(())
}
