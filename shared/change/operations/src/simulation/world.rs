// SPDX-License-Identifier: Apache-2.0

//! The state of the simulated members and nodes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use member_manager::RunRecord;
use member_manager::view::{LockHolder, WalIdentity};
use model::{Alarm, ClusterId, EtcdConfig, ListedMember, MemberId};

pub const SNAPSHOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/three-members.db");
pub const DATA_DIR: &str = "/data";
pub const MEMBER_DIR: &str = "/data/member";
pub const SEGMENT: &str = "wal/0000000000000000-0000000000000000.wal";
pub const CLIENT_PORT: u16 = 41489;
pub const RESTORED_CLUSTER: ClusterId = ClusterId(0xc2);
/// The member ids in [`SNAPSHOT`]. The first three nodes use these members' ids and peer URLs.
const IDS: [u64; 3] = [
    0xdf37_cc6f_265c_e220,
    0x0153_5b2c_ef3d_7701,
    0xcc7c_1134_761e_3b40,
];

#[derive(Clone, Debug, Default, PartialEq)]
pub struct World {
    pub cluster: ClusterId,
    /// etcd's member list.
    pub member_list: Vec<ListedMember>,
    pub leader: MemberId,
    /// How long the members have no leader after the last removal, which happened at `removed_at`.
    pub election_time: Duration,
    pub removed_at: Option<Instant>,
    /// The number of calls of `add_member`, which determines the next member id.
    pub added_count: usize,
    /// The value of the lock's key in etcd.
    pub lock: Option<Vec<u8>>,
    pub alarms: Vec<Alarm>,
    pub nodes: Vec<Node>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Node {
    pub number: usize,
    pub files: BTreeMap<String, Vec<u8>>,
    /// The member whose data makes etcd crash on this node.
    pub corrupt_member: Option<MemberId>,
    /// The members whose removal its files record.
    pub removed_members: Vec<MemberId>,
    pub is_gone: bool,
    pub is_fragmented: bool,
    pub is_disk_full: bool,
    /// `None` without an API server. Otherwise, whether it works, which it does only until the next restart.
    pub api_server_works: Option<bool>,
    /// The quota in its settings, and the one with which it was started. 0 is the default.
    pub quota: u64,
    pub running_quota: u64,
    pub is_started: bool,
    pub restarts_automatically: bool,
    /// The `--initial-cluster` with which it joins, once that has replaced its original settings.
    pub initial_cluster: Option<String>,
    /// Whether the operation holds the lock on the database file.
    pub is_database_held: bool,
    pub lock: Option<LockHolder>,
    pub record: Option<RunRecord>,
}

/// The start of a write-ahead log: a checksum record, and the metadata with the two ids.
pub fn wal_header(identity: WalIdentity) -> Vec<u8> {
    use prost::encoding::{bytes, uint64};
    let mut metadata = Vec::new();
    uint64::encode(1, &identity.member.0, &mut metadata);
    uint64::encode(2, &identity.cluster.0, &mut metadata);
    let frame = |(kind, data): (u64, Vec<u8>)| {
        let mut record = Vec::new();
        uint64::encode(1, &kind, &mut record);
        uint64::encode(2, &crc32c::crc32c(&data).into(), &mut record);
        bytes::encode(3, &data, &mut record);
        // Records are aligned to 8 bytes, and the top byte of the length encodes the padding.
        let padding = (8 - record.len() % 8) % 8;
        let padding_bits = if padding > 0 {
            (0x80 | padding as u64) << 56
        } else {
            0
        };
        let length = (record.len() as u64 | padding_bits).to_le_bytes();
        [&length[..], &record, &vec![0; padding]].concat()
    };
    // Record type 4 is a checksum, and type 1 is metadata.
    [(4, Vec::new()), (1, metadata)]
        .into_iter()
        .flat_map(frame)
        .collect()
}

impl Node {
    pub fn name(&self) -> String {
        format!("n{}", self.number)
    }

    pub fn host(&self) -> String {
        format!("127.0.0.{}", self.number)
    }

    pub fn peer_url(&self) -> String {
        format!("http://{}:41490", self.host())
    }

    pub fn client_url(&self) -> String {
        format!("http://{}:{CLIENT_PORT}", self.host())
    }

    pub fn identity(&self) -> Option<WalIdentity> {
        let found =
            etcd_files::parse_wal_identity(self.files.get(&format!("{MEMBER_DIR}/{SEGMENT}"))?)
                .ok()?;
        Some(WalIdentity {
            member: MemberId(found.member_id),
            cluster: ClusterId(found.cluster_id),
        })
    }

    pub fn write_log(&mut self, member: MemberId, cluster: ClusterId) {
        let log = wal_header(WalIdentity { member, cluster });
        self.files.insert(format!("{MEMBER_DIR}/{SEGMENT}"), log);
    }

