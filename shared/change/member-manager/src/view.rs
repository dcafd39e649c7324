// SPDX-License-Identifier: Apache-2.0

//! The state of a member's process and data on its node, and the records that a run stores there.
//!
//! A *run* is one operation, such as a replacement. It *sets aside* the old data and the old
//! *definition* (container or manifest) by renaming them with a *stamp*, which is a timestamp. The
//! *helper* is this tool's binary on the node, which may see other paths from a container.

use diagnosis::rules::bootstrap_ids;
pub use model::WalIdentity;
use model::{CertificateFacts, ClusterId, EtcdConfig, MemberId, Version};
use planner::{Refusal, RefusalId};
use serde::{Deserialize, Serialize};

/// The script in a run's journal directory that re-creates the member's process as it was.
pub const RESCUE_BEFORE: &str = "rescue-before.sh";
/// The script that re-creates the process with its new settings.
pub const RESCUE_AFTER: &str = "rescue-after.sh";

/// The directory beside the data in which a recovery works. It gets the suffix of data that was set
/// aside, so that `cleanup` finds it if the recovery's journal is lost.
pub const RECOVERY_DIRECTORY: &str = ".kubectl-etcd-recover";

/// The run that holds a lock, as stored in the etcd key and in the lock file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockHolder {
    pub run: String,
    /// `user@machine`, as that run wrote it.
    pub who: String,
    /// The start of the run, in RFC 3339 format.
    pub since: String,
    /// Distinguishes the process that took the lock from other processes of the same run.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub token: String,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeView {
    /// A description for messages, such as `container "etcd" on ssh://root@10.0.0.2`.
    pub place: String,
    #[serde(rename = "terms")]
    pub wording: NodeWording,
    pub runtime: RuntimeState,
    /// Details of the state: status text, exit code and restart count.
    pub runtime_text: String,
    pub restarts_by_itself: bool,
    pub settings: EtcdConfig,
    pub etcd_version: Option<Version>,
    pub data: DataView,
    /// The log line that explains why the process exited or recently restarted.
    pub exit_log_line: Option<String>,
    /// The run whose lock file is in the data directory. The database lock is `data.locked_by_us`.
    pub lock: Option<LockHolder>,
    pub obstacles: Vec<Obstacle>,
    /// The name of a container that an earlier run set aside, from which a new one can be made.
    pub set_aside_definition: Option<String>,
    /// Whether the container, manifest or unit exists, other than as one that was set aside.
    pub has_current_definition: bool,
    /// The runtime's name for the restart policy.
    pub restart_policy: String,
    /// The current settings that must be removed before the member joins.
    pub forbidden_flags: Vec<String>,
    /// The record of an unfinished run in the data directory.
    pub record: Option<RunRecord>,
    /// Whether the process adds its own member entry when it starts, as RKE2 and k3s do.
    pub joins_itself: bool,
    /// Set on Talos, where only the operator's reset removes the data, and nothing can be written to the node.
    #[serde(skip)]
    pub reset: Option<model::TalosReset>,
    /// Whether the definition stays as it is, and a temporary etcd receives the data.
    #[serde(skip)]
    pub joins_separately: bool,
    /// Whether a restart takes about a second, and affects nothing but etcd.
    #[serde(skip)]
    pub restarts_quickly: bool,
    /// What a started member still waits for. An etcd that answers meanwhile will be stopped again.
    #[serde(skip)]
    pub pending_start: Option<String>,
    /// The API server in a static pod on this node, if it uses only this member.
    pub dependent_api_server: Option<std::net::SocketAddr>,
    /// Notes that the user should read before agreeing to the plan.
    pub notes: Vec<String>,
}

