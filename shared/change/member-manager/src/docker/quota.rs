// SPDX-License-Identifier: Apache-2.0

//! Sets a Docker member's `--quota-backend-bytes`, in etcd's config file or by re-creating the container.
//! A [`Template`] holds the container's inspect data and settings. `kept` is the old container's new name.

use containers::recreate::create;
use diagnosis::quota::FLAG;
use jiff::Timestamp;
use node_helper::Command;

use super::node::{DockerNode, Template};
use super::{definition, names};
use crate::quota::{
    Direction, FileEdit, QuotaChange, QuotaPlan, quota_refusal, set_quota_in_config,
};
use crate::transport::HelperRunner as _;
use crate::{JoinSettings, MemberDefinition, MemberManager as _, NodeError};

impl DockerNode {
    pub(super) async fn quota_plan(&self, bytes: u64) -> Result<QuotaPlan, NodeError> {
        let template = self.template().await?;
        let change = match &template.settings_file {
            Some(file) => {
                if let Ok(file) = file
                    && let Some(path) = &file.node_path
                    && let Some(after) = set_quota_in_config(&file.text, bytes)
                {
                    QuotaChange::File(FileEdit {
                        path: path.clone(),
                        before: Some(file.text.clone()),
                        after,
                    })
                } else {
                    let why = "its config file cannot be edited";
                    return Err(quota_refusal(&self.description(), why));
                }
            }
            None => QuotaChange::Container {
                old: Box::new(MemberDefinition {
                    // `rescue_after` is the script for rejoining the cluster, which does not happen here.
                    rescue_after: String::new(),
                    ..self.definition(&JoinSettings::default()).await?
                }),
                kept: names::set_aside_name(&self.container, &base::stamp::stamp(Timestamp::now())),
                bytes,
            },
        };
        let limit = template.inspect["HostConfig"]["Memory"].as_u64();
        Ok(QuotaPlan {
            change,
            memory_limit_bytes: limit.filter(|bytes| *bytes > 0),
        })
    }

    /// Applies or undoes `change`, and restarts etcd. It can be repeated after an interruption.
    pub(super) async fn restart_with_quota(
        &self,
        change: &QuotaChange,
        direction: Direction,
    ) -> Result<(), NodeError> {
        let template = self.template().await?;
        let (old, kept_name, bytes) = match change {
            QuotaChange::File(edit) => {
                return self.restart_with_file(&template, edit, direction).await;
            }
            QuotaChange::Container { old, kept, bytes } => (old, kept, *bytes),
        };
        // On a resume or an undo, the container may already be re-created. Refuse unless this run did that.
        let new_id = template
            .current_id()
            .filter(|id| Some(*id) != old.id.as_deref());
        let is_old_kept = template.containers.newest_set_aside_name.as_ref() == Some(kept_name);
        let has_new_quota = template.config.get(FLAG) == Some(bytes.to_string().as_str());
        let is_created_by_this_run = is_old_kept && has_new_quota;
        if new_id.is_some() && !is_created_by_this_run {
            let why = "someone else has replaced or removed a container during this run";
            return Err(quota_refusal(&self.description(), why));
        }
        if direction == Direction::Undo {
            self.stop_container(&template).await?;
            if let Some(id) = new_id {
                let (volumes, force) = (false, false);
                self.engine.remove_container(id, volumes, force).await?;
            }
            return self.restore(old).await;
        }
        if new_id.is_none() {
            let source = self.fetch_source(&old.definition).await?;
            let request = definition::edited_request(&source, |words| words.set_quota(bytes))
                .map_err(|error| self.unexpected(error))?;
            self.stop_container(&template).await?;
            if let Some(id) = template.current_id() {
                self.engine.rename_container(id, kept_name).await?;
            }
            let all_networks = source.engine.can_create_with_all_networks();
            create(&self.engine, &self.container, &request, all_networks).await?;
        }
        // This starts the new container. `old` supplies its networks and its restart policy.
        self.start(old).await
    }

    /// Writes the new or the old text of the config file, and restarts the same container.
    async fn restart_with_file(
        &self,
        template: &Template,
        edit: &FileEdit,
        direction: Direction,
    ) -> Result<(), NodeError> {
        let read_result = template.settings_file.as_ref();
        let file = read_result.and_then(|file| file.as_ref().ok());
        let current = file.map(|file| file.text.as_str());
        let text = edit.target_content(direction, current, &self.description())?;
        let mount = file.and_then(|file| file.helper_mount.as_ref());
        let (Some(text), Some((mount, path)), Some(id)) = (text, mount, template.current_id())
        else {
            return Err(self.unexpected("the container or its config file is gone"));
        };
        let runner = self.runner_mounting(template, vec![mount.clone()]).await?;
        runner
            .execute(Command::write(path, text.as_bytes()))
            .await?;
        self.engine.stop_container(id, /* grace */ None).await?;
        Ok(self.engine.start_container(id).await?)
    }
}
