// SPDX-License-Identifier: Apache-2.0

//! Corrects an entry of the member list that a copy of its member has overwritten.
//!
//! A member publishes its name and client URLs at each start, under the id in its data. If it starts on a copy of a
//! peer's directory, that peer's entry therefore gets the wrong name and leads to the wrong machine.

use diagnosis::view::Target;
use model::{ListedMember, ProcessObservation};

use super::probe::EndpointProbes;
use super::process_match::client_endpoints;

pub(super) fn correct(
    list: &mut [ListedMember],
    processes: &[ProcessObservation],
    probes: &[EndpointProbes],
) {
    let targets: Vec<_> = processes
        .iter()
        .map(|process| (process, Target::new(None, Some(process))))
        .collect();
    for entry in list {
        let answers_as_entry = |process| {
            let mut answers = probes.iter().filter(|answer| {
                answer
                    .header()
                    .is_some_and(|header| header.member_id == entry.id)
            });
            answers.any(|answer| client_endpoints(process).contains(&answer.endpoint))
        };
        if targets
            .iter()
            .any(|(_, copy)| copy.name == entry.name && !copy.has_any_peer_url(&entry.peer_urls))
            && let Some((_, own)) = targets.iter().find(|(process, own)| {
                own.has_any_peer_url(&entry.peer_urls)
                    && !own.name.is_empty()
                    && own.name != entry.name
                    && answers_as_entry(process)
            })
        {
            (entry.name, entry.client_urls) = (own.name.clone(), own.client_urls.clone());
        }
    }
}
