// SPDX-License-Identifier: Apache-2.0

//! The serialisable data that is observed of a cluster, and the facts about etcd that every crate needs.

mod access_flags;
mod contents;
pub mod definition;
mod distribution;
mod etcd_config;
mod host;
mod id;
mod manifest;
mod measurement;
mod member;
mod node;
mod observation;
mod pod;
mod probe;
mod process;
mod raft;
pub mod releases;
mod start_chain;
mod stateful_set;
mod storage;
mod talos;
mod tls;
pub mod url;
mod version;

pub use access_flags::{kubectl_with, translate_flags};
pub use contents::Contents;
pub use definition::{DataDirectories, Definition, Mount, Paths, Storage, Unmapped};
pub use distribution::Distribution;
pub use etcd_config::EtcdConfig;
pub use host::{
    CertificateFile, CertificateRole, CgroupDriver, HostAddress, HostFacts, KubeletFacts, Place,
    QuotaPlace, RequestFiles, ServerFacts, SigningFiles,
};
pub use id::{ClusterId, MemberId};
pub use manifest::{
    ACTIVE_MANIFEST, ManifestFile, ManifestFolder, MovedManifest, STOPPED_MANIFEST,
};
pub use measurement::{
    CpuLimit, DeviceLoad, DiskWriter, IoLimit, LinkResult, Measurement, NodeLoad, PeerLink,
    ReadTimes,
};
pub use member::{
    Alarm, AlarmKind, HashKv, HttpHealth, ListedMember, MemberObservation, MetricSample, Metrics,
    ReadProbe, ResponseHeader, Status,
};
pub use node::{
    ApiServer, ClusterApiMachine, EtcdDeploymentSummary, KubernetesObservation, NodeCondition,
    NodeObservation,
};
pub use observation::{
    AccessReport, FailedLogin, ListSource, OBSERVATION_SCHEMA, Observation, ReplacedCluster,
    RunState, UnfinishedRun, Via,
};
pub use pod::{PodEvent, PodFacts, Termination};
pub use probe::{Probe, ProbeError, ProbeErrorKind};
pub use process::{
    ConfiguredLimit, FailingUnit, LogTail, ProcessKind, ProcessObservation, ProcessSetup,
    ProcessState, Resource,
};
pub use raft::{EMPTY_REVISION, REVISION_BUMP, quorum_size};
pub use start_chain::{
    Basis, Break, DataHome, FailedCheck, Link, NodeCheck, NodeEvent, NodeEventKind, OtherData,
    Setting, StartChain, StartFault,
};
pub use stateful_set::{
    Exclusion, PodControl, Reconciler, ReplicaFacts, StatefulSetFacts, VolumeSpace,
};
pub use storage::{
    DiskEntry, FileAccess, FileSystem, LogContent, Ownership, StorageFacts, StoredRaftState,
    WalIdentity,
};
pub use talos::{TALOS_DATA_DIR, TalosAccess, TalosReset, TalosRole, TalosVolume};
pub use tls::{CertificateFacts, TlsObservation};
pub use version::Version;

/// The key in etcd that excludes concurrent operations.
pub const LOCK_KEY: &str = "kubectl-etcd.io/replace/lock";
