// SPDX-License-Identifier: Apache-2.0

//! Sets the state of each member in the `Roster` (the members that the saved files mention) from all the logs
//! together. The log of a member that was killed just ends, so only the other logs show that it is outdated.

use std::collections::{BTreeMap, BTreeSet};

use etcd_logs::{Finding, MemberLog, MemberState, Wrapper};
use jiff::{SignedDuration, Timestamp};
use model::MemberId;

use super::roster::{Roster, SavedMember, SavedState};

/// The timestamps of one event in different members' logs can differ by this much.
const MAX_LOG_SKEW: SignedDuration = SignedDuration::from_secs(2);
/// The logs of one incident are saved within about this time.
const COLLECTION_TIME: SignedDuration = SignedDuration::from_mins(30);
/// The ids of the log signatures that show a failed connection to a peer.
const PEER_FAILURES: [&str; 5] = [
    "peer-unhealthy",
    "peer-lost",
    "peer-url",
    "net-refused",
    "net-timeout",
];

/// The latest log of each member, by its index in `Roster::members`.
type LatestLogs<'l> = BTreeMap<usize, &'l MemberLog>;

fn end_time(log: &MemberLog) -> Option<Timestamp> {
    log.diagnosis.window.stats.last_time
}

/// Whether both times are known, and `time` is more than `margin` after `other`.
fn is_after(time: Option<Timestamp>, other: Option<Timestamp>, margin: SignedDuration) -> bool {
    time.zip(other)
        .is_some_and(|(time, other)| time.duration_since(other) > margin)
}

/// Returns each peer that the log's writer cannot reach, with the evidence. Empty if the writer has exited.
fn lost_peers(log: &MemberLog) -> impl Iterator<Item = (MemberId, &Finding)> {
    let is_running = log.diagnosis.exit.is_none();
    let findings = log.diagnosis.current_findings();
    let failures = findings.filter(move |it| is_running && PEER_FAILURES.contains(&it.id.as_str()));
    failures.flat_map(|finding| {
        let peers = finding.peers.iter();
        peers.filter_map(move |peer| Some((peer.parse().ok()?, finding)))
    })
}

/// Whether the writer of `log` has split from the writer of `peer`: it no longer lists the peer as a voter,
/// while the peer still tries to reach it. The caller has checked that both have a leader.
fn has_split_from(log: &MemberLog, peer: &MemberLog) -> bool {
    let lists_as_voter =
        |log: &MemberLog, id: Option<u64>| id.is_some_and(|id| log.voters.contains(&id));
    // The logs must overlap in time, or they may just show an ordinary membership change. So each must end
    // after the other last showed a leader. For `log`, ending after `peer` lost the connection is enough.
    let log_ends_after = |time| is_after(end_time(log), time, MAX_LOG_SKEW);
    let are_concurrent = |loss: &Finding| {
        is_after(end_time(peer), log.leader_seen_at, SignedDuration::ZERO)
            && (log_ends_after(loss.first.time) || log_ends_after(peer.leader_seen_at))
    };
    lists_as_voter(log, log.id)
        && lists_as_voter(peer, peer.id)
        && !lists_as_voter(log, peer.id)
        && lost_peers(peer).any(|(id, loss)| log.id == Some(id.0) && are_concurrent(loss))
}

/// Whether the writer of `log` seems to have been dead when `witness` logged `failure`, a failed connection.
/// Had it been running, it would have logged the loss of `witness`, or gone on logging after the failure.
fn is_silent_about(log: &MemberLog, witness: &MemberLog, failure: &Finding) -> bool {
    // If the ID of `witness` is unknown, any lost peer counts.
    let has_lost_witness =
        lost_peers(log).any(|(id, _)| witness.id.is_none_or(|witness| witness == id.0));
    !has_lost_witness && !is_after(end_time(log), failure.last.time, MAX_LOG_SKEW)
}

/// Whether the leader in `log` is still credible, although the writer of `failed_log` has failed. `log` must
/// be from the same incident, and either go on past the failure or show that the writer was merely isolated.
fn is_leader_credible(
    log: &MemberLog,
    failed_log: &MemberLog,
    failed_at: Option<Timestamp>,
    is_majority_down: bool,
) -> bool {
    let is_much_older = is_after(end_time(failed_log), end_time(log), COLLECTION_TIME);
    if is_much_older {
        return false;
    }
    let outlasts_failure = is_after(end_time(log), failed_at, MAX_LOG_SKEW)
        || is_after(log.leader_seen_at, failed_at, SignedDuration::ZERO);
    let ends_before_failure = is_after(failed_at, end_time(log), MAX_LOG_SKEW);
    let lost_failed_member = lost_peers(log).any(|(id, _)| failed_log.id == Some(id.0));
    let saw_isolation = lost_failed_member && !ends_before_failure && !is_majority_down;
    outlasts_failure || saw_isolation
}

