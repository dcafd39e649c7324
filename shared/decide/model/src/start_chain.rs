// SPDX-License-Identifier: Apache-2.0

//! What has to work for a member to start on its data, whichever program manages it.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Place, WalIdentity};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StartChain {
    /// The faults that were found, in the order of their links. None does not prove that a start succeeds.
    pub breaks: Vec<Break>,
    /// The faults that only the next start or boot would meet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dormant: Vec<Break>,
    /// What the node's logs show that may have harmed the member. They are read only if it is down or slow.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_events: Vec<NodeEvent>,
    /// The values in its definition that a peer's can be compared with.
    #[serde(skip)]
    pub settings: Vec<Setting>,
    pub data_home: DataHome,
    /// Other directories with data of this member. They are searched only if its own is empty or new.
    pub other_data: Vec<OtherData>,
    /// The checks that failed on the node, so that it is unknown what they would have found.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<FailedCheck>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCheck {
    pub check: NodeCheck,
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeCheck {
    Supervisor,
    Mounts,
    OtherData,
    KernelLog,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEvent {
    pub kind: NodeEventKind,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeEventKind {
    /// An error of the device that holds the data.
    DiskError,
    MemoryKill,
    /// The previous boot ended without a shutdown.
    UncleanBoot,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Link {
    Definition,
    Supervisor,
    Runtime,
    Program,
    Mounts,
    Process,
}

/// A fault has the same name as its finding, and as its log signature if it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StartFault {
    ManifestUnreadable,
    UnitInvalid,
    UnitFileMissing,
    UnitBlocked,
    UnitPrestart,
    KubeletDown,
    KubeletConfig,
    KubeletSwap,
    KubeletFlag,
    KubeletCertificate,
    KubeletPodPath,
    PodRejected,
    RuntimeDown,
    PauseImage,
    PodImage,
    ProgramMissing,
    PodCannotStart,
    DataNotMounted,
    DataHidden,
    StartFailed,
    NotEnabled,
    BootMount,
    /// The member relies on a state that a boot does not restore.
    BootDiffers,
    RuntimeConfig,
    ProgramVersion,
    SettingsRejected,
    AddressUnavailable,
    CertificateUnusable,
    DataUnwritable,
    DiskFailing,
    DataNotPersistent,
    DataDirectoryChanged,
    #[serde(rename = "latent-damage")]
    FilesDamaged,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Break {
    pub link: Link,
    pub fault: StartFault,
    pub basis: Basis,
    /// Who or what reports `message`.
    pub source: String,
    pub message: String,
    /// The value to correct.
    pub setting: Option<Setting>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Basis {
    /// The evidence disappears when the fault is corrected.
    Current,
    /// Only a line of a log shows the fault, or a command that runs before etcd may correct it.
    Indirect,
    /// The evidence stays until the next start, so the fault may be gone.
    LastAttempt,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    pub name: String,
    pub value: String,
    pub place: Option<Place>,
    /// The right value, if it is known.
    pub wanted: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", content = "path", rename_all = "kebab-case")]
pub enum DataHome {
    #[default]
    Unknown,
    Node(String),
    /// No volume holds the data directory.
    Container,
}

impl From<Result<String, crate::Unmapped>> for DataHome {
    fn from(on_node: Result<String, crate::Unmapped>) -> Self {
        match on_node {
            Ok(path) => Self::Node(path),
            Err(crate::Unmapped::NotOnNode(_)) => Self::Container,
            Err(crate::Unmapped::Unknown { .. }) => Self::Unknown,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherData {
    pub path: String,
    pub identity: WalIdentity,
    pub commit_index: u64,
    pub bytes: u64,
    pub modified: Timestamp,
    /// The change that makes the member use this directory, if one is enough.
    pub correction: Option<Setting>,
    /// The name that `member` has in `path`, if it was renamed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renamed_to: Option<String>,
    /// The directory of its write-ahead log, if that is separate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_dir: Option<String>,
}

impl OtherData {
    /// Whether etcd could use `path` as its data directory, without a rename or a second setting.
    pub fn is_data_directory(&self) -> bool {
        self.renamed_to.is_none() && self.wal_dir.is_none()
    }

    /// The directory that a message names.
    pub fn location(&self) -> String {
        match &self.renamed_to {
            Some(name) => format!("{}/{name}", self.path),
            None => self.path.clone(),
        }
    }
}

impl StartFault {
    pub fn link(self) -> Link {
        use StartFault::*;
        match self {
            ManifestUnreadable | UnitInvalid | UnitFileMissing => Link::Definition,
            NotEnabled | BootMount | BootDiffers | UnitBlocked | UnitPrestart | KubeletDown
            | KubeletConfig | KubeletSwap | KubeletFlag | KubeletCertificate | KubeletPodPath
            | PodRejected => Link::Supervisor,
            RuntimeDown | RuntimeConfig | PauseImage => Link::Runtime,
            PodImage | ProgramMissing | ProgramVersion => Link::Program,
            PodCannotStart | DataNotMounted | DataHidden | DiskFailing | DataUnwritable
            | DataNotPersistent | DataDirectoryChanged => Link::Mounts,
            StartFailed | SettingsRejected | AddressUnavailable | CertificateUnusable
            | FilesDamaged => Link::Process,
        }
    }
}

impl Break {
    pub fn new(fault: StartFault, source: &str, message: impl Into<String>) -> Self {
        Self {
            link: fault.link(),
            fault,
            basis: Basis::Current,
            source: source.to_owned(),
            message: message.into(),
            setting: None,
        }
    }

    #[must_use]
    pub fn at(self, setting: impl Into<Option<Setting>>) -> Self {
        Self {
            setting: setting.into(),
            ..self
        }
    }

    #[must_use]
    pub fn indirectly(self) -> Self {
        Self {
            basis: Basis::Indirect,
            ..self
        }
    }

    #[must_use]
    pub fn of_last_attempt(self) -> Self {
        Self {
            basis: Basis::LastAttempt,
            ..self
        }
    }
}

impl Setting {
    pub fn new(name: &str, value: &str, place: Option<Place>) -> Self {
        Self {
            name: name.to_owned(),
            value: value.to_owned(),
            place,
            wanted: None,
        }
    }

    #[must_use]
    pub fn wanting(self, value: &str) -> Self {
        Self {
            wanted: Some(value.to_owned()),
            ..self
        }
    }
}

impl std::fmt::Display for Setting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {:?}", self.name, self.value)?;
        self.place
            .iter()
            .try_for_each(|place| write!(f, " in {place}"))
    }
}

impl StartChain {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn add_failure(&mut self, check: NodeCheck, reason: impl std::fmt::Display) {
        let reason = reason.to_string();
        let failure = FailedCheck { check, reason };
        if !self.unchecked.contains(&failure) {
            self.unchecked.push(failure);
        }
    }
}

impl NodeCheck {
    pub fn name(self) -> &'static str {
        match self {
            Self::Supervisor => "supervisor",
            Self::Mounts => "mounts",
            Self::OtherData => "other data directories",
            Self::KernelLog => "kernel log",
        }
    }
}
