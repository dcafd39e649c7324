// SPDX-License-Identifier: Apache-2.0

//! The member manager for a static pod. Its `runner` executes the node helper for file operations, and its
//! `observer` reports the pod's state. Both work either on the machine or through the Kubernetes API.

use crate::MemberManager;
use crate::data::DataPaths;
use std::cell::RefCell;
use std::rc::Rc;

use model::Version;
use planner::{Refusal, RefusalId};

use super::manifest::Manifest;
use super::manifest_files::{self, Manifests};
use super::pod_watch::PodObserver;
use crate::NodeError;
use crate::data::{AsideDir, DataInspection};
use crate::transport::HelperRunner;

pub struct StaticPodNode {
    /// The node's name in messages. Over ssh, it includes the machine's address.
    pub(super) node: String,
    /// The node's name in Kubernetes, without an address. The caller of `new` sets it if `node` has one.
    pub(super) host_name: String,
    pub(super) runner: Rc<dyn HelperRunner>,
    pub(super) observer: Box<dyn PodObserver>,
    /// `--aside-dir`, the directory that receives the old data.
    aside_dir: Option<String>,
    pub(super) moved_manifests: Vec<model::MovedManifest>,
    pub(super) cache: RefCell<Cache>,
}

/// Results that are slow to obtain and that only this process changes.
#[derive(Default)]
pub(super) struct Cache {
    pub(super) data: Option<DataInspection>,
    pub(super) version: Option<Version>,
    /// The manifest at the first inspection, on which the plan is based.
    pub(super) initial_manifest: Option<String>,
    /// The name of the last active manifest that was seen, for the manual commands.
    pub(super) manifest_file: Option<String>,
    /// Whether stopping the member also restarts the kubelet, which the plan must tell the user.
    pub(super) restarts_kubelet: Option<bool>,
}

impl StaticPodNode {
    pub fn new(
        node: &str,
        runner: Box<dyn HelperRunner>,
        observer: Box<dyn PodObserver>,
        aside_dir: Option<&str>,
    ) -> Self {
        Self {
            node: node.to_owned(),
            host_name: node.to_owned(),
            runner: runner.into(),
            observer,
            aside_dir: aside_dir.map(str::to_owned),
            moved_manifests: Vec::new(),
            cache: RefCell::default(),
        }
    }

    pub(super) fn unexpected(&self, why: impl std::fmt::Display) -> NodeError {
        NodeError::unexpected(&self.description(), why)
    }

    pub(super) fn refused(id: RefusalId, sentence: String, remedy: &str) -> NodeError {
        Refusal::new(id, sentence, remedy).into()
    }

    /// Must be called whenever the data changes.
    pub(super) fn invalidate_data_cache(&self) {
        self.cache.borrow_mut().data = None;
    }

    /// Reads the manifests anew. The first call also fills [`Cache::restarts_kubelet`].
    pub(super) async fn manifests(&self) -> Result<Manifests, NodeError> {
        let mut manifests = manifest_files::read(self.runner.as_ref()).await?;
        self.read_moved_manifest(&mut manifests).await?;
        if self.cache.borrow().restarts_kubelet.is_none() {
            let restarts = self.observer.restarts_kubelet(&manifests.api_servers).await;
            self.cache.borrow_mut().restarts_kubelet = Some(restarts);
        }
        if let Some((file, _)) = manifests.active.first() {
            self.cache.borrow_mut().manifest_file = Some(file.clone());
        }
        Ok(manifests)
    }

    /// Returns the node's paths of the files in `manifest`, and makes them accessible to the helper.
    pub(super) async fn mount_manifest_paths(
        &self,
        manifest: &Manifest,
    ) -> Result<DataPaths, NodeError> {
        let mapped = manifest.data_paths();
        let paths = mapped.map_err(|error| self.unexpected(error))?;
        self.mount_paths(paths).await
    }

    /// Makes the directories accessible to the helper, including `--aside-dir`.
    pub(super) async fn mount_paths(&self, mut paths: DataPaths) -> Result<DataPaths, NodeError> {
        let mut directories = paths.directories();
        let real_path = async |path: &str| self.runner.real_path(path).await;
        paths.resolve_links(real_path).await?;
        if let Some(folder) = &self.aside_dir {
            directories.push(folder.clone());
            paths.aside_dir = Some(AsideDir {
                helper_path: folder.clone(),
                node_path: folder.clone(),
                source_data_dir: paths.data_dir.clone(),
            });
        }
        self.runner.mount(&directories).await?;
        Ok(paths)
    }

    /// Returns the manifest that a new one is based on, which must exist.
    pub(super) fn template<'a>(&self, manifests: &'a Manifests) -> Result<&'a Manifest, NodeError> {
        let template = manifests.template();
        template.ok_or_else(|| self.unexpected("its manifest is gone"))
    }

    pub(super) async fn manifests_and_paths(&self) -> Result<(Manifests, DataPaths), NodeError> {
        let manifests = self.manifests().await?;
        let template = self.template(&manifests)?;
        let paths = self.mount_manifest_paths(template).await?;
        Ok((manifests, paths))
    }
}
