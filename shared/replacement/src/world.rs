// SPDX-License-Identifier: Apache-2.0

//! What a plan is made from.

use diagnosis::model::{
    Alarm, AlarmKind, CertificateFacts, ClusterId, EtcdConfig, ListedMember, MemberHealth,
    MemberId, MemberObservation, Observation, ProbeErrorKind, Version,
};
use diagnosis::rules::{Commands, bootstrap_ids, member_health, quorum_size};
use serde::{Deserialize, Serialize};

use super::hashes;
use super::node::{RunRecord, fatal_words};
use super::options::Options;
use super::which_cluster::{header_of, is_at_port};

/// Everything that a plan is made from: what etcd says, what the target's node says, what an
/// earlier run left. Plain data; looking again gives a new one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct World {
    /// What etcd says (etcd-health's own observation).
    pub observation: Observation,
    /// Who is to be replaced.
    pub target: Target,
    /// What the target's node says.
    pub node: NodeView,
    /// Who else holds the cluster-wide lock, by the key in etcd.
    pub foreign_lock: Option<LockHolder>,
    /// What an unfinished run of ours knows that the world cannot tell.
    pub earlier: Option<Earlier>,
}

/// The member to be replaced, as it will be again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// Member name: what `--name` of its process says.
    pub name: String,
    /// Peer URLs that it advertises.
    pub peer_urls: Vec<String>,
    /// Client URLs that it advertises.
    pub client_urls: Vec<String>,
}

/// What an earlier, unfinished run knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Earlier {
    /// The run's id.
    pub run: String,
    /// The entry that it set out to remove.
    pub old_id: Option<MemberId>,
}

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

/// What the process of the target does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProcessState {
    /// Runs, and what answers is the listed member of this cluster.
    RunningAsMember,
    /// Runs, and what answers belongs to another cluster: its `new` start made one.
    RunningForeign,
    /// Runs by the runtime's word and answers nothing: whether it lives is not known.
    RunningSilent,
    /// Ends and is started again, over and over.
    CrashLooping,
    /// Does not run.
    Stopped,
    /// There is no process, nor one that an earlier run set aside.
    Absent,
}

/// What the node access says of the target's node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeView {
    /// What and where, such as `container "etcd" on ssh://root@10.0.0.2`.
    pub place: String,
    /// How a person does things there.
    pub words: NodeWords,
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
}

/// Words for a kind of node: what runs etcd there and how a person changes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeWords {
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
}

/// By the runtime's word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    pub refusal: String,
    /// One sentence.
    pub sentence: String,
    /// What to do.
    pub remedy: String,
}

/// The member list's word on the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EntryState {
    /// Listed, with a published name.
    ListedStarted,
    /// Listed at the target's peer URL, never started.
    ListedUnstarted,
    /// Not listed.
    NotListed,
}

/// A listed member with its health.
#[derive(Clone, Debug)]
pub struct Peer<'a> {
    /// The entry.
    pub listed: &'a ListedMember,
    /// What was seen.
    pub seen: &'a MemberObservation,
    /// Whether it does its work.
    pub health: MemberHealth,
}

impl DataView {
    /// Whether something that was set aside beside the data, under `since` or later, has yet to go to the
    /// folder of `--aside-dir`. (Stamps sort by time.)
    pub fn waits_to_leave(&self, since: &str) -> bool {
        let is_of_run = |path: &String| {
            let stamp = path.rsplit_once(".before-").map(|(_, stamp)| stamp);
            stamp.is_some_and(|stamp| stamp >= since)
        };
        self.aside.is_some() && self.set_aside.iter().any(is_of_run)
    }
}

impl NodeView {
    /// The id of the cluster that a start with `new` and these settings would make.
    pub fn own_bootstrap_cluster(&self) -> Option<ClusterId> {
        bootstrap_ids(&self.settings).map(|ids| ids.cluster)
    }
}

impl World {
    /// The target's entry in the member list: by peer URL, the only thing that etcd itself keeps
    /// unique, else by name (two members of one name are refused apart).
    pub fn entry(&self) -> Option<&ListedMember> {
        let by_url = self
            .observation
            .listed()
            .map(|(listed, _)| listed)
            .find(|listed| {
                listed
                    .peer_urls
                    .iter()
                    .any(|url| self.target.peer_urls.contains(url))
            });
        by_url.or_else(|| {
            self.observation
                .listed()
                .map(|(listed, _)| listed)
                .find(|listed| listed.is_started() && listed.name == self.target.name)
        })
    }

