// SPDX-License-Identifier: Apache-2.0

//! What was observed on the target's node. Plain data.

use diagnosis::model::{
    CertificateFacts, ClusterId, EtcdConfig, MemberId, Refusal, RefusalId, Version,
};
use diagnosis::rules::bootstrap_ids;
use serde::{Deserialize, Serialize};

/// The script beside a journal that re-creates the member's process as it was.
pub const RESCUE_BEFORE: &str = "rescue-before.sh";
/// The script that re-creates the process with its new settings.
pub const RESCUE_AFTER: &str = "rescue-after.sh";

/// Who holds a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockHolder {
    /// The run's id.
    pub run: String,
    /// `user@machine`, as that run wrote it.
    pub who: String,
    /// When it began, RFC 3339.
    pub since: String,
    /// Tells the process that took it from every other one that works on the same run.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub token: String,
}

/// What the node access says of the target's node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeView {
    /// What and where, such as `container "etcd" on ssh://root@10.0.0.2`.
    pub place: String,
    /// How a person does things there.
    pub words: NodeTerms,
    /// What the process does by the runtime's word alone.
    pub runtime: RuntimeState,
    /// Evidence for it: status text, exit code, restart count.
    pub runtime_text: String,
    /// Whether it would be started again by itself (restart policy other than `no`).
    pub restarts_by_itself: bool,
    /// The settings of etcd that the process has.
    pub settings: EtcdConfig,
    /// Version of the etcd in the image, by its own `--version`.
    pub etcd_version: Option<Version>,
    /// The data.
    pub data: DataView,
    /// The log line that a person should see: why it ended, where it does not run, or the fatal
    /// end of the run before, where it was restarted lately.
    pub last_words: Option<String>,
    /// Who holds the lock file beside the data.
    pub lock: Option<LockHolder>,
    /// Things that forbid work on this node, each one sentence with its remedy.
    pub obstacles: Vec<Obstacle>,
    /// A process definition that an earlier run set aside and that can serve as the template.
    pub kept: Option<String>,
    /// Whether the process of that name is there (and not only one that was set aside).
    pub has_current: bool,
    /// Restart policy of the present process by the runtime's name for it.
    pub restart_policy: String,
    /// Settings present that must never come along to a new start.
    pub forbidden: Vec<String>,
    /// The record of an unfinished run that lies beside the data.
    pub record: Option<RunRecord>,
    /// Whether the process adds its own member entry when it starts, as RKE2 and k3s do.
    pub joins_itself: bool,
    /// What the user should know before agreeing to the plan.
    pub notes: Vec<String>,
}

/// Words for a kind of node: what runs etcd there and how a person changes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTerms {
    /// "container", "static pod".
    pub process: String,
    /// How it gets another image.
    pub change_image: String,
    /// How a frozen one goes on.
    pub unfreeze: String,
    /// How a member that is gone with its machine is joined again.
    pub missing: String,
    /// How its certificates are made anew.
    pub certificates: String,
    /// What helps where the node does not start it; empty where the tool itself does.
    pub not_started: String,
    /// How the new member is started, if its definition is not simply re-created.
    pub recreate: Option<String>,
}

/// By the runtime's word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RuntimeState {
    /// Runs and has not been restarted lately.
    Running,
    /// Is frozen.
    Paused,
    /// Is restarting, or was restarted twice or more while we looked, or its last run ended in a
    /// fatal signature.
    CrashLooping,
    /// Does not run.
    Stopped,
    /// There is none.
    #[default]
    Absent,
}

/// The target's data on its node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataView {
    /// `--data-dir`, as the process sees it.
    pub data_dir: String,
    /// A separate `--wal-dir`, as the process sees it.
    pub wal_dir: Option<String>,
    /// What has to be set aside, as the node itself names it.
    pub paths_on_node: Vec<String>,
    /// Whether `member/` is there.
    pub member_present: bool,
    /// Whether the separate WAL is there and not empty.
    pub wal_present: bool,
    /// Who the WAL says that it is; `None` where there is none or it cannot be read.
    pub identity: Option<WalIdentity>,
    /// Why the identity could not be read.
    pub identity_error: Option<String>,
    /// Bytes that the data takes on disk.
    pub disk_bytes: u64,
    /// Bytes free on its file system.
    pub free_bytes: u64,
    /// Bytes free on the file system of a separate WAL.
    pub wal_free_bytes: Option<u64>,
    /// Size of the data's file system in bytes.
    pub total_bytes: u64,
    /// Whether the data lies in the container's own layer: it then stays with the old definition.
    pub in_container_layer: bool,
    /// Whether our helper holds etcd's exclusive lock on the database.
    pub locked_by_us: bool,
    /// What earlier runs set aside here.
    pub set_aside: Vec<String>,
    /// Where the old data goes, with `--aside-dir`.
    #[serde(default)]
    pub aside: Option<AsideView>,
    /// The certificates that it shows to others, as far as their files could be read.
    #[serde(default)]
    pub certificates: Vec<OwnCertificate>,
}

