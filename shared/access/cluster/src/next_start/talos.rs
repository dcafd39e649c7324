// SPDX-License-Identifier: Apache-2.0

//! What the next start of a Talos member would meet, as far as the API of Talos shows it.

use machine::Machine;
use model::{Break, DataDirectories, StartFault, TALOS_DATA_DIR};

use super::{Examination, Part};
use crate::access::next_settings;

impl Examination<'_> {
    pub(super) async fn of_talos(&mut self, machine: &dyn Machine) {
        let Some(node) = machine.as_talos() else {
            return;
        };
        let reason = "Talos generates etcd's settings when it starts, and cannot try them";
        self.skip(Part::Settings, reason);
        for spec in node
            .get(&["etcdspecs.etcd.talos.dev"])
            .await
            .unwrap_or_default()
        {
            if next_settings(&spec).is_true("force-new-cluster") {
                let message = "the machine configuration has force-new-cluster in etcd's extraArgs";
                self.report([Break::new(
                    StartFault::SettingsRejected,
                    "Talos",
                    message.to_owned(),
                )]);
            }
        }
        if self.gets_new_data() {
            return;
        }
        let directories = DataDirectories {
            data: TALOS_DATA_DIR.to_owned(),
            separate_log: None,
        };
        match node.copy_files().await {
            Ok(()) => self.check_files(machine, &directories).await,
            Err(error) => self.skip(Part::Files, error.to_string()),
        }
    }
}
