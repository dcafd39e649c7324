// SPDX-License-Identifier: Apache-2.0

use std::rc::Rc;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::machine::Machine;
use serde::{Deserialize, Serialize};

use super::NodeError;
use crate::data::{self, Places};
use crate::transport::HelperRunner;
use crate::view::{LockHolder, MemberDefinition, NodeView, RunRecord};

/// Told how many bytes of how many are done; `false` ends the work, which can be done again.
pub type Watch<'a> = &'a dyn Fn(u64, u64) -> bool;

/// What a replacement does on the target's node, whatever runs etcd there.
///
/// Every call can be repeated: what is done already is left as it is.
#[async_trait(?Send)]
pub trait MemberManager {
    /// What and where, such as `container "etcd" on ssh://root@10.0.0.2`.
    fn place(&self) -> String;

    /// From now on the work is that of another run: one that is taken over.
    fn work_for(&mut self, run: &str);

    /// Looks: process, settings, data, locks, obstacles.
    async fn observe(&self) -> Result<NodeView, NodeError>;

    /// Forgets what was seen before: the next look is a fresh one.
    fn look_afresh(&self);

    /// The definition of the process as it is, and a script that makes it again by hand, before
    /// and after the change.
    async fn definition(&self, new: &NewStart) -> Result<MemberDefinition, NodeError>;

    /// Gives access to the member's files, after the checks that `access` needs. `None` means that
    /// there are no files to handle, as for data in a container's own layer.
    async fn member_data(&self, access: DataAccess) -> Result<Option<MemberData<'_>>, NodeError>;

    /// Writes the lock file in the data directory. Fails if another run holds it.
    async fn lock(&self, holder: &LockHolder) -> Result<(), NodeError> {
        match self.member_data(DataAccess::Lock).await? {
            Some(files) => data::write_lock(&*files.runner, &files.places, holder).await,
            None => Ok(()),
        }
    }

    /// Writes the run record in the data directory, with mode 0600.
    async fn record(&self, record: &RunRecord) -> Result<(), NodeError> {
        match self.member_data(DataAccess::OwnFiles).await? {
            Some(files) => data::write_record(&*files.runner, &files.places, record).await,
            None => Ok(()),
        }
    }

    /// Takes lock file, run record and the hold on the database away again.
    async fn release(&self) -> Result<(), NodeError>;

    /// Keeps the process from starting by itself, stops it, sees it gone, and takes the exclusive
    /// lock that etcd takes on its database.
    async fn stop(&self) -> Result<(), NodeError>;

    /// Renames the member's data in place. Returns the old and new paths.
    async fn set_aside(&self, stamp: &str) -> Result<Vec<(String, String)>, NodeError> {
        match self.member_data(DataAccess::SetAside).await? {
            Some(files) => data::set_aside(&*files.runner, &files.places, stamp).await,
            None => Ok(Vec::new()),
        }
    }

    /// Copies what was set aside under this stamp or later to `--aside-dir`, and verifies the copies.
    /// Returns the paths of each original and its copy.
    async fn copy_away(
        &self,
        stamp: &str,
        watch: Watch<'_>,
    ) -> Result<Vec<(String, String)>, NodeError> {
        match self.member_data(DataAccess::Archive).await? {
            Some(files) => data::copy_away(&*files.runner, &files.places, stamp, watch).await,
            None => Ok(Vec::new()),
        }
    }

    /// Removes the originals that `copy_away` has just copied and verified.
    async fn remove_copied(&self, stamp: &str) -> Result<(), NodeError> {
        match self.member_data(DataAccess::Archive).await? {
            Some(files) => data::remove_copied(&*files.runner, &files.places, stamp).await,
            None => Ok(()),
        }
    }

    /// Lets go of the database and writes the new definition; the old one is kept.
    async fn write_start(&self, new: &NewStart, stamp: &str) -> Result<(), NodeError>;

    /// Starts it, with the restart behaviour that was saved.
    async fn start(&self, saved: &MemberDefinition) -> Result<(), NodeError>;

    /// Takes back what `write_start` did under this stamp, while the member is stopped. A service
    /// needs nothing, because stopping it removes the new settings.
    async fn undo_start(&self, _: &MemberDefinition, _stamp: &str) -> Result<(), NodeError> {
        Ok(())
    }

    /// Puts everything back as it was saved: definition, restart behaviour, running or not.
    async fn restore(&self, saved: &MemberDefinition) -> Result<(), NodeError>;

    /// The last lines of its log.
    async fn log(&self, lines: u32) -> Result<Vec<String>, NodeError>;

    /// What earlier runs set aside on this node.
    async fn leftovers(&self) -> Result<Vec<Leftover>, NodeError>;

    /// Permanently removes one of the leftovers.
    async fn remove_leftover(&self, leftover: &Leftover) -> Result<(), NodeError> {
        match self.member_data(DataAccess::OwnFiles).await? {
            Some(files) => data::remove_aside(&*files.runner, &leftover.inner_path).await,
            None => Ok(()),
        }
    }

    /// For a member in a plain container: a container with the same image and data, but no network.
    async fn container(&self) -> Result<Option<Arc<dyn Machine>>, NodeError> {
        Ok(None)
    }

    /// For a member in a pod: the image that contains etcd.
    async fn pod_image(&self) -> Result<Option<String>, NodeError> {
        Ok(None)
    }

    /// What an operator would type for a step.
    fn commands(&self, step: NodeStep<'_>) -> Vec<String>;

    /// Waits for the Kubernetes components that depend on the member. Returns a sentence for the final
    /// report, as an error if they have not recovered, or `None` if the manager knows of none.
    async fn wait_ready(&self, _: &base::stop_flag::StopFlag) -> Option<Result<String, String>> {
        None
    }
}

/// A member's files and the transport that reaches them.
pub struct MemberData<'a> {
    pub(crate) runner: Rc<dyn HelperRunner + 'a>,
    pub(crate) places: Places,
}

/// What the caller of [`MemberManager::member_data`] is about to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataAccess {
    /// Write the lock file, which is the first change of a run.
    Lock,
    /// Write the run record or remove a leftover. etcd may be running.
    OwnFiles,
    /// Rename the data. etcd must be stopped.
    SetAside,
    /// Copy or remove data that was set aside. etcd must be stopped.
    Archive,
}

/// Steps that happen on the node, for [`MemberManager::commands`].
#[derive(Clone, Copy, Debug)]
pub enum NodeStep<'a> {
    /// Save the definition.
    Save,
    /// Stop.
    Stop,
    /// Set the data aside under this stamp.
    SetAside {
        /// What the view says of the data.
        view: &'a NodeView,
        /// Stamp in the new names.
        stamp: &'a str,
    },
    /// Write the new definition and start it.
    Recreate {
        /// The change.
        new: &'a NewStart,
        /// Stamp in the old one's new name.
        stamp: &'a str,
    },
}

/// Something that an earlier run set aside.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leftover {
    /// What it is.
    pub kind: LeftoverKind,
    /// What it is in words before its name, such as "the stopped container".
    pub what: String,
    /// Its name: a definition's, or a path on the node.
    pub name: String,
    /// The path as the helper sees it; empty for a definition.
    pub inner_path: String,
}

/// Kinds of [`Leftover`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LeftoverKind {
    /// A process definition: a stopped container, a manifest.
    Definition,
    /// A folder of a member's data.
    Data,
}

/// How the new start differs from the old one; all else stays.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewStart {
    /// `--initial-cluster`; `--initial-cluster-state` becomes `existing` with it.
    pub initial_cluster: String,
    /// Settings that must not come along, by flag name.
    pub removed: Vec<String>,
}
