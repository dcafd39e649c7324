// SPDX-License-Identifier: Apache-2.0

//! Searches the files of every member that is reached for deleted objects.

use diagnosis::report::MemberHealth;
use diagnosis::view::{ClusterView, MemberView, labels};
use etcd_files::Comparison;
use futures_util::future::join_all;
use kube_objects::remains::{Remains, Search};
use model::{MemberObservation, Observation};

use super::StoredData;
use crate::access::{Settings, read_definition};

#[derive(Default)]
pub struct MemberRemains {
    /// The first has the log to go by: the longest of a healthy member.
    pub searched: Vec<(StoredData, Remains)>,
    /// Why the other members were not searched.
    pub failures: Vec<String>,
}

impl MemberRemains {
    pub async fn read(settings: &Settings, observation: &Observation, search: &Search) -> Self {
        let view = ClusterView::new(observation);
        let reads = view.members.iter().map(async |member| {
            let label = member.label();
            let comparison = compare_with_others(&view, member);
            if let Comparison::Differs(others) = &comparison {
                return Err(format!(
                    "the data of {label} differs from that of {others}, so it was not searched. To search it anyway, use `undelete --from {label}:/DATA_DIRECTORY`"
                ));
            }
            let files = member_files(settings, member.observed, label).await;
            let files = files.ok_or_else(|| format!("the files of {label} were not reached"))?;
            let mut remains = files
                .remains(search)
                .await
                .map_err(|error| error.one_line())?;
            let is_compared = match comparison {
                Comparison::NotCompared(reason) => {
                    remains.limits.push(format!("the data of {label} was not compared with that of the other members, because {reason}"));
                    false
                }
                comparison => comparison == Comparison::Agrees,
            };
            // The log of any other member can end early, or belong to another history.
            let is_current =
                member.health == MemberHealth::Healthy && view.divergence_warning(member).is_none();
            Ok::<_, String>(((is_current, is_compared), files, remains))
        });
        let (mut searched, mut failures) = (Vec::new(), Vec::new());
        for read in join_all(reads).await {
            match read {
                Ok(found) => searched.push(found),
                Err(failure) => failures.push(failure),
            }
        }
        searched.sort_by_key(|((is_current, is_compared), _, it)| {
            (
                it.log.is_none(),
                !is_current,
                !is_compared,
                it.log.map(|it| it.first_index),
            )
        });
        if let Some(((false, _), files, remains)) = searched.first_mut() {
            remains.limits.push(format!(
                "{} is not healthy, so its log may lack the latest changes",
                files.name
            ));
        }
        let searched = searched.into_iter().map(|it| (it.1, it.2)).collect();
        Self { searched, failures }
    }
}

/// Compares a member's data with that of the others, except those that a quorum has shown to be wrong.
/// The difference names the members that disagree with it.
fn compare_with_others(view: &ClusterView<'_>, member: &MemberView<'_>) -> Comparison<String> {
    let is_wrong = view.has_wrong_data(member.id());
    let others = view.responding_members().filter(|it| {
        it.id() != member.id()
            && !view.has_wrong_data(it.id())
            && (is_wrong || view.data_differs(member, it))
    });
    let others = labels(others);
    if !others.is_empty() {
        return Comparison::Differs(others);
    }
    let hashes = view.compare_hashes(|_| true);
    for (_, group) in &hashes.groups {
        if group.iter().any(|it| it.id() == member.id())
            && (group.len() > 1 || view.quorum.voters == 1)
        {
            return Comparison::Agrees;
        }
    }
    match hashes
        .missing
        .into_iter()
        .find(|it| it.0.id() == member.id())
    {
        Some((_, reason)) => Comparison::NotCompared(reason),
        None => Comparison::not_compared("it or the others gave no hash"),
    }
}

pub(crate) async fn member_files(
    settings: &Settings,
    member: &MemberObservation,
    name: &str,
) -> Option<StoredData> {
    let process = member.process.as_ref()?;
    let machine = settings.nodes.machine(&process.seen_on)?;
    let installation = settings.nodes.installation(&process.seen_on);
    let definition = read_definition(&machine, installation.as_ref(), process).await?;
    let location = definition.data_on_node().ok()?.location();
    Some(StoredData::new(name, Some(machine), location))
}
