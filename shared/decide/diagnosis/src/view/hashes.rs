// SPDX-License-Identifier: Apache-2.0

//! Groups the voters by their HashKV responses, to find those whose data differs from a quorum's.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use etcd_files::Comparison;
use model::{Alarm, AlarmKind, HashKv, MemberId, Probe};

use super::{ClusterView, MemberView, labels};

pub(crate) const DIFFERENT_COMPACTIONS: &str = "Their data may differ. Check again after the next \
    compaction, which Kubernetes makes every five minutes, or make one with `etcdctl compact`.";

/// A hash and the members that reported it.
type Group<'v> = (HashKv, Vec<&'v MemberView<'v>>);

/// Members grouped by their data. Hashes compare only at the same revision and compact revision.
pub struct HashComparison<'v> {
    /// The compared members, largest group first. Members with the same hash are in different
    /// groups if their revisions show that their current data differs.
    pub groups: Vec<Group<'v>>,
    /// The members that could not be compared, each with the reason.
    pub missing: Vec<(&'v MemberView<'v>, String)>,
    /// The members that differ from a quorum. Empty if no quorum agrees.
    pub minority: Vec<&'v MemberView<'v>>,
}

impl HashComparison<'_> {
    pub fn differs(&self) -> bool {
        self.groups.len() > 1
    }

    /// Whether the hashes themselves differ, and not only the current revisions.
    pub(crate) fn has_several_hashes(&self) -> bool {
        let hashes = self.groups.iter().map(|(response, _)| response.hash);
        hashes.clone().min() != hashes.max()
    }

    /// Formats the groups, such as "HashKV 7 on a, b; HashKV 8 on c".
    pub fn describe(&self) -> String {
        let group = |(hash, members): &Group<'_>| {
            let names = labels(members.iter().copied());
            // Groups that share a hash are told apart by their revisions.
            let same_hash = self.groups.iter().filter(|(it, _)| it.hash == hash.hash);
            match same_hash.count() {
                1 => format!("HashKV {} on {names}", hash.hash),
                _ => format!("revision {} on {names}", members[0].revision().unwrap_or(0)),
            }
        };
        self.groups.iter().map(group).collect::<Vec<_>>().join("; ")
    }
}