    pub fn has_directory(&self, path: &str) -> bool {
        self.files
            .keys()
            .any(|file| file.starts_with(&format!("{path}/")))
    }

    pub fn rename(&mut self, from: &str, to: &str) {
        assert!(!self.has_directory(to), "{to} would be overwritten");
        let moved = |(path, bytes): (String, Vec<u8>)| match path.strip_prefix(&format!("{from}/"))
        {
            Some(rest) => (format!("{to}/{rest}"), bytes),
            None => (path, bytes),
        };
        self.files = std::mem::take(&mut self.files)
            .into_iter()
            .map(moved)
            .collect();
    }

    pub fn config(&self) -> EtcdConfig {
        let state = if self.initial_cluster.is_some() {
            "existing"
        } else {
            "new"
        };
        let flags = [
            format!("--name={}", self.name()),
            format!("--data-dir={DATA_DIR}"),
            format!("--initial-advertise-peer-urls={}", self.peer_url()),
            format!("--advertise-client-urls={}", self.client_url()),
            format!("--initial-cluster-state={state}"),
            format!("--quota-backend-bytes={}", self.quota),
        ];
        let list = self
            .initial_cluster
            .iter()
            .map(|list| format!("--initial-cluster={list}"));
        let flags: Vec<_> = flags.into_iter().chain(list).collect();
        EtcdConfig::from_command(flags.iter().map(String::as_str), [])
    }
}

impl World {
    /// A healthy cluster whose leader is the second member.
    pub fn new(size: usize) -> Self {
        let mut world = Self {
            cluster: ClusterId(0xc1),
            leader: MemberId(IDS[1]),
            ..Self::default()
        };
        for number in 1..=size {
            let node = Node {
                number,
                restarts_automatically: true,
                ..Node::default()
            };
            world.add_member(vec![node.peer_url()], /* is_learner */ false);
            world.nodes.push(node);
            world.boot(number - 1);
        }
        world
    }

    pub fn add_member(&mut self, peer_urls: Vec<String>, is_learner: bool) {
        let id = MemberId(
            IDS.get(self.added_count)
                .copied()
                .unwrap_or(self.added_count as u64),
        );
        self.added_count += 1;
        self.member_list.push(ListedMember {
            id,
            peer_urls,
            is_learner,
            ..ListedMember::default()
        });
    }

    /// Starts etcd on a node. Newly restored data replaces the cluster with one that has only this member.
    pub fn boot(&mut self, position: usize) {
        let node = &mut self.nodes[position];
        (node.is_started, node.running_quota) = (true, node.quota);
        if let Some(restored) = node
            .identity()
            .filter(|id| id.cluster == RESTORED_CLUSTER && id.cluster != self.cluster)
        {
            (self.cluster, self.leader) = (restored.cluster, restored.member);
            self.member_list = vec![ListedMember {
                id: restored.member,
                peer_urls: vec![node.peer_url()],
                ..ListedMember::default()
            }];
        }
        let entry = self
            .member_list
            .iter_mut()
            .find(|entry| entry.peer_urls == [node.peer_url()]);
        if node.identity().is_none() {
            let entry = entry
                .as_ref()
                .expect("an unlisted member was started without data");
            assert!(
                !entry.is_started(),
                "a member that has voted was started without its data"
            );
            node.write_log(entry.id, self.cluster);
        }
        if let Some(entry) =
            entry.filter(|entry| Some(entry.id) == node.identity().map(|id| id.member))
        {
            (entry.name, entry.client_urls) = (node.name(), vec![node.client_url()]);
        }
    }

    /// The entry under which the node serves requests.
    pub fn serving(&self, position: usize) -> Option<&ListedMember> {
        let node = &self.nodes[position];
        let id = node
            .identity()
            .filter(|id| id.cluster == self.cluster)?
            .member;
        let entry = self.member_list.iter().find(|entry| entry.id == id);
        entry.filter(|_| node.is_started && node.corrupt_member != Some(id))
    }

    pub fn serving_voters(&self) -> Vec<MemberId> {
        let serving = (0..self.nodes.len()).filter_map(|position| self.serving(position));
        serving
            .filter(|entry| !entry.is_learner)
            .map(|entry| entry.id)
            .collect()
    }

    pub fn is_electing(&self) -> bool {
        self.removed_at
            .is_some_and(|since| since.elapsed() < self.election_time)
    }

    /// `None` without a quorum.
    pub fn leader(&self) -> Option<MemberId> {
        let serving = self.serving_voters();
        let voters = self.member_list.iter().filter(|entry| !entry.is_learner);
        let has_quorum = serving.len() > voters.count() / 2;
        let leader = serving.iter().find(|id| **id == self.leader);
        leader.or(serving.first()).copied().filter(|_| has_quorum)
    }

    pub fn corrupt(&mut self, position: usize) {
        self.nodes[position].corrupt_member = self.nodes[position].identity().map(|id| id.member);
    }
}
