// SPDX-License-Identifier: Apache-2.0

//! Reverts the new definition of a container whose member never served.

use node_helper::{Kind, Outcome};

use super::names;
use super::node::DockerNode;
use crate::data::names::aside;
use crate::transport::{HelperRunner as _, check};
use crate::{MemberDefinition, NodeError};

impl DockerNode {
    /// Restores the config file, or else the container, that was backed up under the timestamp
    /// `stamp`.
    pub(super) async fn undo_definition(
        &self,
        saved: &MemberDefinition,
        stamp: &str,
    ) -> Result<(), NodeError> {
        let template = self.template().await?;
        self.invalidate();
        if let Some(Ok(file)) = &template.file
            && let Some((mount, path)) = &file.mount
        {
            let program = self.program().await.map_err(|why| self.unexpected(why))?;
            let runner = self.runner_with(&template.inspect, program, vec![mount.clone()]);
            let backup = aside(path, stamp);
            let lines = check(runner.place(), runner.run(&["stat", &backup], None).await?)?;
            if matches!(lines.first(), Some(Outcome::Stat(stat)) if stat.kind == Kind::File) {
                let lines = runner
                    .run(&["write", path, "--from", &backup], None)
                    .await?;
                check(runner.place(), lines)?;
            }
            return Ok(());
        }
        // The old container has this name only if this run created the current one.
        let backup = names::set_aside_name(&self.container, stamp);
        if let Some(id) = template.current_id()
            && Some(id) != saved.id.as_deref()
            && template.containers.set_aside_names.contains(&backup)
        {
            self.engine.remove_container(id, false, false).await?;
            let old = saved.id.as_deref().unwrap_or(&backup);
            self.engine.rename_container(old, &self.container).await?;
        }
        Ok(())
    }
}
