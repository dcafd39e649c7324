// SPDX-License-Identifier: Apache-2.0

//! The interface through which operations control a member, whether it runs in Docker, in a
//! pod or as a systemd service.
//!
//! A *definition* is the container, manifest or unit that runs the member. A `stamp` is the timestamp
//! in the names of everything that one operation sets aside (renames instead of deleting).

use std::rc::Rc;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::data::StoredData;
use machine::Machine;
use recovery::gate::Clearance;
use serde::{Deserialize, Serialize};

use super::NodeError;
use crate::data::{self, DataPaths};
use crate::quota::{Direction, QuotaChange, QuotaPlan};
use crate::transport::HelperRunner;
use crate::view::{Leftover, LockHolder, MemberDefinition, NodeView, ProgressCallback, RunRecord};

/// What must recover after a member has restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitFor {
    /// Only the node's API server. A kubelet cannot report that it is ready while etcd rejects writes.
    ApiServer,
    /// The API server, the kubelet's heartbeat and the node's Ready condition.
    Node,
}

/// Stops, configures and starts etcd on one node.
///
/// Every call can be repeated, and skips what is already done.
#[async_trait(?Send)]
pub trait MemberManager {
    /// A description for messages, such as `container "etcd" on ssh://root@10.0.0.2`.
    fn description(&self) -> String;

    /// Adopts the ID of an unfinished operation (a *run*) that this process resumes. The default ignores it,
    /// for a manager that names nothing on the node after a run.
    fn set_run_id(&mut self, _: &str) {}

    /// Inspects the process, its settings, its data and the locks.
    async fn observe(&self) -> Result<NodeView, NodeError>;

    /// Discards cached results, so that the next observation is current.
    fn clear_cache(&self);

    /// Records the definition for a rollback, with scripts that re-create it with and without `join`.
    async fn definition(&self, join: &JoinSettings) -> Result<MemberDefinition, NodeError>;

    /// Gives access to the member's files, after the checks that `access` needs. `None` means that
    /// there are no files to handle, as for data in a container's own layer.
    async fn member_data(&self, access: DataAccess) -> Result<Option<MemberData<'_>>, NodeError>;

    /// Opens the member's files for a comparison, in which they are called `name`.
    async fn stored_data(&self, name: &str) -> Result<Option<StoredData>, NodeError> {
        let Some(data) = self.member_data(DataAccess::OwnFiles).await? else {
            return Ok(None);
        };
        Ok(Some(StoredData::new(
            name,
            Some(data.runner.machine().await?),
            data.paths.location(),
        )))
    }

    /// Whether the database that the member would open at its next start is known to be unused.
    async fn is_database_unused(&self) -> Result<bool, NodeError> {
        match self.member_data(DataAccess::OwnFiles).await? {
            Some(files) => data::is_database_unused(&*files.runner, &files.paths).await,
            None => Ok(false),
        }
    }

    /// Writes the lock file in the data directory. Fails if another run holds it.
    async fn lock(&self, holder: &LockHolder) -> Result<(), NodeError> {
        match self.member_data(DataAccess::Lock).await? {
            Some(files) => data::write_lock(&*files.runner, &files.paths, holder).await,
            None => Ok(()),
        }
    }

    /// Writes what is needed to resume the run to the data directory, with mode 0600.
    async fn write_record(&self, record: &RunRecord) -> Result<(), NodeError> {
        match self.member_data(DataAccess::OwnFiles).await? {
            Some(files) => data::write_record(&*files.runner, &files.paths, record).await,
            None => Ok(()),
        }
    }

    /// Removes the lock file and the run record, and unlocks the database.
    async fn release(&self) -> Result<(), NodeError>;

    /// Disables restarts, stops the process, waits until it has exited, and takes etcd's exclusive lock
    /// on the database.
    async fn stop(&self) -> Result<(), NodeError>;

    /// Renames the member's data in place. Returns the old and new paths.
    async fn set_aside(
        &self,
        stamp: &str,
        _: &Clearance,
    ) -> Result<Vec<(String, String)>, NodeError> {
        match self.member_data(DataAccess::SetAside).await? {
            Some(files) => data::set_aside(&*files.runner, &files.paths, stamp).await,
            None => Ok(Vec::new()),
        }
    }

    /// Copies what was set aside under this stamp or later to `--aside-dir`, and verifies the copies.
    /// Returns the paths of each original and its copy.
    async fn copy_to_aside_dir(
        &self,
        stamp: &str,
        progress: ProgressCallback<'_>,
    ) -> Result<Vec<(String, String)>, NodeError> {
        match self.member_data(DataAccess::Archive).await? {
            Some(files) => {
                data::copy_to_aside_dir(&*files.runner, &files.paths, stamp, progress).await
            }
            None => Ok(Vec::new()),
        }
    }

    /// Removes the originals that `copy_to_aside_dir` has just copied and verified.
    async fn remove_copied(&self, stamp: &str) -> Result<(), NodeError> {
        match self.member_data(DataAccess::Archive).await? {
            Some(files) => data::remove_copied(&*files.runner, &files.paths, stamp).await,
            None => Ok(()),
        }
    }