/// What `--aside-dir` means for the data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AsideView {
    /// The folder, as the node itself names it.
    pub folder: String,
    /// Bytes that the copy takes there.
    pub takes_bytes: u64,
    /// Bytes that are free on the data's file system when the original is removed.
    pub frees_bytes: u64,
}

/// A certificate of etcd's own, by its file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnCertificate {
    /// The setting that names the file: `cert-file`, `peer-cert-file`.
    pub setting: String,
    /// The file, as the helper sees it.
    pub path: String,
    /// What it says.
    pub facts: CertificateFacts,
    /// The certificate and its intermediates, DER-encoded.
    pub chain: Vec<Vec<u8>>,
}

/// Identity recorded in the WAL's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalIdentity {
    /// Member.
    pub member: MemberId,
    /// Cluster.
    pub cluster: ClusterId,
}

/// Something about the node that forbids the work: found by the node access, shown as a refusal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    /// Id of the refusal.
    pub refusal: RefusalId,
    /// One sentence.
    pub sentence: String,
    /// What to do.
    pub remedy: String,
}

impl LockHolder {
    /// The refusal that every other run gets.
    pub fn refusal(&self) -> Refusal {
        let (who, since, run) = (&self.who, &self.since, &self.run);
        let sentence =
            format!("{who} started a replacement at {since} that is still in progress (run {run})");
        let remedy = "Wait for it to finish, or resume it on the machine where it was started.";
        Refusal::new(RefusalId::AnotherReplace, sentence, remedy)
    }
}

impl DataView {
    /// Whether something that was set aside beside the data, under `since` or later, has yet to go to the
    /// folder of `--aside-dir`. (Stamps sort by time.)
    pub fn waits_to_leave(&self, since: &str) -> bool {
        let is_of_run = |path: &String| {
            let stamp = path.rsplit_once(".before-").map(|(_, stamp)| stamp);
            stamp.is_some_and(|stamp| stamp >= since)
        };
        let is_data = |path: &&String| !path.contains(crate::RECOVERY_DIRECTORY);
        self.aside.is_some() && self.set_aside.iter().filter(is_data).any(is_of_run)
    }
}

impl NodeView {
    /// The id of the cluster that a start with `new` and these settings would make.
    pub fn own_bootstrap_cluster(&self) -> Option<ClusterId> {
        bootstrap_ids(&self.settings).map(|ids| ids.cluster)
    }
}

/// What a node's definition was before.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberDefinition {
    /// Its name.
    pub name: String,
    /// Its id, where the runtime has one.
    pub id: Option<String>,
    /// The definition itself. It may hold secrets: it is written to the journal only.
    pub definition: serde_json::Value,
    /// A script that makes the process as it was.
    pub rescue_before: String,
    /// A script that makes it as it will be.
    pub rescue_after: String,
    /// Restart policy by name, where the runtime has one.
    pub restart_policy: String,
    /// Its maximum retry count.
    pub restart_maximum: i64,
    /// Whether it ran (or was restarting).
    pub was_running: bool,
}

/// What lies beside the data for another person to resume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRecord {
    /// Run id.
    pub run: String,
    /// `user@machine`.
    pub who: String,
    /// When it began, RFC 3339.
    pub since: String,
    /// Member name.
    pub member: String,
    /// Cluster id.
    pub cluster: String,
    /// The entry to remove; `None` where it was gone or unstarted already.
    pub old_id: Option<MemberId>,
    /// Stamp in the names of what is set aside.
    pub stamp: String,
    /// The folder of the node where the old data goes, where one was named.
    #[serde(default)]
    pub aside_dir: Option<String>,
    /// The old definition.
    pub saved: MemberDefinition,
}
