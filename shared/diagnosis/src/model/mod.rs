// SPDX-License-Identifier: Apache-2.0

//! The serialisable data types of observations and findings. This module does no I/O.

mod choice;
mod contents;
mod distribution;
mod etcd_config;
mod finding;
mod health;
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
mod refusal;
mod refusal_id;
mod storage;
mod tls;
mod verdict;
mod version;

pub use choice::Choice;
pub use contents::Contents;
pub use distribution::Distribution;
pub use etcd_config::EtcdConfig;
pub use finding::{Evidence, Finding, FindingId, Remedy, Severity, Subject};
pub use health::{MemberAssessment, MemberHealth};
pub use host::{
    CertificateFile, CertificateRole, CgroupDriver, HostAddress, HostFacts, KubeletFacts,
    RequestFiles, SigningFiles,
};
pub use id::{ClusterId, MemberId};
pub use manifest::{ManifestFile, ManifestFolder};
pub use measurement::{
    CpuLimit, DeviceLoad, DiskWriter, LinkResult, Measurement, NodeLoad, PeerLink, ReadTimes,
};
pub use member::{
    Alarm, AlarmKind, HashKv, HttpHealth, ListedMember, MemberObservation, MetricSample, Metrics,
    ReadProbe, ResponseHeader, Status,
};
pub use node::{
    ApiServer, ClusterApiMachine, EtcdDeploymentSummary, KubernetesObservation, NodeCondition,
    NodeObservation,
};
pub use observation::{AccessReport, ListSource, OBSERVATION_SCHEMA, Observation, Via};
pub use pod::{PodEvent, PodFacts, Termination};
pub use probe::{Probe, ProbeError, ProbeErrorKind};
pub use process::{LogTail, ProcessKind, ProcessObservation, ProcessState};
pub use refusal::Refusal;
pub use refusal_id::RefusalId;
pub use storage::{
    DiskEntry, FileAccess, FileSystem, LogContent, Ownership, StorageFacts, StoredRaftState,
    WalIdentity,
};
pub use tls::{CertificateFacts, TlsObservation};
pub use verdict::{Assessment, QuorumFacts, REPORT_SCHEMA, SkippedChecks, Verdict};
pub use version::Version;