/// Whether this is the systemd journal of RKE2, recognised by lines that another program wrote about etcd.
/// etcd's own lines in that journal come from a temporary etcd, so `add_logs` prefers a pod's log.
fn is_rke2_journal(log: &MemberLog) -> bool {
    let stats = &log.diagnosis.window.stats;
    stats.wrapper == Some(Wrapper::Journald) && stats.second_hand_lines > 0
}

/// Prefers the name that etcd logged, unless it is etcd's default. The file name is the last resort.
pub(super) fn member_name(log: &MemberLog) -> &str {
    let logged_name = log.diagnosis.identity.name.as_ref();
    let name = logged_name.filter(|name| *name != "default");
    name.or(log.member.as_ref())
        .or(log.files.last())
        .map_or("", String::as_str)
}

impl SavedMember {
    pub fn is_writer_of(&self, log: &MemberLog) -> bool {
        self.matches(log.id.map(MemberId), member_name(log))
    }
}

impl Roster {
    /// Sets each member's state from its latest log, then corrects it with the other logs.
    pub(super) fn add_logs(&mut self, logs: &[&MemberLog]) {
        let logs_with_voters = logs.iter().filter(|log| !log.voters.is_empty());
        // Prefer a log that shows a leader: a starting member may have replayed only some membership changes.
        let best_log =
            logs_with_voters.max_by_key(|log| (log.leader_seen_at.is_some(), end_time(log)));
        // Take the voters from a log only if etcdctl's output had no member list (`is_complete` is false).
        if !self.is_complete
            && let Some(log) = best_log
        {
            for id in log.voters.iter().copied().map(MemberId) {
                self.index_or_insert(Some(id), &id.to_string());
            }
            self.is_complete = true;
        }
        let preference = |log: &MemberLog| (!is_rke2_journal(log), end_time(log));
        let mut latest = LatestLogs::new();
        for log in logs {
            let position = self.index_or_insert(log.id.map(MemberId), member_name(log));
            let latest_log = latest.entry(position).or_insert(log);
            if preference(log) > preference(latest_log) {
                *latest_log = log;
            }
        }
        for (position, log) in &latest {
            let (state, detail) = state_from_own_log(log);
            let member = &mut self.members[*position];
            member.set_state(state, detail);
            if let Some(list) = &log.diagnosis.identity.client_urls {
                let urls = list.split(['"', ',']).filter(|url| url.contains("://"));
                member.client_urls.extend(urls.map(str::to_owned));
            }
        }
        self.discard_outdated_leaders(&latest);
        self.detect_split(&latest);
        self.mark_unreachable(&latest);
        self.compare_voters(&latest);
    }

    /// Marks a member that has formed a cluster without its former peers. Only the peers log the broken
    /// connection, so this must run before `mark_unreachable`, which would treat the member as dead.
    fn detect_split(&mut self, latest: &LatestLogs<'_>) {
        let mut working = latest.clone();
        working.retain(|position, _| self.members[*position].state == SavedState::Working);
        for (position, log) in &working {
            let Some(peer) = working.values().find(|peer| has_split_from(log, peer)) else {
                continue;
            };
            let (name, peer) = (member_name(log), member_name(peer));
            let detail = format!("has a leader and a member list without {peer}");
            self.split = Some(format!(
                "the cluster appears to have split, as after --force-new-cluster: {name} {detail}, while {peer} also has a leader and cannot reach {name}; both sides may accept writes, so keep every data directory"
            ));
            self.members[*position].set_state(SavedState::Conflicting, detail);
        }
    }

    /// Marks the working members whose logs list other voters than the roster. That may be a split
    /// by `--force-new-cluster`, which the cluster ID would not show.
    fn compare_voters(&mut self, latest: &LatestLogs<'_>) {
        let voters = BTreeSet::from_iter(self.voters().filter_map(|member| member.id));
        let mut names = Vec::new();
        for (position, log) in latest {
            let log_ids = BTreeSet::from_iter(log.voters.iter().copied().map(MemberId));
            let member = &mut self.members[*position];
            if member.state == SavedState::Working && !log_ids.is_empty() && log_ids != voters {
                let detail = "has a log that ends with a different member list";
                member.set_state(SavedState::Conflicting, detail);
                names.push(member_name(log));
            }
        }
        if !names.is_empty() {
            self.doubts.push(format!(
                "the member list of {} differs, so either a file is outdated or the cluster has split",
                names.join(", ")
            ));
        }
    }

