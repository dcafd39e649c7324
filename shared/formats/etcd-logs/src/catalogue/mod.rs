// SPDX-License-Identifier: Apache-2.0

//! The built-in catalogue of log messages. A signature describes a known problem, and each YAML file here
//! holds one lettered group of them. `events.yaml` instead lists changes of state, such as an election.

mod events;
mod load;
mod signature;
mod version_range;

pub use events::Platform;
pub(crate) use events::{Event, EventKind};
pub(crate) use load::Candidate;
pub use load::{Catalogue, CatalogueError, catalogue};
pub(crate) use signature::RemedyCommand;
pub use signature::{
    Group, MessagePattern, Origin, Phrase, ResolvingEvent, Role, Severity, Signature, TextKind,
    Writers,
};
pub(crate) use version_range::parse_version_numbers;
pub use version_range::{Project, ProjectVersion, VersionRange};

/// The id of the finding for a member without a leader.
pub(crate) const NO_QUORUM: &str = "no-quorum";
/// The id of the error that clients get from a member without a leader.
pub(crate) const NO_LEADER: &str = "no-leader";
/// The id of the finding for a member that receives a snapshot.
pub(crate) const CATCHING_UP: &str = "snapshot-catch-up";
/// The id of the finding for a member that keeps restarting.
pub const RESTART_LOOP: &str = "restart-loop";
/// The group of the errors that a supervisor reports when it cannot start etcd.
pub(crate) const START_GROUP: char = 'M';

/// The data files of the groups, in the order of their letters.
const GROUPS: &[(&str, &str)] = &[
    ("a-database", include_str!("a-database.yaml")),
    ("b-raft-snapshots", include_str!("b-raft-snapshots.yaml")),
    ("c-write-ahead-log", include_str!("c-write-ahead-log.yaml")),
    ("d-raft", include_str!("d-raft.yaml")),
    ("e-identity", include_str!("e-identity.yaml")),
    ("f-reconfiguration", include_str!("f-reconfiguration.yaml")),
    (
        "g-space-and-divergence",
        include_str!("g-space-and-divergence.yaml"),
    ),
    (
        "h-performance-and-peers",
        include_str!("h-performance-and-peers.yaml"),
    ),
    ("i-tls-network-os", include_str!("i-tls-network-os.yaml")),
    ("j-versions", include_str!("j-versions.yaml")),
    (
        "k-clients-and-hosts",
        include_str!("k-clients-and-hosts.yaml"),
    ),
    ("l-states", include_str!("l-states.yaml")),
    ("m-start", include_str!("m-start.yaml")),
    ("n-node", include_str!("n-node.yaml")),
];

const EVENTS: &str = include_str!("events.yaml");
