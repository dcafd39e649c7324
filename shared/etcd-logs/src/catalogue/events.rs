// SPDX-License-Identifier: Apache-2.0

use serde::Deserialize;

use super::Text;

/// What happened in the life of a member, good news included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum EventKind {
    /// The process began.
    Start,
    /// It learnt or printed who it is.
    Identity,
    /// It serves clients.
    Ready,
    /// A leader is known.
    Leader,
    /// No leader is known.
    Leaderless,
    /// A peer is connected.
    PeerActive,
    /// A peer left the member list.
    PeerRemoved,
    /// An alarm was disarmed.
    Disarmed,
    /// The database was defragmented.
    Defragmented,
    /// Something succeeded that fails while the members' data differs.
    Consistent,
    /// k3s or RKE2 accepted its etcd member.
    Datastore,
    /// It was told to stop.
    Shutdown,
    /// systemd saw the process fail.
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
}

/// One event and the lines that tell it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Event {
    /// What happened.
    pub(crate) event: EventKind,
    /// For a start: its place among the lines that one start prints.
    #[serde(default)]
    pub(crate) step: u8,
    /// For a platform: which one.
    pub(crate) platform: Option<Platform>,
    /// The texts, as those of a signature.
    pub(crate) texts: Vec<Text>,
}

impl Event {
    /// The step of k3s's or RKE2's own first line.
    pub(crate) const HOST_STEP: u8 = 1;
    /// The step of the line with the member's name.
    pub(crate) const NAME_STEP: u8 = 4;

    /// Its position among the lines of a successful start.
    pub(crate) fn startup_order(&self) -> Option<u8> {
        match self.event {
            EventKind::Start => Some(self.step),
            EventKind::Identity => Some(Self::NAME_STEP + 1),
            EventKind::Ready => Some(Self::NAME_STEP + 2),
            _ => None,
        }
    }
}