    /// Sets a member to `Unknown` if its log shows a leader, but ends before another voter lost its
    /// leader or a majority exited.
    fn discard_outdated_leaders(&mut self, latest: &LatestLogs<'_>) {
        let is_majority_down = self.lacks_quorum_without(|state| state == SavedState::Down);
        for (failed_position, failed_log) in latest {
            let member = &self.members[*failed_position];
            let may_be_voter = member.is_voter || member.id.is_none();
            let failed_at = match (member.state, failed_log.diagnosis.no_leader_finding()) {
                (SavedState::NoLeader, Some(finding)) if may_be_voter => finding.first.time,
                (SavedState::Down, _) if may_be_voter && is_majority_down => end_time(failed_log),
                _ => continue,
            };
            for (position, log) in latest {
                let is_credible = is_leader_credible(log, failed_log, failed_at, is_majority_down);
                let member = &mut self.members[*position];
                if member.state.shows_leader() && !is_credible {
                    let detail = "has a log that ends too early to show its current state";
                    member.set_state(SavedState::Unknown, detail);
                }
            }
        }
    }

    /// Marks the members that a peer (the witness) cannot reach, unless their own logs show that
    /// they were still running.
    fn mark_unreachable(&mut self, latest: &LatestLogs<'_>) {
        for (witness_position, witness) in latest {
            // Ignore the log of a learner or a former member. Keep a log without an ID: it may be a voter's.
            if !self.members[*witness_position].is_voter && witness.id.is_some() {
                continue;
            }
            for (id, failure) in lost_peers(witness) {
                let position = self.index_or_insert(Some(id), &id.to_string());
                let log = latest.get(&position);
                let is_silent = |log: &MemberLog| is_silent_about(log, witness, failure);
                // A witness without a leader may itself be isolated, so it cannot overrule `Working`.
                let is_witness_cut_off = witness.diagnosis.no_leader_finding().is_some();
                let member = &mut self.members[position];
                let may_be_gone = match member.state {
                    SavedState::Unknown => true,
                    SavedState::Working => !is_witness_cut_off,
                    _ => false,
                };
                // A starting member does not serve yet, so its log cannot contradict the witness.
                let is_silent_or_starting = log.is_none_or(|log| {
                    is_silent(log) || log.diagnosis.state == MemberState::Starting
                });
                if may_be_gone && is_silent_or_starting {
                    let mut detail = format!("is unreachable from {}", member_name(witness));
                    if let Some(time) = log.and_then(|log| end_time(log)) {
                        detail += &format!(", and its own log ends at {time:.0}");
                    }
                    member.set_state(SavedState::Unreachable, detail);
                }
                if log.is_none() && !is_witness_cut_off {
                    // A log that reports any lost peer may be another survivor's, so it is not doubted.
                    let mut silent_logs = latest.clone();
                    silent_logs.retain(|_, log| is_silent(log) && lost_peers(log).next().is_none());
                    // This member is unreachable and no log has its ID, so the writer of any silent log without
                    // an ID may be that member.
                    for position in silent_logs.keys() {
                        let member = &mut self.members[*position];
                        if member.id.is_none() && member.state == SavedState::Working {
                            let detail = format!("has a log without a member ID, and may be {id}");
                            member.set_state(SavedState::Unknown, detail);
                        }
                    }
                }
            }
        }
    }
}

/// Returns the state that this log alone shows, with a description for the report.
fn state_from_own_log(log: &MemberLog) -> (SavedState, String) {
    let diagnosis = &log.diagnosis;
    let cause = diagnosis.cause.as_ref();
    let cause = cause.map_or_else(String::new, |cause| format!(" [{}]", cause.id));
    match diagnosis.state {
        MemberState::Crashed => (SavedState::Down, format!("has exited{cause}")),
        MemberState::Stopped => (SavedState::Down, "was stopped".to_owned()),
        _ if diagnosis.no_leader_finding().is_some() => (
            SavedState::NoLeader,
            format!("is not in contact with a leader{cause}"),
        ),
        _ if diagnosis.is_catching_up() => (
            SavedState::NotServing,
            "is catching up with the leader".to_owned(),
        ),
        _ if log.is_working => (SavedState::Working, format!("is working{cause}")),
        MemberState::Starting if log.leader_seen_at.is_some() => (
            SavedState::NotServing,
            format!("has a leader and is still starting{cause}"),
        ),
        MemberState::Starting => (SavedState::Unknown, format!("is still starting{cause}")),
        _ => (
            SavedState::Unknown,
            format!("has a log that does not show its state{cause}"),
        ),
    }
}
