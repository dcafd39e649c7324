// SPDX-License-Identifier: Apache-2.0

//! Searches the files of every member that is reached for deleted objects.

use diagnosis::report::MemberHealth;
use diagnosis::view::ClusterView;
use futures_util::future::join_all;
use kube_objects::remains::{Remains, Search};
use model::{MemberObservation, Observation};

use super::StoredData;
use crate::access::{Settings, data_location};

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
            let files = member_files(settings, member.observed, label).await;
            let files = files.ok_or_else(|| format!("the files of {label} were not reached"))?;
            let remains = files
                .remains(search)
                .await
                .map_err(|error| error.one_line())?;
            // The log of any other member can end early, or belong to another history.
            let is_current =
                member.health == MemberHealth::Healthy && view.divergence_warning(member).is_none();
            Ok::<_, String>((is_current, files, remains))
        });
        let (mut searched, mut failures) = (Vec::new(), Vec::new());
        for read in join_all(reads).await {
            match read {
                Ok(found) => searched.push(found),
                Err(failure) => failures.push(failure),
            }
        }
        searched.sort_by_key(|(is_current, _, it)| {
            (
                it.log.is_none(),
                !is_current,
                it.log.map(|it| it.first_index),
            )
        });
        if let Some((false, files, remains)) = searched.first_mut() {
            remains.limits.push(format!(
                "{} is not healthy, so its log may lack the latest changes",
                files.name
            ));
        }
        let searched = searched.into_iter().map(|it| (it.1, it.2)).collect();
        Self { searched, failures }
    }
}

pub(super) async fn member_files(
    settings: &Settings,
    member: &MemberObservation,
    name: &str,
) -> Option<StoredData> {
    let process = member.process.as_ref()?;
    let machine = settings.nodes.machine(&process.seen_on)?;
    let installation = settings.nodes.installation(&process.seen_on);
    let location = data_location(&machine, installation.as_ref(), process).await?;
    Some(StoredData::new(name, Some(machine), location))
}
