// SPDX-License-Identifier: Apache-2.0

//! Defines [`DockerNode`], the member manager for a Docker container, on which the other files of this
//! directory build. It reads the container into a [`Template`], and creates *runners*, which execute the node
//! helper in a temporary container with the member's mounts.

use std::cell::RefCell;
use std::collections::BTreeMap;

use cluster::access::process_from_inspect;
use docker_client::Engine;
use model::{EtcdConfig, Version};
use node_helper::HelperSource;
use serde_json::Value;

use super::containers::{self, MemberContainers, strings};
use super::mounts;
use super::settings_file::{self, SettingsFile};
use crate::MemberManager;
use crate::data::{self, AsideDir, DataInspection, DataPaths};
use crate::transport::Connections;
use crate::transport::docker::{DockerRunner, HelperContainer};
use crate::{JoinSettings, NodeError, NodeRequest, settings_text};

pub struct DockerNode {
    pub(super) engine: Engine,
    /// The container's name, which stays the same when it is re-created.
    pub(super) container: String,
    /// The ID of the current operation, with which its helper containers are labelled.
    pub(super) run_id: String,
    helper: HelperSource,
    /// `--aside-dir`: the directory on the node in which the old data is kept.
    aside_dir: Option<String>,
    pub(super) connections: Connections<HelperContainer>,
    pub(super) cache: RefCell<Cache>,
}

/// Results that are slow to obtain and that only this process changes.
#[derive(Default)]
pub(super) struct Cache {
    pub(super) data: Option<DataInspection>,
    /// The other containers that refer to the member's container.
    pub(super) dependents: Option<Vec<String>>,
    /// `Some(None)` means that etcd's version was looked up and not found.
    pub(super) version: Option<Option<Version>>,
    /// The node's path of etcd's config file. This and the next two fields are for printed commands.
    pub(super) settings_path: Option<String>,
    /// The restart policy, in the syntax of `docker update`.
    pub(super) restart_policy: Option<String>,
    /// etcd's current settings.
    pub(super) flags: BTreeMap<String, String>,
    helper_binary: Option<Result<Vec<u8>, String>>,
}

impl DockerNode {
    pub fn new(engine: Engine, container: &str, request: &NodeRequest<'_>) -> Self {
        Self {
            engine,
            container: container.trim_start_matches('/').to_owned(),
            run_id: request.run_id.to_owned(),
            helper: request.settings.helper.clone(),
            aside_dir: request.aside_dir.map(str::to_owned),
            connections: Connections::new(),
            cache: RefCell::default(),
        }
    }

    pub(super) fn unexpected(&self, why: impl std::fmt::Display) -> NodeError {
        NodeError::unexpected(&self.description(), why)
    }

    /// Call this whenever the member's data changes.
    pub(super) fn invalidate_data_cache(&self) {
        self.cache.borrow_mut().data = None;
    }

    /// Lists the member's containers. The slow search for their dependents is cached.
    pub(super) async fn containers(&self) -> Result<MemberContainers, NodeError> {
        let cached = self.cache.borrow().dependents.clone();
        let with_dependents = cached.is_none();
        let mut found = containers::find(&self.engine, &self.container, with_dependents).await?;
        match cached {
            Some(cached) => found.dependents = cached,
            None => self.cache.borrow_mut().dependents = Some(found.dependents.clone()),
        }
        Ok(found)
    }

    pub(super) async fn template(&self) -> Result<Template, NodeError> {
        let containers = self.containers().await?;
        let inspect = containers
            .template()
            .cloned()
            .ok_or_else(|| self.unexpected("the container is gone"))?;
        Ok(self.build_template(containers, inspect).await)
    }

    /// Reads the container's settings and data paths, and caches what the printed commands need.
    pub(super) async fn build_template(
        &self,
        containers: MemberContainers,
        inspect: Value,
    ) -> Template {
        let config = process_from_inspect(&inspect, self.engine.host()).config;
        let file = SettingsFile::read(&self.engine, &inspect, &config).await;
        let config = settings_file::effective_settings(&inspect, config, file.as_ref());
        let readable_file = file.as_ref().and_then(|file| file.as_ref().ok());
        self.cache.borrow_mut().settings_path =
            readable_file.and_then(|file| file.node_path.clone());
        self.cache.borrow_mut().flags.clone_from(&config.flags);
        let working_dir = inspect["Config"]["WorkingDir"].as_str().unwrap_or_default();
        let mut paths = DataPaths::from_config(&config, working_dir);
        let mounted = cluster::access::container_paths(&inspect);
        // The helper checks that the TLS files exist, so keep only those that it can see.
        paths
            .tls_files
            .retain(|path| mounts::for_helper(mounted.mounts(), path, &paths.data_dir).is_some());
        paths.aside_dir = self.aside_dir.as_ref().map(|folder| AsideDir {
            helper_path: mounts::ASIDE_DIR_TARGET.to_owned(),
            node_path: folder.clone(),
            source_data_dir: mounted.on_node(&paths.data_dir).unwrap_or_default(),
        });
        Template {
            containers,
            paths,
            mounted,
            config,
            settings_file: file,
            inspect,
        }
    }

