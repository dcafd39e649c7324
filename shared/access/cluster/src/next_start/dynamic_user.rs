// SPDX-License-Identifier: Apache-2.0

//! Checks the files of a service with `DynamicUser=`, which its user can reach only from inside the service.

use diagnosis::preflight::Part;
use machine::Machine;
use machine::systemd::Unit;
use model::{Break, EtcdConfig, StartFault};

use super::examination::Examination;
use model::DataDirectories;

/// Prints a file in `$2` or `$3` that the owner of the state directory `$1` could not write.
const FOREIGN_FILE: &str = include_str!("dynamic_user_foreign_file.sh");

/// Whether a setting other than the data's names a file in a directory that systemd may hide from a trial.
pub(super) fn has_private_files(config: &EtcdConfig) -> bool {
    let hidden = [
        "/var/lib/",
        "/var/log/",
        "/var/cache/",
        "/tmp/",
        "/var/tmp/",
    ];
    config.flags.iter().any(|(flag, value)| {
        !flag.ends_with("-dir") && hidden.iter().any(|directory| value.contains(directory))
    })
}

impl Examination<'_> {
    /// systemd gives all files to the next user, unless the state directory already belongs to that user.
    pub async fn foreign_file(
        &mut self,
        machine: &dyn Machine,
        unit: &Unit,
        directories: &DataDirectories,
    ) -> Option<Break> {
        let [Some(data), Some(_)] =
            [&directories.data, &directories.log()].map(|path| unit.private_path(path))
        else {
            let reason = "its data is outside the StateDirectory= of its dynamic user";
            self.skip(Part::Permissions, reason);
            return None;
        };
        if self.gets_new_data() {
            return None;
        }
        let state = &data.state_directory;
        let snap = directories.snap();
        let log = &directories.log();
        let command = ["sh", "-c", FOREIGN_FILE, "sh", state, &snap, log];
        let output = machine.run(&command).await.ok();
        let Some(output) = output.filter(|output| output.code == Some(0)) else {
            self.skip(Part::Permissions, "the owners of its files cannot be read");
            return None;
        };
        let paths = String::from_utf8_lossy(&output.stdout);
        let message = format!("its dynamic user cannot write {:?}", paths.lines().next()?);
        Some(Break::new(StartFault::DataUnwritable, "node", message))
    }
}
