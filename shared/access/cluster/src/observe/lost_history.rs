// SPDX-License-Identifier: Apache-2.0

//! Compares a cluster with what an earlier check saw at its addresses. Members that were all wiped, or restored
//! by hand, agree with each other, so only that earlier check shows the loss.

use etcd_api::{EtcdClient, GetOptions};
use etcd_files::Comparison;
use kube_objects::Object;
use kube_objects::object::Field;
use model::{AccessReport, ListedMember, Observation};
use recovery::supersedes;

use crate::access::{CacheKeys, Topology, TopologyCache};

const SYSTEM_NAMESPACE: &str = "/registry/namespaces/kube-system";

/// The UID of the namespace kube-system, which cannot be deleted. It tells a new cluster from the old one even
/// after the new one has passed its revision.
pub(super) async fn cluster_uid(client: &EtcdClient) -> Option<String> {
    let options = GetOptions::new().with_serializable();
    let stored = client
        .range(SYSTEM_NAMESPACE, options)
        .await
        .ok()?
        .kvs
        .pop()?;
    let namespace = Object::parse(&stored.value)?;
    let uid = namespace
        .at(&[Field("metadata", 1), Field("uid", 5)])
        .text();
    (!uid.is_empty()).then(|| uid.to_owned())
}

/// Adds a note if the cluster lacks the history of `earlier`. The cache is then no longer updated.
pub(super) fn report(observation: &mut Observation, earlier: &Topology, keys: &CacheKeys) {
    let Comparison::Differs(difference) = compare(observation, earlier) else {
        return;
    };
    let access = &mut observation.access;
    access.notes.push(format!(
        "{}: on {}, it had {difference}",
        AccessReport::REPLACED_CLUSTER_PREFIX,
        earlier.saved_at.strftime("%F at %R UTC"),
    ));
    access.replaced_cluster = Some(model::ReplacedCluster {
        members: earlier.members.len(),
        cache_files: TopologyCache::in_home().map_or_else(Vec::new, |it| it.files_for(keys)),
    });
}

fn compare(observation: &Observation, earlier: &Topology) -> Comparison<String> {
    let listed = Vec::from_iter(observation.listed().map(|(entry, _)| entry));
    let mut urls = listed.iter().flat_map(|it| &it.peer_urls);
    let shares_address =
        urls.any(|url| earlier.members.iter().any(|it| it.peer_urls.contains(url)));
    let headers = observation.members.iter().filter_map(|it| it.header());
    let headers = headers.filter(|it| Some(it.cluster_id) == observation.cluster_id);
    let Some(highest) = headers
        .map(|it| it.revision)
        .max()
        .filter(|_| shares_address)
    else {
        return Comparison::not_compared("no member at its addresses responds");
    };
    // A recovery adds a large step to the revision, so this change was intended.
    if supersedes(highest, earlier.revision) {
        return Comparison::Agrees;
    }
    // If the cluster began with one member, as with kubeadm, that member starts over with its old ids.
    let is_still_listed = |old: &ListedMember| listed.iter().any(|it| it.id == old.id);
    let is_same = earlier.members.iter().any(is_still_listed) && highest >= earlier.revision;
    if earlier.members.len() > listed.len() && !is_same {
        let names = Vec::from_iter(earlier.members.iter().map(ListedMember::label));
        return Comparison::Differs(format!("{} members ({})", names.len(), names.join(", ")));
    }
    // A member without a quorum may only lag.
    let Some(now) = observation.confirmed_progress() else {
        return Comparison::not_compared("no quorum confirms the revision");
    };
    // A member that has lost writes is reported by the comparison with the others.
    if highest < earlier.revision {
        let (before, now) = (earlier.revision, now.revision);
        return Comparison::Differs(format!("revision {before}, and now it has only {now}"));
    }
    if let Some(term) = earlier.term.filter(|it| now.raft_term < *it) {
        let now = now.raft_term;
        return Comparison::Differs(format!("raft term {term}, and now it has only {now}"));
    }
    match (&earlier.cluster_uid, observation.cluster_uid()) {
        (Some(before), Some(now)) if before != now => Comparison::Differs(format!(
            "the namespace kube-system with UID {before}, and now that has UID {now}"
        )),
        _ => Comparison::Agrees,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use model::{
        ClusterId, ListSource, MemberId, MemberObservation, Probe, REVISION_BUMP, ReadProbe,
        ResponseHeader, Via,
    };

    use super::*;

    fn entry(id: u64) -> ListedMember {
        ListedMember {
            id: MemberId(id),
            name: format!("m{id}"),
            peer_urls: vec![format!("https://10.0.0.{id}:2380")],
            ..ListedMember::default()
        }
    }

    /// Three members at revision 41 in term 5.
    fn earlier() -> Topology {
        Topology {
            schema: String::new(),
            cluster_id: ClusterId(7),
            saved_at: jiff::Timestamp::UNIX_EPOCH,
            revision: 41,
            term: Some(5),
            cluster_uid: Some("old".to_owned()),
            keys: Default::default(),
            members: [1, 2, 3].map(entry).to_vec(),
            nodes: Vec::new(),
        }
    }

    fn cluster(members: u64, revision: i64, raft_term: u64, uid: &str) -> Observation {
        let member = |id| {
            let header = ResponseHeader {
                cluster_id: ClusterId(7),
                member_id: MemberId(id),
                revision,
                raft_term,
            };
            MemberObservation {
                listed: Some(entry(id)),
                linearizable_read: Probe::answered(ReadProbe { header }, Duration::ZERO),
                cluster_uid: Some(uid.to_owned()),
                ..MemberObservation::default()
            }
        };
        Observation {
            schema: String::new(),
            taken_at: jiff::Timestamp::UNIX_EPOCH,
            access: AccessReport::new(Via::Endpoints, String::new()),
            cluster_id: Some(ClusterId(7)),
            list_source: ListSource::default(),
            members: (1..=members).map(member).collect(),
            hash_revision: None,
            contents: None,
            unfinished_runs: Vec::new(),
            kubernetes: None,
            manifest_folders: Vec::new(),
        }
    }

    #[test]
    fn each_sign_of_another_history_is_reported() {
        for (now, sign) in [
            (cluster(1, 1, 2, "old"), "3 members (m1, m2, m3)"),
            (cluster(3, 1, 9, "old"), "revision 41"),
            (cluster(3, 90, 2, "old"), "raft term 5"),
            (cluster(3, 90, 9, "new"), "UID old"),
        ] {
            let found = compare(&now, &earlier());
            assert!(
                matches!(&found, Comparison::Differs(it) if it.contains(sign)),
                "{found:?}"
            );
        }
    }

    #[test]
    fn writes_a_removal_and_a_recovery_continue_the_history() {
        for now in [
            cluster(3, 41, 5, "old"),
            cluster(2, 90, 6, "old"),
            cluster(1, REVISION_BUMP + 9, 2, "of another cluster"),
        ] {
            assert_eq!(compare(&now, &earlier()), Comparison::Agrees);
        }
    }

    #[test]
    fn members_without_a_quorum_may_only_lag() {
        let mut now = cluster(3, 30, 5, "old");
        for member in &mut now.members {
            member.serializable_read = std::mem::take(&mut member.linearizable_read);
        }
        assert!(matches!(
            compare(&now, &earlier()),
            Comparison::NotCompared(_)
        ));
    }
}