    /// What the list says of the target.
    pub fn entry_state(&self) -> EntryState {
        match self.entry() {
            None => EntryState::NotListed,
            Some(entry) if entry.is_started() => EntryState::ListedStarted,
            Some(_) => EntryState::ListedUnstarted,
        }
    }

    /// What was seen of the target through etcd's API.
    pub fn target_seen(&self) -> Option<&MemberObservation> {
        let id = self.entry().map(|entry| entry.id);
        self.observation
            .members
            .iter()
            .find(|m| id.is_some() && m.listed.as_ref().map(|l| l.id) == id)
            .or_else(|| {
                self.observation.members.iter().find(|m| {
                    m.listed.is_none()
                        && m.endpoint
                            .as_ref()
                            .is_some_and(|endpoint| self.is_target_endpoint(endpoint))
                })
            })
    }

    fn is_target_endpoint(&self, endpoint: &str) -> bool {
        self.target
            .client_urls
            .iter()
            .any(|url| url.trim_end_matches('/') == endpoint.trim_end_matches('/'))
    }

    /// What its process does: the runtime's word first, then what answers at its address.
    pub fn process_state(&self) -> ProcessState {
        match self.node.runtime {
            RuntimeState::Absent if self.node.kept.is_some() => ProcessState::Stopped,
            RuntimeState::Absent => ProcessState::Absent,
            RuntimeState::Stopped => ProcessState::Stopped,
            RuntimeState::CrashLooping => ProcessState::CrashLooping,
            RuntimeState::Paused => ProcessState::RunningSilent,
            // One restart says little, but the fatal end of the run before it says why it is silent.
            RuntimeState::Running => match self.answering_state() {
                ProcessState::RunningSilent if self.node.last_words.is_some() => {
                    ProcessState::CrashLooping
                }
                state => state,
            },
        }
    }

    fn answering_state(&self) -> ProcessState {
        let Some(seen) = self.target_seen() else {
            return ProcessState::RunningSilent;
        };
        match header_of(seen) {
            None => ProcessState::RunningSilent,
            Some(header) if Some(header.cluster_id) == self.observation.cluster_id => {
                ProcessState::RunningAsMember
            }
            Some(_) if is_at_port(seen, &self.target) => ProcessState::RunningForeign,
            // What answers is a member of another cluster on the same host.
            Some(_) => ProcessState::RunningSilent,
        }
    }

    /// Whether the target runs and takes connections, and no TLS handshake came of them in time.
    pub fn hangs_in_a_handshake(&self) -> bool {
        let seen = self.target_seen();
        let error = seen.and_then(|seen| seen.linearizable_read.error());
        self.node.runtime == RuntimeState::Running
            && error.is_some_and(|error| error.kind == ProbeErrorKind::HandshakeTimeout)
    }

