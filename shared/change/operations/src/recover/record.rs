// SPDX-License-Identifier: Apache-2.0

//! `recovery.json`, the file beside the journal from which an interrupted recovery is resumed.

use std::path::{Path, PathBuf};

use base::error::ShownError;
use diagnosis::view::Target;
use engine::StepId;
use jiff::Timestamp;
use model::ClusterId;
use recovery::gate::{Consent, Receipt};
use recovery::{Loss, Role};
use serde::{Deserialize, Serialize};

pub(super) const FILE: &str = "recovery.json";

/// The flags of `recover`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Choices {
    /// The member whose data to restore, as `NAME` or `NAME:PATH`.
    pub source: Option<String>,
    pub snapshot: Option<PathBuf>,
    pub destroyed: Vec<String>,
    #[serde(default)]
    pub salvage: bool,
    /// The user states that etcd's authentication was off, in case a salvage cannot tell from the files.
    #[serde(default)]
    pub auth_was_off: bool,
    pub accept_data_loss: bool,
    /// Whether the cluster may still work. It implies `accept_data_loss`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overwrite: bool,
    /// Whether the snapshot may be that of any cluster. It implies `overwrite`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_other_cluster: bool,
    pub etcdutl: Option<PathBuf>,
    pub etcd_binary: Option<PathBuf>,
}

impl Choices {
    /// The member that `--source` names, and the path on its node if one is given.
    pub(crate) fn source_parts(&self) -> Option<(&str, Option<&str>)> {
        let source = self.source.as_deref()?;
        // A member without a name is known by its URL.
        let colon = source
            .match_indices(":/")
            .find(|(at, _)| !source[*at..].starts_with("://"));
        Some(match colon {
            Some((at, _)) => (&source[..at], Some(source[at + 1..].trim_end_matches('/'))),
            None => (source, None),
        })
    }
}

/// The values with which the restore gives the same database again, on which the new cluster's log can be replayed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RestoreSettings {
    pub revision: i64,
    pub token: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct KubernetesRestore {
    /// What the step `Verify` has found out about the Secrets.
    pub secrets: Option<String>,
    /// What is left for the operator, each with its commands.
    pub remaining_steps: Vec<(String, Vec<String>)>,
    /// Whether the cluster's own Nodes have been added to the restored data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_own_nodes: bool,
}

/// The progress of a recovery. The *source* is the database and WAL that it restores.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    pub choices: Choices,
    /// The last step that began.
    pub step: StepId,
    /// The timestamp in `member.before-STAMP`, the name under which each member's old data is kept.
    pub stamp: String,
    pub members: Vec<MemberRecord>,
    /// The index in `members` of the member that restores the data and starts the new cluster.
    pub first: usize,
    /// Whether the user agreed to a plan that loses no acknowledged write.
    pub promised_no_loss: bool,
    /// The highest revision seen anywhere, also in members that have been stopped since.
    pub highest_revision: i64,
    /// The highest revision in the files whose writes are lost. A resumed run finds it again before it restores.
    #[serde(skip)]
    pub highest_given_up: Option<i64>,
    pub data: Option<RecoveredData>,
    pub new_cluster: Option<ClusterId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prepared: Option<PreparedRestore>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreSettings>,
    /// Set if a backup of Kubernetes is restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<KubernetesRestore>,
}

/// The snapshot that the operator restores with RKE2 or k3s.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PreparedRestore {
    pub revision: i64,
    pub bytes: u64,
    /// The ids of the other members. That restore can repeat the old cluster id, so only these tell old data from new.
    pub old_members: Vec<model::MemberId>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct MemberRecord {
    pub target: Target,
    pub role: Role,
    /// The Docker engine or machine on which the member is locked and stopped, if it was reached.
    pub address: Option<String>,
    /// The modification time of the member's WAL when the source was chosen.
    pub log_modified: Option<Timestamp>,
    pub has_joined: bool,
    /// The lock of the member's interrupted replacement, which this recovery finishes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replacement: Option<member_manager::view::LockHolder>,
    /// The source has all of this member's writes up to this revision: while both were running, this member
    /// and the `--source` member returned the same HashKV result for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_revision: Option<i64>,
    /// The files that the gate has cleared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receipt: Option<Receipt>,
}

impl MemberRecord {
    /// Whether the node was reachable when step `Lock` began. Only such nodes are locked and stopped.
    pub fn was_reached_at_lock(&self) -> bool {
        self.address.is_some()
    }
}

