// SPDX-License-Identifier: Apache-2.0

//! Changes the quota by replacing the manifest in one step, as `kubeadm upgrade` does. The kubelet
//! then restarts etcd even if this process is killed.

use machine::HELPER_INPUT;

use super::manifest_edit::edit_command_line;
use super::names;
use super::node::StaticPodNode;
use crate::NodeError;
use crate::quota::{Direction, FileEdit, QuotaChange, QuotaPlan, unsupported};
use crate::transport::check;

impl StaticPodNode {
    pub(super) async fn quota_plan(&self, bytes: u64) -> Result<QuotaPlan, NodeError> {
        let manifests = self.manifests().await?;
        let Some((file, manifest)) = manifests.of_kubelet.first() else {
            return Err(unsupported(&self.name(), "its manifest is gone"));
        };
        let after = edit_command_line(manifest, |words| words.set_quota(bytes));
        Ok(QuotaPlan {
            change: QuotaChange::File(FileEdit {
                path: names::of_kubelet(file),
                before: Some(manifest.text.clone()),
                after: after.map_err(|error| unsupported(&self.name(), error))?,
            }),
            memory_limit_bytes: manifest.memory_limit_bytes(),
        })
    }

    pub(super) async fn restart_with(
        &self,
        edit: &FileEdit,
        direction: Direction,
    ) -> Result<(), NodeError> {
        let manifests = self.manifests().await?;
        let mut files = manifests.of_kubelet.iter();
        let current = files.find(|(file, _)| names::of_kubelet(file) == edit.path);
        let current = current.map(|(_, manifest)| manifest.text.as_str());
        let wanted = edit.content(direction, current, &self.name())?;
        if let Some(text) = wanted.filter(|_| wanted != current) {
            let words = ["write", &edit.path, "--from", HELPER_INPUT];
            check(
                self.runner.place(),
                self.runner.run(&words, Some(text.as_bytes())).await?,
            )?;
        }
        Ok(())
    }
}