    /// Every listed member with its health, the target included.
    pub fn peers(&self) -> Vec<Peer<'_>> {
        self.observation
            .listed()
            .map(|(listed, seen)| Peer {
                listed,
                seen,
                health: member_health(&self.observation, seen),
            })
            .collect()
    }

    /// Every listed member but the target.
    pub fn others(&self) -> Vec<Peer<'_>> {
        let id = self.entry().map(|entry| entry.id);
        let mut peers = self.peers();
        peers.retain(|peer| Some(peer.listed.id) != id);
        peers
    }

    /// The other members whose settings cannot be seen: no engine or node showed their process, or
    /// they stand in a file that could not be read.
    pub fn with_hidden_settings(&self) -> Vec<String> {
        let others = self.others();
        let is_hidden = |peer: &&Peer<'_>| match &peer.seen.process {
            None => true,
            // What was read of the file takes the place of the flag that names it.
            Some(process) => process.config.get("config-file").is_some(),
        };
        let hidden = others.iter().filter(is_hidden);
        hidden
            .map(|peer| format!("\"{}\"", peer.listed.label()))
            .collect()
    }

    /// Healthy voters other than the target.
    pub fn survivors(&self) -> Vec<Peer<'_>> {
        let mut others = self.others();
        others.retain(|peer| !peer.listed.is_learner && peer.health.is_healthy());
        others
    }

    /// The target's health by etcd's word, where it is listed.
    pub fn target_health(&self) -> Option<MemberHealth> {
        let id = self.entry()?.id;
        self.peers()
            .into_iter()
            .find(|peer| peer.listed.id == id)
            .map(|peer| peer.health)
    }

    /// Lowest version among the survivors: the cluster's version for all that matters here.
    pub fn cluster_version(&self) -> Option<Version> {
        self.survivors()
            .iter()
            .filter_map(|peer| peer.seen.version())
            .min()
    }

    /// Whether the data belongs to the present entry: then it is the new member's and stays.
    pub fn data_is_the_entrys(&self) -> bool {
        match (self.entry(), self.node.data.identity) {
            (Some(entry), Some(identity)) => {
                identity.member == entry.id && Some(identity.cluster) == self.observation.cluster_id
            }
            _ => false,
        }
    }

    /// Whether the old data has left and what is there is the new member's.
    pub fn old_data_has_left(&self) -> bool {
        self.id_to_remove().is_none() && self.data_is_the_entrys()
    }

    /// The id that has to go: the target's entry, unless that entry is already the new one and can
    /// go on.
    pub fn id_to_remove(&self) -> Option<MemberId> {
        let entry = self.entry()?;
        if !entry.is_started() || (self.entry_is_ours() && self.can_go_on(entry)) {
            return None;
        }
        Some(entry.id)
    }

    /// Whether a started member answers with the right data, or has the data that it started with.
    ///
    /// What it acknowledged counts for the quorum. Started under the same id with an empty folder it
    /// would have forgotten that, and its vote: entries that only a quorum with it had can then be
    /// lost (raft's paper, figure 2: term, vote and log are persistent state); etcd itself panics
    /// at what a leader tells it ("tocommit is out of range", raft/log.go).
    fn can_go_on(&self, entry: &ListedMember) -> bool {
        let answers = self.target_seen().is_some_and(|seen| {
            let status = seen.status.value().map(|status| status.header);
            let read = seen.serializable_read.value().map(|read| read.header);
            status.or(read).is_some_and(|header| {
                header.member_id == entry.id
                    && Some(header.cluster_id) == self.observation.cluster_id
            })
        });
        if answers {
            return self.node.data.in_container_layer || !self.has_wrong_data(entry.id);
        }
        if self.node.data.in_container_layer {
            // Its log cannot be read there; it stays with the container that was made for it.
            return self.definition_is_new();
        }
        self.data_is_the_entrys() && !self.has_died()
    }

    /// Whether the process ends over and over, or ended for good with a fatal word: `on-failure:5` gives up.
    fn has_died(&self) -> bool {
        let last = self.node.last_words.as_deref();
        match self.node.runtime {
            RuntimeState::CrashLooping => true,
            RuntimeState::Stopped => last.is_some_and(|last| fatal_words([last]).is_some()),
            _ => false,
        }
    }

    /// Whether a member's data is known to be wrong: etcd has marked it CORRUPT, or it differs from what
    /// the majority has.
    pub fn has_wrong_data(&self, id: MemberId) -> bool {
        let survivors = self.survivors();
        let alarms = survivors.iter().filter_map(|p| p.seen.alarms.value());
        let is_marked = |alarm: &Alarm| alarm.member_id == id && alarm.kind == AlarmKind::Corrupt;
        hashes::differs_from_majority(self, id) || alarms.flatten().any(is_marked)
    }

    /// Whether the entry was added by this replacement: it is not the one that it set out to
    /// remove.
    pub fn entry_is_ours(&self) -> bool {
        match (self.entry(), &self.earlier) {
            (Some(entry), Some(earlier)) => {
                earlier.old_id.is_some_and(|old| old != entry.id)
                    || (earlier.old_id.is_none() && entry.is_started())
            }
            _ => false,
        }
    }

    /// The leader by the survivors' word.
    pub fn leader(&self) -> Option<MemberId> {
        self.survivors()
            .iter()
            .filter_map(|peer| peer.seen.status.value())
            .map(|status| status.leader)
            .find(|leader| leader.0 != 0)
    }

    /// The survivor with the highest applied index (then raft index): the one to take a snapshot
    /// from.
    pub fn most_advanced(&self) -> Option<Peer<'_>> {
        self.survivors().into_iter().max_by_key(|peer| {
            peer.seen
                .status
                .value()
                .map(|status| (status.raft_applied_index, status.raft_index))
        })
    }

    /// `etcdctl …` to a survivor, complete, for a person.
    pub fn etcdctl(&self, arguments: &str) -> String {
        let to = self.most_advanced().map(|peer| peer.listed.id);
        self.commands().etcdctl(to, arguments)
    }

    /// What takes an entry off the list; nothing where no majority stands behind that list, which is no ground
    /// for removing anything then.
    pub fn removal(&self, id: MemberId) -> Option<String> {
        let is_current = self.observation.has_current_list();
        let can_be = is_current && !self.survivors().is_empty();
        can_be.then(|| self.etcdctl(&format!("member remove {id}")))
    }

    /// The voters beside the target that a person has to bring back: one that answers without a quorum lives,
    /// and where nobody answers it may be the way from here, so that only those count which are known to be down.
    pub fn to_bring_back(&self) -> Vec<Peer<'_>> {
        let is_silent = |peer: &Peer<'_>| peer.seen.status.value().is_none();
        let is_seen = !self.peers().iter().all(is_silent);
        let mut down = self.others();
        down.retain(|peer| {
            let is_voter = peer.listed.is_started() && !peer.listed.is_learner;
            is_voter && is_silent(peer) && (is_seen || !peer.health.is_unknown())
        });
        down
    }

    /// Commands that reach the members as they were reached.
    pub fn commands(&self) -> Commands<'_> {
        Commands(&self.observation)
    }

    /// Voters that the cluster has, and what is a quorum of them.
    pub fn voters_and_quorum(&self) -> (usize, usize) {
        let voters = self
            .observation
            .listed()
            .filter(|(listed, _)| !listed.is_learner)
            .count();
        (voters, quorum_size(voters))
    }

    /// `--initial-cluster` for the new start: every entry of the live list, the target under its
    /// own name even while its entry has none.
    pub fn initial_cluster(&self) -> String {
        let entry = self.entry().map(|entry| entry.id);
        let mut pairs: Vec<(String, String)> = Vec::new();
        for (listed, _) in self.observation.listed() {
            let name = if Some(listed.id) == entry {
                self.target.name.clone()
            } else {
                listed.name.clone()
            };
            for url in &listed.peer_urls {
                pairs.push((name.clone(), url.clone()));
            }
        }
        if entry.is_none() {
            for url in &self.target.peer_urls {
                pairs.push((self.target.name.clone(), url.clone()));
            }
        }
        pairs.sort();
        pairs
            .iter()
            .map(|(name, url)| format!("{name}={url}"))
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Whether the process definition is already the one of the new start: `existing`, the live
    /// list, and nothing of what must not come along.
    pub fn definition_is_new(&self) -> bool {
        let parts = |text: &str| {
            let mut parts: Vec<String> = text.split(',').map(|p| p.trim().to_owned()).collect();
            parts.sort();
            parts
        };
        let settings = &self.node.settings;
        self.node.has_current
            && self.node.forbidden.is_empty()
            && settings.get("initial-cluster-state") == Some("existing")
            && settings
                .get("initial-cluster")
                .is_some_and(|list| parts(list) == parts(&self.initial_cluster()))
    }

    /// Whether the target is past the add: its entry is there to be joined (or is joined), and no
    /// old data is in its way.
    pub fn is_joining(&self) -> bool {
        self.entry().is_some()
            && self.id_to_remove().is_none()
            && (self.data_is_clear() || self.data_is_the_entrys())
    }

    /// Whether the process is, or will be at its next start, the member that the entry waits for.
    pub fn starts_as_it_should(&self) -> bool {
        let state = self.process_state();
        self.is_joining()
            && state != ProcessState::RunningForeign
            && (self.definition_is_new()
                || (self.data_is_the_entrys() && state == ProcessState::RunningAsMember))
    }

    /// Whether no data is in the new member's way.
    pub fn data_is_clear(&self) -> bool {
        let data = &self.node.data;
        if data.in_container_layer {
            // It stays with the old container; the new one begins empty.
            return self.definition_is_new();
        }
        !data.member_present && !data.wal_present
    }

    /// Whether this run may add a learner, by version and choice.
    pub fn adds_learner(&self, options: &Options) -> bool {
        let is_chosen =
            !options.no_learner && self.cluster_version().is_some_and(learners_are_safe);
        // A learner of a version that may not store its promotion everywhere is still better than
        // a cluster that stands still.
        is_chosen || (self.has_one_other_voter() && options.overrides("voter-beside-one"))
    }

    /// Whether one voter is left beside the target.
    pub fn has_one_other_voter(&self) -> bool {
        let others = self.others();
        others.iter().filter(|peer| !peer.listed.is_learner).count() == 1
    }
}

/// Learners exist from 3.4. In 3.5.0 to 3.5.25 a promotion may not be stored on every member, and
/// 3.6 then refuses to start (etcd#19557 fixed in 3.5.20, #20793 in 3.5.24, #20967 in 3.5.26).
pub fn learners_are_safe(version: Version) -> bool {
    match version.minor_pair() {
        (3, 4) => true,
        (3, 5) => version >= Version::new(3, 5, 26),
        pair => pair >= (3, 6),
    }
}
