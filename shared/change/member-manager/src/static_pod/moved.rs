// SPDX-License-Identifier: Apache-2.0

//! Treats a manifest that the operator moved away as the manifest of a stopped member.

use model::MovedManifest;
use node_helper::Command;
use planner::RefusalId;

use super::manifest::Manifest;
use super::manifest_files::{Manifests, read_files};
use super::names;
use super::node::StaticPodNode;
use crate::MemberManager;
use crate::NodeError;

impl StaticPodNode {
    pub(super) async fn read_moved_manifest(
        &self,
        manifests: &mut Manifests,
    ) -> Result<(), NodeError> {
        if manifests.current().is_some() || self.moved_manifests.is_empty() {
            return Ok(());
        }
        let Some(MovedManifest { path, .. }) = MovedManifest::unambiguous(&self.moved_manifests)
        else {
            let paths = Vec::from_iter(
                self.moved_manifests
                    .iter()
                    .map(|it| format!("{:?}", it.path)),
            );
            let sentence = format!(
                "{}: its manifest was moved, and may be {}",
                self.description(),
                paths.join(" or ")
            );
            let remedy = format!(
                "move the right file to {}. `kubectl etcd-health` describes each one, and prints the commands",
                names::stopped_manifest_path()
            );
            return Err(Self::refused(RefusalId::ManifestInvalid, sentence, &remedy));
        };
        if let Some((path, text)) = read_files(self.runner.as_ref(), std::slice::from_ref(path))
            .await?
            .pop()
        {
            (manifests.stopped, manifests.moved_from) = (Manifest::parse(&text), Some(path));
        }
        Ok(())
    }

    /// Copies the manifest to the place where operations expect it. The operator's file is kept.
    pub(super) async fn adopt_moved_manifest(
        &self,
        manifests: &Manifests,
    ) -> Result<(), NodeError> {
        let (Some(from), Some(manifest)) = (&manifests.moved_from, &manifests.stopped) else {
            return Ok(());
        };
        let to = names::stopped_manifest_path();
        let write = Command::write(&to, manifest.text.as_bytes())
            .like(from)
            .if_new();
        self.runner
            .execute(Command::mkdir(names::BACKUP_DIR).then(write))
            .await
    }
}
