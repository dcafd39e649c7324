// SPDX-License-Identifier: Apache-2.0

//! What is known about access through the API of Talos, and about a node's reset.

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// Talos does not allow another directory.
pub const TALOS_DATA_DIR: &str = "/var/lib/etcd";

/// Each role includes those before it.
#[derive(
    Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Default,
)]
#[serde(rename_all = "lowercase")]
pub enum TalosRole {
    /// Also stands for roles that allow less, such as `os:etcd:backup`.
    #[default]
    #[display("os:reader")]
    Reader,
    #[display("os:operator")]
    Operator,
    #[display("os:admin")]
    Admin,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TalosAccess {
    /// The flags with which talosctl reaches this cluster, quoted for a shell.
    pub flags: String,
    pub role: TalosRole,
    pub is_omni: bool,
    /// Why etcd was asked only through talosctl. `None` if it was asked directly.
    pub limit: Option<String>,
}

/// What `talosctl reset` would do on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TalosReset {
    pub volume: TalosVolume,
    /// Without data, a node of the type `init` starts a new cluster instead of joining.
    pub is_init: bool,
}

/// The volume that holds etcd's data.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum TalosVolume {
    /// All of `/var`.
    #[display("EPHEMERAL")]
    Ephemeral,
    #[display("ETCD")]
    Etcd,
}

impl TalosReset {
    /// talosctl's arguments. Its defaults would leave the cluster, wipe the whole disk and power off.
    pub fn words(self) -> String {
        let volume = self.volume;
        format!("reset --graceful=false --reboot --system-labels-to-wipe={volume}")
    }

    pub fn warning(self, node: &str) -> String {
        match self.volume {
            TalosVolume::Ephemeral => format!(
                "The reset erases all of /var on {node}, including any local volumes, so copy what you need first."
            ),
            TalosVolume::Etcd => format!("The reset erases etcd's partition, and reboots {node}."),
        }
    }
}

impl crate::Observation {
    /// Whether both etcd and the files of its Talos nodes can be read, as a repair needs.
    pub fn has_full_talos_access(&self) -> bool {
        let talos = self.access.talos.as_ref();
        talos.is_some_and(|it| it.role == TalosRole::Admin && it.limit.is_none())
    }
}
