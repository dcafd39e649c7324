// SPDX-License-Identifier: Apache-2.0

//! The schema of `events.yaml`, which lists the messages that report a change in a member's state.

use serde::Deserialize;

use super::MessagePattern;

/// A change in a member's state. Unlike a signature, which is a known problem, an event can be harmless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum EventKind {
    /// The process logged one of the first lines of a start.
    Start,
    /// The member logged its name or IDs.
    Identity,
    /// The member serves clients.
    Ready,
    /// A leader is known.
    Leader,
    Leaderless,
    /// The member sent or received something that only a leader sends.
    LeaderActivity,
    /// The member could not register itself, because it has no leader or is far behind the leader.
    PublishTimeout,
    /// The member has installed a snapshot from the leader.
    SnapshotApplied,
    /// raft listed the voting members.
    Voters,
    /// Talos has generated etcd's configuration.
    Configured,
    KubeletStarted,
    /// The etcd pod has started, or a new kubelet tries to start it.
    PodStarting,
    /// A peer is connected.
    PeerActive,
    /// A peer left the member list.
    PeerRemoved,
    /// An alarm, such as NOSPACE, was disarmed.
    Disarmed,
    Defragmented,
    /// A hash check or compaction succeeded, which it would not if the members' data differed.
    Consistent,
    /// k3s or RKE2 accepted its etcd member.
    Datastore,
    /// `--force-new-cluster` removed entries from the end of the WAL.
    EntriesDiscarded,
    /// The process received a signal to stop.
    Shutdown,
    /// systemd or Docker Compose saw the process fail.
    Exit,
    /// A client that needs etcd is working.
    ClientWorks,
    /// An error that working members log.
    Harmless,
    /// A line that shows the platform.
    Platform,
}

/// A platform that needs its own remedies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Platform {
    /// k3s or RKE2.
    Rancher,
    /// A pod of a StatefulSet or an operator, which the plugins cannot repair.
    Workload,
    /// Talos, whose nodes have no shell.
    Talos,
    /// k0s, which supervises etcd and writes its log to its own journal.
    K0s,
}

/// An event and the messages that report it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Event {
    pub(crate) event: EventKind,
    /// A start logs several lines in a fixed order. For a `Start` event, this is its line's position, from 1.
    #[serde(default)]
    pub(crate) step: u8,
    pub(crate) platform: Option<Platform>,
    pub(crate) texts: Vec<MessagePattern>,
}

impl Event {
    /// The `step` of the first line that k3s or RKE2 itself logs when it starts.
    pub(crate) const RANCHER_START_STEP: u8 = 1;
    /// The step of the line with the member's name.
    pub(crate) const NAME_STEP: u8 = 4;

    /// Returns the event's position among the lines of a successful start. The `Start` events come first and
    /// end with `NAME_STEP`. `Identity` and `Ready` follow. The order shows whether a log was saved
    /// backwards.
    pub(crate) fn startup_order(&self) -> Option<u8> {
        match self.event {
            EventKind::Start => Some(self.step),
            EventKind::Identity => Some(Self::NAME_STEP + 1),
            EventKind::Ready => Some(Self::NAME_STEP + 2),
            _ => None,
        }
    }
}