    /// Unlocks the database and writes the new definition. The old definition is kept.
    async fn write_join_settings(&self, join: &JoinSettings, stamp: &str) -> Result<(), NodeError>;

    /// With [`NodeView::joins_separately`], runs the temporary etcd until this future is dropped. It returns at once
    /// if none is needed.
    async fn run_joining_etcd(&self, _: &JoinSettings) -> Result<(), NodeError> {
        Ok(())
    }

    /// Starts the process with the saved restart policy.
    async fn start(&self, saved: &MemberDefinition) -> Result<(), NodeError>;

    /// Returns [`NodeView::pending_start`] without reading any file.
    async fn pending_start(&self) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    /// Reverts what `write_join_settings` did under this stamp, while the member is stopped. A
    /// systemd service keeps this empty default, because `stop` removes its join settings.
    async fn undo_join_settings(
        &self,
        _: &MemberDefinition,
        _stamp: &str,
    ) -> Result<(), NodeError> {
        Ok(())
    }

    /// Restores the saved definition and restart policy, and starts the process if it was running.
    async fn restore(&self, saved: &MemberDefinition) -> Result<(), NodeError>;

    /// Ends the process so that its supervisor does not start it again. A paused process is killed, because it
    /// would otherwise reach its peers. Unlike [`stop`](Self::stop), this leaves no lock and changes no setting.
    async fn halt(&self) -> Result<(), NodeError>;

    /// Starts, unpauses or restarts the member with its current definition. On return, a process that was
    /// running has exited, but its successor may not serve yet.
    async fn restart(&self) -> Result<(), NodeError>;

    /// Finds out how to set the quota, and changes nothing.
    async fn plan_quota(&self, bytes: u64) -> Result<QuotaPlan, NodeError>;

    /// Makes or undoes the change, and restarts the member. A static pod may restart after this returns.
    async fn change_quota(
        &self,
        change: &QuotaChange,
        direction: Direction,
    ) -> Result<(), NodeError>;

    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError>;

    /// Lists the data and definitions that earlier runs set aside on this node.
    async fn leftovers(&self) -> Result<Vec<Leftover>, NodeError>;

    /// Refuses if removing the leftover would delete anything else.
    async fn check_leftover(&self, leftover: &Leftover) -> Result<(), NodeError> {
        // A container has no path.
        if !leftover.inner_path.is_empty()
            && let Some(files) = self.member_data(DataAccess::OwnFiles).await?
        {
            data::check_removable(&*files.runner, leftover).await?;
        }
        Ok(())
    }

    /// Permanently removes one of the leftovers.
    async fn remove_leftover(&self, leftover: &Leftover) -> Result<(), NodeError> {
        match self.member_data(DataAccess::OwnFiles).await? {
            Some(files) => data::remove_aside(&*files.runner, &leftover.inner_path).await,
            None => Ok(()),
        }
    }

    /// A container with the image and the data of the member. Outside a pod, it has no network.
    async fn helper_container(&self) -> Result<Option<Arc<dyn Machine>>, NodeError> {
        Ok(None)
    }

    /// For a member in a pod: the image that contains etcd.
    async fn pod_image(&self) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    fn manual_commands(&self, step: NodeStep<'_>) -> Vec<String>;

    /// Stops the components that outlive a removed member's service, and cannot work without it.
    async fn stop_dependents(&self) -> Result<(), NodeError> {
        Ok(())
    }

    /// Whether the node has an API server that works now. This changes nothing.
    async fn has_working_api_server(&self) -> bool {
        false
    }

    /// The program that contains etcd, if it was installed again after the member started, and its version cannot be read.
    async fn updated_program(&self) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    /// Waits for the Kubernetes components that depend on the member. Returns a sentence for the final
    /// report, as an error if they have not recovered, or `None` if the manager knows of none.
    async fn wait_ready(
        &self,
        _: WaitFor,
        _: &base::stop_flag::StopFlag,
    ) -> Option<Result<String, String>> {
        None
    }
}

/// A member's files and the transport that reaches them.
pub struct MemberData<'a> {
    pub(crate) runner: Rc<dyn HelperRunner + 'a>,
    pub(crate) paths: DataPaths,
}

/// The purpose for which [`MemberManager::member_data`] is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataAccess {
    /// Write the lock file, which is the first change of a run.
    Lock,
    /// Write the run record, remove a leftover or test the database lock. etcd may be running.
    OwnFiles,
    /// Rename the data. etcd must be stopped.
    SetAside,
    /// Move data that was set aside to `--aside-dir`, on another disk. etcd must be stopped.
    Archive,
}

/// Steps that happen on the node, for [`MemberManager::manual_commands`].
#[derive(Clone, Copy, Debug)]
pub enum NodeStep<'a> {
    Save,
    Stop,
    SetAside {
        view: &'a NodeView,
        stamp: &'a str,
    },
    /// Write the new definition and start it.
    Recreate {
        new: &'a JoinSettings,
        stamp: &'a str,
    },
}

/// The settings that make a member without data join the existing cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinSettings {
    /// `--initial-cluster`; `--initial-cluster-state` becomes `existing` with it.
    pub initial_cluster: String,
    /// The flags that would prevent the join and are removed, such as `force-new-cluster`.
    pub removed: Vec<String>,
}
