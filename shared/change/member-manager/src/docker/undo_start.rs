// SPDX-License-Identifier: Apache-2.0

//! Undoes `write_join_settings` for a stopped Docker member, during a rollback. That call either edited
//! etcd's config file, or renamed the container and created a new one.

use node_helper::{Command, Kind, Outcome};

use super::names;
use super::node::DockerNode;
use crate::data::names::set_aside_path;
use crate::transport::HelperRunner as _;
use crate::{MemberDefinition, NodeError};

impl DockerNode {
    /// Restores the backup with the timestamp `stamp`, if there is one. `saved` describes the old container.
    pub(super) async fn undo_definition(
        &self,
        saved: &MemberDefinition,
        stamp: &str,
    ) -> Result<(), NodeError> {
        let template = self.template().await?;
        self.invalidate_data_cache();
        if let Some(Ok(file)) = &template.settings_file
            && let Some((mount, path)) = &file.helper_mount
        {
            let runner = self.runner_mounting(&template, vec![mount.clone()]).await?;
            let backup = set_aside_path(path, stamp);
            let lines = runner.query(Command::stat(&backup)).await?;
            if matches!(lines.first(), Some(Outcome::Stat(stat)) if stat.kind == Kind::File) {
                runner.execute(Command::copy(&backup, path)).await?;
            }
            return Ok(());
        }
        // The old container has this name only if this run created the current one.
        let backup = names::set_aside_name(&self.container, stamp);
        if let Some(id) = template.current_id()
            && Some(id) != saved.id.as_deref()
            && template.containers.set_aside_names.contains(&backup)
        {
            let (volumes, force) = (false, false);
            self.engine.remove_container(id, volumes, force).await?;
            let old = saved.id.as_deref().unwrap_or(&backup);
            self.engine.rename_container(old, &self.container).await?;
        }
        Ok(())
    }
}