/// The data that the new cluster starts with.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RecoveredData {
    /// A description for the report, such as "the log of a, replayed on the database of b".
    pub source: String,
    /// A verified copy on this machine. The file might not exist until the new cluster has started.
    pub snapshot: PathBuf,
    /// The revision of the data before the restore adds `REVISION_BUMP`.
    pub revision: i64,
    pub loss: Loss,
    #[serde(default)]
    pub salvage: Option<Salvaged>,
    /// The most keys that were given up with the v2 store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub v2_keys: Option<u64>,
}

/// The result of rebuilding a database from damaged files (`--salvage`) or, in a plan, the expected result.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Salvaged {
    #[serde(flatten)]
    pub summary: salvage::Summary,
    /// The local file that lists the doubtful keys for the user to review. `None` if there are none.
    pub review_file: Option<PathBuf>,
}

impl Record {
    pub fn recovered_data(&self) -> Result<&RecoveredData, ShownError> {
        self.data
            .as_ref()
            .ok_or_else(|| ShownError::failed("the journal does not name the recovered data"))
    }

    pub fn consent(&self) -> Consent {
        if self.choices.accept_data_loss {
            Consent::Loss
        } else if self.promised_no_loss {
            Consent::NoLoss
        } else {
            Consent::NoKnownLoss
        }
    }

    pub fn load(directory: &Path) -> Result<Self, ShownError> {
        let path = directory.join(FILE);
        let read = || -> std::io::Result<Self> {
            let record: Self = serde_json::from_slice(&std::fs::read(&path)?)?;
            match record.first < record.members.len() {
                true => Ok(record),
                false => Err(std::io::Error::other("it does not list the first member")),
            }
        };
        read().map_err(|error| {
            ShownError::failed(format!("cannot read \"{}\"", path.display())).caused_by(error)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_a_restore_from_another_cluster_is_read() {
        let record =
            Record::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/moved")).unwrap();
        assert!(record.choices.from_other_cluster);
        assert_eq!(
            serde_json::json!(record.members[0].receipt)
                .as_array()
                .unwrap()
                .len(),
            2
        );
        assert_eq!(record.restore.unwrap().revision, 2_000_000_819);
        let restore = record.kubernetes.unwrap();
        assert!(restore.remaining_steps.len() == 3 && !restore.has_own_nodes);
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/own-nodes");
        assert!(
            Record::load(&directory)
                .unwrap()
                .kubernetes
                .unwrap()
                .has_own_nodes
        );
    }

    #[test]
    fn a_record_of_compared_members_is_read() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/compared");
        let members = Record::load(&directory).unwrap().members;
        let shared: Vec<_> = members.iter().map(|it| it.shared_revision).collect();
        assert_eq!(shared, [Some(8), Some(9), None]);
    }

    #[test]
    fn a_record_of_a_prepared_restore_is_read() {
        let record =
            Record::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/prepared")).unwrap();
        let prepared = record.prepared.unwrap();
        assert!(prepared.revision > record.highest_revision && prepared.old_members.len() == 2);
    }

    #[test]
    fn a_record_of_a_salvage_is_read() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/salvaged");
        let record = Record::load(&directory).unwrap();
        let data = record.data.unwrap();
        assert!(record.choices.salvage);
        assert_eq!(data.salvage.unwrap().summary.revision, data.revision);
    }

    #[test]
    fn a_record_of_a_lost_v2_store_is_read() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/v2-store");
        let data = Record::load(&directory).unwrap().data.unwrap();
        assert_eq!(data.v2_keys, Some(1));
        assert!(data.loss.to_string().contains("v2 store"));
    }

    #[test]
    fn the_loss_on_a_newer_release_is_read() {
        let stored = r#"{"kind": "unknown", "reason": {"newer-release": ["n1"]}}"#;
        let loss: recovery::Loss = serde_json::from_str(stored).unwrap();
        assert!(loss.to_string().contains("not replayed: n1"));
    }

    #[test]
    fn a_record_of_the_first_format_is_read() {
        let record = Record::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata")).unwrap();
        assert_eq!(record.step, StepId::Unlock);
        assert_eq!(record.choices.destroyed, ["etcd-n2", "etcd-n3"]);
        assert!(record.members[record.first].has_joined && record.new_cluster.is_some());
        let loss = record.data.unwrap().loss.to_string();
        assert!(loss.ends_with("not read in full: etcd-n2, etcd-n3."));
    }
}
