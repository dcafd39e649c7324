// SPDX-License-Identifier: Apache-2.0

//! Sets a systemd member's `--quota-backend-bytes` in the file that already has it. A permanent override
//! would hide the operator's later edits, so a drop-in is only added if no file sets the quota.

use std::io::ErrorKind;

use diagnosis::quota::FLAG;
use machine::systemd::inherited_etcd_variable;
use planner::RefusalId;

use super::drop_ins::{self, NewFile};
use super::state::{Program, Service, ServiceManager};
use crate::NodeError;
use crate::quota::{
    Direction, FileEdit, QUOTA_VARIABLE, QuotaChange, QuotaPlan, quota_refusal,
    replace_quota_value, set_quota_in_config,
};
use crate::transport::HelperRunner as _;
use crate::view::Obstacle;

const QUOTA_DROP_IN: &str = "kubectl-etcd-quota.conf";

impl ServiceManager {
    /// Plans the edit that sets the quota to `bytes`. Refuses if a repair has left a drop-in that blocks the
    /// unit's start (the *guard*) or makes it join.
    pub(super) async fn quota_plan(&self, bytes: u64) -> Result<QuotaPlan, NodeError> {
        let (service, member_label) = (self.load().await?, &self.control.runner.description);
        if service.has_guard_drop_in() || service.has_join_drop_in() {
            let why = "it still has a drop-in of an earlier run";
            return Err(quota_refusal(member_label, why));
        }
        self.check_hidden_settings(&service).await?;
        let Some(edit) = self.quota_edit(&service, bytes).await? else {
            let why = "its quota is not set as a plain number that can be edited";
            return Err(quota_refusal(member_label, why));
        };
        let memory_limits =
            ["MemoryMax", "MemoryLimit"].map(|name| service.unit.get(name).parse::<u64>().ok());
        Ok(QuotaPlan {
            change: QuotaChange::File(edit),
            memory_limit_bytes: memory_limits.into_iter().flatten().min(),
        })
    }

    /// Refuses if a restart would pick up settings from outside the unit's loaded files.
    pub(super) async fn check_hidden_settings(&self, service: &Service) -> Result<(), NodeError> {
        let machine = self.control.machine();
        if let Some(variable) = inherited_etcd_variable(machine).await {
            return Err(self.unchecked_settings_error(&variable.to_string()));
        }
        // A reload would activate any file that is not loaded yet, which is wanted only for the quota's.
        let unloaded = service.unit.unloaded_files(machine).await;
        if let Some(path) = unloaded.iter().find(|path| !path.ends_with(QUOTA_DROP_IN)) {
            let why = format!("systemd has not loaded {path:?}");
            return Err(self.unchecked_settings_error(&why));
        }
        Ok(())
    }

    fn unchecked_settings_error(&self, why: &str) -> NodeError {
        self.refuse(Obstacle {
            refusal: RefusalId::UnitNotUnderstood,
            sentence: format!("{} would restart with settings that were not checked: {why}", self.control.runner.description),
            remedy: "Review those settings, remove what must not take effect, and run `systemctl daemon-reload`. Do not restart it until then.".to_owned(),
        })
    }

    /// Plans an edit of the file that sets the quota, or a new drop-in if no file does. Returns
    /// `None` for RKE2 and k3s, and if the setting cannot be edited.
    async fn quota_edit(
        &self,
        service: &Service,
        bytes: u64,
    ) -> Result<Option<FileEdit>, NodeError> {
        let Program::Etcd(etcd) = &service.program else {
            return Ok(None);
        };
        if let Some(path) = &etcd.config.config_file {
            let set_quota = |text: &str| set_quota_in_config(text, bytes);
            return self.plan_file_edit(path, set_quota).await;
        }
        let Some(old_quota) = etcd.config.get(FLAG) else {
            let text = format!("[Service]\nEnvironment={QUOTA_VARIABLE}={bytes}\n");
            let file = NewFile::new(drop_ins::path(&self.control.name, QUOTA_DROP_IN), &text);
            // An empty assignment in an environment file would override the drop-in.
            let mut variables = etcd.environment.iter();
            let is_unset = !variables.any(|pair| pair.starts_with(QUOTA_VARIABLE));
            let before = self.read_file(&file.path).await?;
            return Ok(is_unset.then_some(FileEdit {
                path: file.path,
                before,
                after: file.text,
            }));
        };
        let environment = service.unit.environment_files().map(|(path, _)| path);
        let paths = Vec::from_iter(
            service
                .unit
                .files()
                .chain(environment)
                .chain(etcd.wrapper_files()),
        );
        // A later file overrides an earlier one.
        for path in paths.into_iter().rev() {
            let set_quota = |text: &str| replace_quota_value(text, old_quota, bytes);
            if let Some(edit) = self.plan_file_edit(path, set_quota).await? {
                return Ok(Some(edit));
            }
        }
        Ok(None)
    }

    /// Plans `edit` and writes nothing. `None` if the file is missing or `edit` does not apply.
    async fn plan_file_edit(
        &self,
        path: &str,
        edit: impl FnOnce(&str) -> Option<String>,
    ) -> Result<Option<FileEdit>, NodeError> {
        let before = self.read_file(path).await?;
        // Text that is not UTF-8 could not be written back unchanged.
        let valid_text = before
            .as_deref()
            .filter(|text| !text.contains(char::REPLACEMENT_CHARACTER));
        let Some(after) = valid_text.and_then(edit) else {
            return Ok(None);
        };
        let path = self.control.runner.real_path(path).await?;
        Ok(Some(FileEdit {
            path,
            before,
            after,
        }))
    }

    async fn read_file(&self, path: &str) -> Result<Option<String>, NodeError> {
        match self.control.machine().read_text(path).await {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.control.error(format!("cannot read {path}: {error}"))),
        }
    }

    /// Applies or undoes `edit`, and restarts the unit unless another flag has changed too.
    pub(super) async fn restart_with_quota(
        &self,
        edit: &FileEdit,
        direction: Direction,
    ) -> Result<(), NodeError> {
        let (control, path) = (&self.control, edit.path.clone());
        let service_before = self.load().await?;
        self.check_hidden_settings(&service_before).await?;
        let current = self.read_file(&path).await?;
        match edit.target_content(direction, current.as_deref(), &control.runner.description)? {
            Some(text) => {
                // An existing file keeps its owner and mode.
                let permissions_from = current.map(|_| path.clone());
                let file = NewFile {
                    path,
                    text: text.to_owned(),
                    permissions_from,
                };
                control.write(&[file]).await?;
                control.reload().await?;
            }
            None => control.remove_and_reload(&[path]).await?,
        }
        // Apart from the quota, the flags must be the same as before the reload.
        let [before, after] = [service_before, self.load().await?].map(|mut service| {
            service.config.flags.remove(FLAG);
            service.config.flags
        });
        if before != after {
            let why = "reloading systemd changed more than the quota";
            return Err(self.unchecked_settings_error(why));
        }
        control.restart().await
    }
}