/// The wording of plans and remedies for one kind of node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeWording {
    /// The noun for the process, such as "container" or "static pod".
    pub process: String,
    /// A clause that says how to switch to another etcd version.
    pub change_image: String,

    /// How to join a member whose definition is lost.
    pub rejoin_advice: String,
    /// How to renew the certificates.
    pub certificates: String,
    /// Advice for a node that does not start the process. Empty if the tool starts it directly.
    pub not_started_advice: String,
    /// How the new member is started, if its definition is not simply re-created.
    pub recreate: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RuntimeState {
    /// Running, without repeated recent restarts.
    Running,
    Paused,
    /// Restarting, or restarted at least twice with a recent exit.
    CrashLooping,
    Stopped,
    #[default]
    Absent,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataView {
    /// `--data-dir`, as the process sees it.
    pub data_dir: String,
    /// A separate `--wal-dir`, as the process sees it.
    pub wal_dir: Option<String>,
    /// See [`DataPaths::nested_in`](crate::DataPaths::nested_in).
    #[serde(skip)]
    pub nested_in: Option<&'static str>,
    /// The node's paths of the directories to set aside.
    pub paths_on_node: Vec<String>,
    /// Whether the data directory holds `member` (`etcd` on RKE2 and k3s). Assumed if `in_container_layer`.
    pub member_present: bool,
    /// `None` unless the member's data directory exists and has a readable WAL.
    #[serde(skip)]
    pub fingerprint: Option<DataFingerprint>,
    /// Whether the separate WAL is there and not empty.
    pub wal_present: bool,
    /// `None` if the WAL is missing or unreadable.
    pub identity: Option<WalIdentity>,
    pub identity_error: Option<String>,
    /// The space that the member's current data takes, including a separate WAL.
    pub disk_bytes: u64,
    /// This and `total_bytes` describe the file system of the data directory.
    pub free_bytes: u64,
    pub wal_free_bytes: Option<u64>,
    pub total_bytes: u64,
    /// Whether the data is in the container's own layer, in which case it stays with the old container.
    pub in_container_layer: bool,
    /// Whether a helper holds etcd's exclusive lock on the database.
    pub locked_by_us: bool,
    /// The paths of the data that earlier runs have already set aside here, as `NAME.before-STAMP`.
    pub set_aside: Vec<String>,
    /// The directory to which data is moved once it is set aside. `None` without `--aside-dir`.
    pub aside: Option<AsideView>,
    /// etcd's own certificates, if their files are readable.
    #[serde(default)]
    pub certificates: Vec<OwnCertificate>,
}

/// The effect of `--aside-dir` on disk usage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AsideView {
    /// The directory's path on the node.
    pub folder: String,
    pub copy_bytes: u64,
    /// The space that removing the original frees on the data's file system.
    pub freed_bytes: u64,
}

/// The certificate that the member presents to its clients or to its peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnCertificate {
    /// The setting that names the file: `cert-file`, `peer-cert-file`.
    pub setting: String,
    /// The file, as the helper sees it.
    pub path: String,
    pub facts: CertificateFacts,
    /// The certificate and its intermediates, DER-encoded.
    pub chain: Vec<Vec<u8>>,
}

/// Identifies one `member` directory. It stays the same while etcd runs and when the directory is
/// renamed. It changes with a wipe or a restore, even one that keeps the member and cluster ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataFingerprint {
    pub inode: u64,
    /// The directory's modification time. It is needed because a deleted directory's inode can be reused.
    pub modified_seconds: i64,
    pub has_database: bool,
}

/// A condition on the node that causes a refusal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    pub refusal: RefusalId,
    /// The problem, as it is shown to the user.
    pub sentence: String,
    pub remedy: String,
}

impl Obstacle {
    pub(crate) fn new(refusal: RefusalId, sentence: String, remedy: &str) -> Self {
        Self {
            refusal,
            sentence,
            remedy: remedy.to_owned(),
        }
    }

    pub(crate) fn into_refusal(self) -> Refusal {
        Refusal::new(self.refusal, self.sentence, self.remedy)
    }
}

/// Something that an earlier run set aside.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leftover {
    pub kind: LeftoverKind,
    /// A description that precedes the name, such as "the stopped container".
    pub what: String,
    /// The name of a definition, or a path on the node.
    pub name: String,
    /// The path as the helper sees it; empty for a container.
    pub inner_path: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LeftoverKind {
    /// A stopped container or a manifest.
    Definition,
    Data,
}

