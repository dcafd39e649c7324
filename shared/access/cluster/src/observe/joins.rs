// SPDX-License-Identifier: Apache-2.0

//! Reads what decides whether a member may join or vote. A healthy cluster of three or five needs none of it.

use std::sync::Arc;
use std::time::Duration;

use diagnosis::view::ClusterView;
use etcd_api::EtcdClient;
use etcd_files::contents::Location;
use etcd_files::{Comparison, DatabaseState, read_database_state};
use futures_util::future::join_all;
use model::{ListedMember, MemberObservation, Observation};
use tokio::time::timeout;

use super::GrpcSummary;
use crate::access::Settings;
use crate::access::source::machine::listed_member;
use crate::data::{Effort, StoredData, compare_learner, member_files};

/// A check does not wait longer for any of these facts. The operations read them again without a limit.
const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn add(
    observation: &mut Observation,
    responses: &[Arc<GrpcSummary>],
    settings: &Settings,
) {
    compare_learners(observation, responses).await;
    let view = ClusterView::new(observation);
    let leader = view.healthy_leader().map(|it| it.id());
    // An operation reads the log of the member that will lead, which may be another one.
    let wants_gap = !settings.is_repair && view.has_member_to_join();
    let wants_former_voters = view.may_have_lost_members();
    let reads = observation.members.iter_mut().map(async |member| {
        let wants_gap = wants_gap && leader.is_some() && member.id() == leader;
        if (wants_gap || wants_former_voters)
            && let Some(files) = member_files(settings, member, &member.label).await
            && let Some(host) = member.process.as_mut().and_then(|it| it.host.as_mut())
        {
            if wants_former_voters {
                host.former_voters = former_voters(&files).await.unwrap_or_default();
            }
            if wants_gap {
                host.log_gap = files.gap_for_new_member().await;
            }
        }
    });
    // What was read until then stays.
    let _ = timeout(TIMEOUT, join_all(reads)).await;
}

async fn compare_learners(observation: &mut Observation, responses: &[Arc<GrpcSummary>]) {
    let client_of = |member: &MemberObservation| -> Option<&EtcdClient> {
        let endpoint = member.endpoint.as_ref()?;
        let mut responses = responses.iter();
        let response = responses.find(|it| it.endpoint.to_string() == *endpoint)?;
        response.client.as_ref()
    };
    let view = ClusterView::new(observation);
    let Some(leader) = view.healthy_leader().and_then(|it| client_of(it.observed)) else {
        return;
    };
    let learners = view
        .responding_members()
        .filter(|it| it.observed.is_learner());
    let learners = Vec::from_iter(
        learners
            .filter(|it| it.health.is_healthy())
            .map(|it| it.id()),
    );
    for member in &mut observation.members {
        if member.id().is_some_and(|id| learners.contains(&id))
            && let Some(learner) = client_of(member)
        {
            let compared = timeout(TIMEOUT, compare_learner(learner, leader, Effort::Quick));
            member.learner_data = Some(match compared.await {
                Ok(Ok(comparison)) => comparison,
                Ok(Err(error)) => Comparison::NotCompared(format!("a read failed ({error})")),
                Err(_) => Comparison::not_compared("reading its keys took too long"),
            });
        }
    }
}

/// The longest list of voters in the directories that were set aside.
async fn former_voters(files: &StoredData) -> Option<Vec<ListedMember>> {
    let (Some(machine), Location::Member { snap_dir, .. }) = (&files.machine, &files.location)
    else {
        return None;
    };
    let data_dir = snap_dir.parent()?.parent()?.to_string_lossy();
    let mut names = machine.list(&data_dir).await.ok()?;
    names.retain(|name| name.starts_with("member.before-"));
    names.sort();
    let mut longest = Vec::new();
    for name in names {
        let path = &format!("{data_dir}/{name}/snap/db");
        let read =
            |offset, bytes| async move { machine.read_range(path, offset, bytes).await.ok() };
        if let Some(DatabaseState::Readable { members, .. }) = read_database_state(read).await {
            let voters = members.into_iter().filter(|it| !it.is_learner);
            let voters = Vec::from_iter(voters.filter_map(listed_member));
            if voters.len() >= longest.len() {
                longest = voters;
            }
        }
    }
    Some(longest)
}