    /// The helper binary for the node's architecture.
    pub(super) async fn helper_binary(&self) -> Result<Vec<u8>, String> {
        if let Some(cached) = &self.cache.borrow().helper_binary {
            return cached.clone();
        }
        let architecture = match self.engine.info().await {
            Ok(info) => info["Architecture"].as_str().unwrap_or_default().to_owned(),
            Err(error) => return Err(error.to_string()),
        };
        let helper_binary = self.helper.load_binary(&architecture);
        self.cache.borrow_mut().helper_binary = Some(helper_binary.clone());
        helper_binary
    }

    /// A runner that can access the data, or `None` if the data is in the container's own layer.
    pub(super) async fn runner(
        &self,
        template: &Template,
    ) -> Result<Option<DockerRunner<'_>>, NodeError> {
        let all_mounts = template.mounted.mounts();
        let data_mounts = mounts::data_mounts(all_mounts, &template.paths);
        if data_mounts.is_empty() {
            return Ok(None);
        }
        let mounts = mounts::helper_mount_specs(all_mounts, &data_mounts, &template.paths);
        self.runner_mounting(template, mounts).await.map(Some)
    }

    /// A runner whose helper container has these entries of `HostConfig.Mounts`.
    pub(super) async fn runner_mounting(
        &self,
        template: &Template,
        mounts: Vec<Value>,
    ) -> Result<DockerRunner<'_>, NodeError> {
        let loaded = self.helper_binary().await;
        let helper_binary = loaded.map_err(|why| self.unexpected(why))?;
        Ok(self.runner_with_binary(&template.inspect, helper_binary, mounts))
    }

    pub(super) fn runner_with_binary(
        &self,
        inspect: &Value,
        helper_binary: Vec<u8>,
        mounts: Vec<Value>,
    ) -> DockerRunner<'_> {
        let path = strings(&inspect["Config"]["Env"]).find_map(|pair| pair.strip_prefix("PATH="));
        DockerRunner {
            engine: &self.engine,
            connections: &self.connections,
            description: self.description(),
            container: &self.container,
            image: inspect["Image"].as_str().unwrap_or_default().to_owned(),
            search_path: path.unwrap_or_default().to_owned(),
            run_id: &self.run_id,
            helper_binary,
            mounts,
        }
    }

    /// Writes `join` to etcd's config file, and keeps a backup named with the timestamp `stamp`.
    pub(super) async fn write_settings(
        &self,
        template: &Template,
        join: &JoinSettings,
        stamp: &str,
    ) -> Result<(), NodeError> {
        let Some(Ok(file)) = &template.settings_file else {
            return Err(self.unexpected("etcd's config file cannot be read"));
        };
        let text = settings_text::with_join_settings(&file.text, join)
            .map_err(|error| self.unexpected(error))?;
        let Some((mount, path)) = &file.helper_mount else {
            return Err(self.unexpected("etcd's config file is in the container's own layer"));
        };
        if text == file.text {
            return Ok(());
        }
        let runner = self.runner_mounting(template, vec![mount.clone()]).await?;
        data::replace_settings_file(&runner, path, &text, stamp).await?;
        Ok(())
    }
}

/// Everything that is needed to re-create a member's container.
pub(super) struct Template {
    pub(super) containers: MemberContainers,
    /// `docker inspect` of the current container, or else of the one that a replacement last renamed.
    pub(super) inspect: Value,
    pub(super) config: EtcdConfig,
    /// etcd's config file, if it has one, or the reason why it cannot be read.
    pub(super) settings_file: Option<Result<SettingsFile, String>>,
    pub(super) paths: DataPaths,
    pub(super) mounted: model::Paths,
}

impl Template {
    pub(super) fn is_data_in_layer(&self) -> bool {
        mounts::data_mounts(self.mounted.mounts(), &self.paths).is_empty()
    }

    pub(super) fn current_id(&self) -> Option<&str> {
        self.containers.current.as_ref()?["Id"].as_str()
    }
}
