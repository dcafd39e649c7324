// SPDX-License-Identifier: Apache-2.0

//! Compares the members' saved answers with each other. They were given at different times.

use std::collections::BTreeMap;

use etcd_logs::MemberLog;
use model::{ListedMember, MemberId};

use super::EtcdctlOutput;
use super::roster::Roster;
use crate::report::{Finding, Subject};
use crate::rules::family::consistency::REVISION_MISMATCH;
use crate::view::revisions::cannot_catch_up;

/// etcd reads a status's revision before its applied index, and a busy member applies writes in between.
const WRITES_DURING_STATUS: i64 = 100;

impl Roster {
    pub(super) fn compare_lists<'l>(
        &mut self,
        mut lists: impl Iterator<Item = &'l [ListedMember]>,
    ) {
        let Some(first) = lists.next() else { return };
        let difference = |one: &[ListedMember], other: &[ListedMember]| {
            one.iter().find_map(|member| {
                let name = member.label();
                match other.iter().find(|it| it.id == member.id) {
                    None => Some(format!("whether {name} is a member")),
                    Some(it) if it.is_learner != member.is_learner => {
                        Some(format!("whether {name} is a learner"))
                    }
                    Some(it) => (it.peer_urls != member.peer_urls)
                        .then(|| format!("the peer URLs of {name}")),
                }
            })
        };
        self.list_conflict = lists.find_map(|it| difference(first, it).or_else(|| difference(it, first))).map(|what| {
format!("the member lists disagree about {what}, unless that changed between the answers") });
    }

    /// Reports the members whose revision is too low for the entries that they have applied.
    pub(super) fn compare_revisions(&mut self) -> Vec<Finding> {
        // Tables have no revision, and etcd 3.3 has no applied index.
        let statuses = self
            .members
            .iter()
            .filter_map(|it| Some((it, it.status.as_ref()?)));
        let statuses = Vec::from_iter(
            statuses.filter(|(_, it)| it.header.revision > 0 && it.raft_applied_index > 0),
        );
        let mut findings = Vec::new();
        for &(member, ours) in &statuses {
            let ahead = |margin: i64| {
                statuses.iter().filter(move |(_, theirs)| {
                    cannot_catch_up(ours.header.revision.saturating_add(margin), ours, theirs)
                })
            };
            if ahead(WRITES_DURING_STATUS).next().is_some() {
                let subject = Subject::Member {
                    id: member.id,
                    name: member.name.clone(),
                };
                let mut finding = REVISION_MISMATCH
                    .finding(subject, "it lacks revisions that other members reached")
                    .with_title(format!(
                        "{} has applied the same entries but has a lower revision",
                        member.name
                    ));
                for (it, status) in [&(member, ours)]
                    .into_iter()
                    .chain(ahead(WRITES_DURING_STATUS))
                {
                    finding = finding.with_evidence(
                        &it.name,
                        format!(
                            "revision {} at applied index {}",
                            status.header.revision, status.raft_applied_index
                        ),
                    );
                }
                findings.push(finding);
            } else if ahead(0).next().is_some() {
                self.doubts.push(format!("the revision of {} is slightly too low, which only a write during the request can explain", member.name));
            }
        }
        findings
    }
}

/// Gives all IDs that are the same floating-point number one value. jq rounded them so before 1.7.
pub(super) fn with_exact_ids(outputs: &[EtcdctlOutput], logs: &[MemberLog]) -> Vec<EtcdctlOutput> {
    let mut outputs = outputs.to_vec();
    let mut ids: Vec<&mut u64> = Vec::new();
    for output in &mut outputs {
        ids.extend(
            output
                .member_lists
                .iter_mut()
                .flatten()
                .map(|it| &mut it.id.0),
        );
        ids.extend(output.alarms.iter_mut().map(|it| &mut it.member_id.0));
        for status in output
            .answers
            .iter_mut()
            .flat_map(|it| it.status.iter_mut().flatten())
        {
            ids.extend([
                &mut status.header.member_id.0,
                &mut status.header.cluster_id.0,
                &mut status.leader.0,
            ]);
        }
    }
    let logged = logs.iter().flat_map(|log| {
        let cluster = log
            .diagnosis
            .identity
            .cluster_id
            .as_ref()
            .and_then(|it| it.parse::<MemberId>().ok());
        log.voters
            .iter()
            .copied()
            .chain(log.id)
            .chain(cluster.map(|it| it.0))
    });
    let key = |id: u64| (id as f64).to_bits();
    let is_rounded = |id: u64| id == id as f64 as u64 || id.to_string() == (id as f64).to_string();
    let exact = BTreeMap::from_iter(
        ids.iter()
            .map(|it| **it)
            .chain(logged)
            .filter(|it| !is_rounded(*it))
            .map(|it| (key(it), it)),
    );
    for id in ids.into_iter().filter(|it| is_rounded(**it)) {
        *id = exact.get(&key(*id)).copied().unwrap_or(*id);
    }
    outputs
}