impl Leftover {
    /// A leftover whose path is the same for the helper and on the node.
    pub(crate) fn at_path(kind: LeftoverKind, what: &str, path: String) -> Self {
        Self {
            kind,
            what: what.to_owned(),
            name: path.clone(),
            inner_path: path,
        }
    }
}

/// A progress callback, given the bytes done and the total. Returning false interrupts the work, which
/// can be repeated.
pub type ProgressCallback<'a> = &'a dyn Fn(u64, u64) -> bool;

impl LockHolder {
    /// Reads the key in etcd, or a lock file. One that cannot be parsed still counts as a lock.
    pub fn parse(bytes: &[u8]) -> Self {
        serde_json::from_slice(bytes).unwrap_or_else(|_| Self {
            run: "unknown".to_owned(),
            who: "an unknown user".to_owned(),
            since: "an unknown time".to_owned(),
            token: String::new(),
        })
    }

    /// The refusal that every other run gets while this one holds the lock in etcd.
    pub fn refusal(&self) -> Refusal {
        let (who, since, run) = (&self.who, &self.since, &self.run);
        let sentence =
            format!("{who} started an operation at {since} that still holds a lock (run {run})");
        let remedy = "Wait for it to finish. If its process has ended, its lock in etcd expires \
                      within a minute, so try again then.";
        Refusal::new(RefusalId::AnotherReplace, sentence, remedy)
    }
}

impl DataView {
    /// Whether data set aside with the stamp `since` or later still has to be moved to `--aside-dir`.
    /// Stamps sort by time.
    pub fn has_data_to_move(&self, since: &str) -> bool {
        let is_of_run = |path: &String| {
            let stamp = path.rsplit_once(".before-").map(|(_, stamp)| stamp);
            stamp.is_some_and(|stamp| stamp >= since)
        };
        let is_data = |path: &&String| !path.contains(RECOVERY_DIRECTORY);
        self.aside.is_some() && self.set_aside.iter().filter(is_data).any(is_of_run)
    }
}

impl NodeView {
    pub fn paths(&self) -> crate::DataPaths {
        crate::DataPaths {
            data_dir: self.data.data_dir.clone(),
            wal_dir: self.data.wal_dir.clone(),
            nested_in: self.data.nested_in,
            ..crate::DataPaths::from_config(&self.settings, /* working_dir */ "/")
        }
    }

    /// The ID of the cluster that these settings would create with `--initial-cluster-state=new`.
    pub fn bootstrap_cluster_id(&self) -> Option<ClusterId> {
        bootstrap_ids(&self.settings).map(|ids| ids.cluster)
    }
}

/// The container, manifest or unit that ran the member before the change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberDefinition {
    pub name: String,
    /// The ID, if the runtime assigns one.
    pub id: Option<String>,
    /// A container's inspect data, a manifest or a unit. It may contain secrets, so never print it.
    pub definition: serde_json::Value,
    /// A script that re-creates the process as it was.
    pub rescue_before: String,
    /// A script that re-creates the process with the new settings.
    pub rescue_after: String,
    /// The restart policy, if the runtime has one. If an earlier run disabled it, this is the original one.
    pub restart_policy: String,
    /// The restart policy's maximum retry count.
    pub restart_maximum: i64,
    /// Whether the process was running or restarting.
    pub was_running: bool,
    /// Whether the process ran on data that had been deleted or moved. A rollback must not start the process
    /// again, because etcd would use whatever is in the data directory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub had_displaced_data: bool,
    /// The data that the member had. A rollback must not start the member on any other data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_fingerprint: Option<DataFingerprint>,
}

/// The file in the data directory from which another user can resume the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRecord {
    pub run: String,
    /// `user@machine`.
    pub who: String,
    /// The start of the run, in RFC 3339 format.
    pub since: String,
    /// The member's name.
    pub member: String,
    /// The cluster ID in hexadecimal.
    pub cluster: String,
    /// The member to remove. `None` if it was already removed or had never started.
    pub old_id: Option<MemberId>,
    /// The stamp in the names of everything that the run sets aside.
    pub stamp: String,
    pub aside_dir: Option<String>,
    /// The member's definition before the run changed it.
    pub saved: MemberDefinition,
}
