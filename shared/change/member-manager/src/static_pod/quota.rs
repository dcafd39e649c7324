// SPDX-License-Identifier: Apache-2.0

//! Changes the quota by replacing the manifest in one step, as `kubeadm upgrade` does. The kubelet
//! then restarts etcd even if this process is killed.

use super::manifest_edit::edit_command_line;
use super::names;
use super::node::StaticPodNode;
use crate::MemberManager;
use crate::NodeError;
use crate::quota::{Direction, FileEdit, QuotaChange, QuotaPlan, quota_refusal};
use node_helper::Command;

impl StaticPodNode {
    pub(super) async fn quota_plan(&self, bytes: u64) -> Result<QuotaPlan, NodeError> {
        let manifests = self.manifests().await?;
        let Some((file, manifest)) = manifests.active.first() else {
            return Err(quota_refusal(&self.description(), "its manifest is gone"));
        };
        let after = edit_command_line(manifest, |words| words.set_quota(bytes));
        Ok(QuotaPlan {
            change: QuotaChange::File(FileEdit {
                path: names::active_manifest_path(file),
                before: Some(manifest.text.clone()),
                after: after.map_err(|error| quota_refusal(&self.description(), error))?,
            }),
            memory_limit_bytes: manifest.memory_limit_bytes(),
        })
    }

    pub(super) async fn restart_with_quota(
        &self,
        edit: &FileEdit,
        direction: Direction,
    ) -> Result<(), NodeError> {
        let manifests = self.manifests().await?;
        let mut files = manifests.active.iter();
        let current = files.find(|(file, _)| names::active_manifest_path(file) == edit.path);
        let current = current.map(|(_, manifest)| manifest.text.as_str());
        let wanted = edit.target_content(direction, current, &self.description())?;
        if let Some(text) = wanted.filter(|_| wanted != current) {
            self.runner
                .execute(Command::write(&edit.path, text.as_bytes()))
                .await?;
        }
        Ok(())
    }
}