impl ClusterView<'_> {
    /// Compares the selected voters that answer. Learners do not serve HashKV.
    pub fn compare_hashes(&self, select: impl Fn(&MemberView<'_>) -> bool) -> HashComparison<'_> {
        let members: Vec<_> = self
            .voters()
            .filter(|m| m.answers_as_listed && select(m))
            .collect();
        // `data_differs` keeps unequal hashes apart, and splits equal ones if a member lacks later writes.
        let mut groups: Vec<Group<'_>> = Vec::new();
        for (hash, with_this_hash) in self.group_by_hash(&members) {
            for member in with_this_hash {
                let agrees = |other: &&MemberView<'_>| !self.data_differs(other, member);
                match groups.iter_mut().find(|(_, it)| it.iter().all(agrees)) {
                    Some((_, group)) => group.push(member),
                    None => groups.push((hash, vec![member])),
                }
            }
        }
        groups.sort_by_key(|(_, group)| Reverse(group.len()));
        let compared: Vec<_> = groups.iter().flat_map(|(_, group)| group.clone()).collect();
        let missing = members
            .into_iter()
            .filter(|member| compared.iter().all(|m| m.id() != member.id()))
            .map(|member| (member, why_not_compared(&member.observed.hash_kv)))
            .collect();
        // `compared` starts with the largest group, so the members after that group are the minority.
        let minority = match groups.first().map(|(_, largest)| largest.len()) {
            Some(agreeing) if agreeing >= self.quorum.quorum => compared[agreeing..].to_vec(),
            _ => Vec::new(),
        };
        HashComparison {
            groups,
            missing,
            minority,
        }
    }

    /// Groups the members by hash, and leaves out those whose hashes are not comparable.
    fn group_by_hash<'v>(&self, members: &[&'v MemberView<'v>]) -> Vec<Group<'v>> {
        let mut by_compaction: BTreeMap<i64, BTreeMap<u32, Group<'_>>> = BTreeMap::new();
        for member in members {
            if let Some(hash) = member.observed.hash_kv.value()
                && Some(hash.revision) == self.observation.hash_revision
                && hash.header.member_id == member.id()
            {
                let groups = by_compaction.entry(hash.compact_revision).or_default();
                let (_, group) = groups.entry(hash.hash).or_insert((*hash, Vec::new()));
                group.push(member);
            }
        }
        // Hashes are comparable only at the same compact revision, so keep the groups of just one. Prefer a
        // compact revision at which the hashes differ, and then the one that most members have.
        let chosen = by_compaction.into_values().max_by_key(|groups| {
            let compared: usize = groups.values().map(|(_, group)| group.len()).sum();
            (groups.len() > 1, compared)
        });
        chosen.unwrap_or_default().into_values().collect()
    }

    /// Whether voters were compacted differently. Every member applies each
    /// compaction, so one of them has rejected it or has other data.
    pub(crate) fn compactions_differ(&self) -> bool {
        let revision = self.observation.hash_revision;
        let hashes = self.voters().filter_map(|it| it.observed.hash_kv.value());
        let hashes = hashes.filter(|it| Some(it.revision) == revision);
        let compactions = hashes.map(|it| it.compact_revision);
        let (oldest, newest) = (compactions.clone().min(), compactions.max());
        // At the revision of a compaction, a member may answer with the hash that it saved just before it.
        oldest != newest && newest != revision
    }

    /// Compares the voters that answer. One voter of several has nobody to agree with.
    pub fn compare_data(&self) -> Comparison<String> {
        match self.voters().filter(|it| it.answers_as_listed).count() {
            1 if self.quorum.voters == 1 => Comparison::Agrees,
            0 | 1 => Comparison::not_compared("no other voter responds"),
            _ => self.compare_voters(|_| true),
        }
    }

    /// What an operation checks before it says that the members hold the same data.
    pub fn compare_healthy_voters(&self) -> Comparison<String> {
        self.compare_voters(|it| it.health.is_healthy())
    }

    /// The difference names the groups of members.
    fn compare_voters(&self, select: impl Fn(&MemberView<'_>) -> bool) -> Comparison<String> {
        let hashes = self.compare_hashes(&select);
        if hashes.differs() {
            return Comparison::Differs(hashes.describe());
        }
        // The revisions can show a difference without a hash.
        for (member, _) in &hashes.missing {
            let mut others = self
                .voters()
                .filter(|it| it.answers_as_listed && select(it));
            if let Some(other) = others.find(|it| self.data_differs(member, it)) {
                let (name, other) = (member.label(), other.label());
                return Comparison::Differs(format!("{name} and {other} disagree"));
            }
        }
        match hashes.missing.first() {
            Some(_) if self.observation.hash_revision.is_none() => {
                Comparison::not_compared("no hashes were requested")
            }
            Some((member, why)) => {
                Comparison::NotCompared(format!("{} has no comparable hash: {why}", member.label()))
            }
            None if hashes.groups.is_empty() => Comparison::not_compared("no voter is healthy"),
            None => Comparison::Agrees,
        }
    }

    /// Compares one member's data with that of a quorum.
    pub fn compare_with_quorum(&self, member: &MemberView<'_>) -> Comparison<String> {
        let groups = self.compare_hashes(|_| true).groups;
        let is_confirmed = groups.first().is_some_and(|(_, group)| {
            group.len() >= self.quorum.quorum && group.iter().any(|it| it.id() == member.id())
        });
        match self.compare_data() {
            _ if is_confirmed && !self.has_wrong_data(member.id()) => Comparison::Agrees,
            Comparison::Agrees if self.quorum.voters > 1 => {
                Comparison::not_compared("too few voters respond")
            }
            other => other,
        }
    }

    /// Whether every voter is known to hold the same data.
    pub(crate) fn data_is_equal(&self) -> bool {
        let groups = self.compare_hashes(|_| true).groups;
        matches!(&groups[..], [(_, equal)] if equal.len() == self.quorum.voters)
            && self.compare_data() == Comparison::Agrees
    }

    /// Whether a member's data differs from a quorum's, or etcd has marked it as corrupt.
    pub fn has_wrong_data(&self, member_id: MemberId) -> bool {
        let minority = self.compare_hashes(|_| true).minority;
        let kind = AlarmKind::Corrupt;
        minority.iter().any(|m| m.id() == member_id)
            || self
                .responding_members()
                .any(|m| m.id() == member_id && self.has_lost_writes(m))
            || self.alarms().contains(&Alarm { member_id, kind })
    }
}

fn why_not_compared(hash: &Probe<HashKv>) -> String {
    match hash {
        Probe::Failed { error } => error.message.clone(),
        Probe::Skipped { reason } => reason.clone(),
        Probe::Answered { value, .. } => format!(
            "its hash is for revision {} compacted to {}, unlike the others",
            value.revision, value.compact_revision
        ),
        Probe::NotTried => "its hash was not requested".to_owned(),
    }
}
