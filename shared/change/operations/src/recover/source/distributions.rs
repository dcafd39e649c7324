// SPDX-License-Identifier: Apache-2.0

//! Some distributions manage etcd themselves, and would undo a recovery by this tool. This module refuses to
//! recover their clusters, and gives the distribution's own procedure instead.

use diagnosis::distributions::HasProcedures as _;
use model::Observation;
use planner::{Refusal, RefusalId};
use recovery::Evidence;

/// On RKE2 and k3s, the module `rancher` prepares the restore, unless Rancher owns the nodes.
pub(crate) fn has_own_procedure(observation: &Observation) -> bool {
    match observation.distribution() {
        _ if observation.has_full_talos_access() => false,
        Some(it) if it.has_rancher_server() => observation.is_provisioned_by_rancher(),
        _ => observation.procedures().recovery().is_some(),
    }
}

/// Builds the refusal with the distribution's procedure, and names the best intact member for it.
pub(crate) fn refusal(observation: &Observation, evidence: &Evidence) -> Option<Refusal> {
    let distribution = observation
        .distribution()
        .filter(|_| has_own_procedure(observation))?;
    if let Some(refusal) = diagnosis::view::ClusterView::new(observation).exclusion_refusal() {
        return Some(refusal);
    }
    let (text, command) = observation.procedures().recovery()?;
    let sentence = format!(
        "{} manages this cluster and has its own recovery procedure",
        distribution.name()
    );
    let refusal_with = |remedy: &str| Refusal::new(RefusalId::NotOursToChange, sentence, remedy);
    if !distribution.has_shell() {
        let sentence = "the files of the Talos nodes cannot be read with this access";
        let refusal = Refusal::new(
            RefusalId::NotOursToChange,
            sentence,
            format!("Reset no node yet. Instead, {text}"),
        );
        return Some(refusal.with_commands(command.map(str::to_owned)));
    }
    let source_advice = match evidence.most_advanced_sound_voter() {
        _ if observation.is_provisioned_by_rancher() => return Some(refusal_with(text)),
        Some(best) => format!(
            "{} is the most advanced member with intact files",
            best.name
        ),
        None if evidence
            .candidates
            .iter()
            .any(|member| member.presence.is_reached()) =>
        {
            return Some(refusal_with(
                "no member that was read has intact files, so restore a backup with that procedure",
            ));
        }
        None => "find the member with the highest term and then index, by running this command with `--ssh` or `kubectl etcd-health db` on each data directory".to_owned(),
    };
    let remedy = format!(
        "{source_advice}. Copy every data directory first, because the procedure can lose the latest \
         writes. Next, {text}\n{}",
        planner::untested_on(distribution.name())
    );
    Some(refusal_with(&remedy).with_commands(command.map(str::to_owned)))
}
