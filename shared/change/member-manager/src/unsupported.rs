// SPDX-License-Identifier: Apache-2.0

//! Explains why the tool will not change a member that runs in an unsupported way. [`crate::open`] calls this
//! after the Docker, static pod and systemd managers have all failed to match the member.

use diagnosis::blockers::Candidate;
use diagnosis::view::ClusterView;
use model::{Distribution, ProcessKind};
use planner::{Refusal, RefusalId};

use super::NodeRequest;

/// Returns the reason and the advice for the user, or `None` if nothing shows what runs the member.
pub fn refusal(request: &NodeRequest<'_>) -> Option<Refusal> {
    let view = ClusterView::new(request.observation);
    let candidate = Candidate::new(view, request.target.clone());
    let has_node_access = request
        .discovered_node()
        .is_some_and(|node| node.machine.is_ok());
    refusal_for_candidate(&candidate, request.target_name, has_node_access)
}

/// `candidate` is the member together with the cluster's state, and `name` is the user's name for it.
/// `has_node_access` says whether its node was reached with `--ssh` or `--via local`.
fn refusal_for_candidate(
    candidate: &Candidate<'_>,
    name: &str,
    has_node_access: bool,
) -> Option<Refusal> {
    let refusal = |what: &str, remedy: &str| {
        let sentence = format!("member {name} {what}");
        Refusal::new(RefusalId::NotOursToChange, sentence, remedy)
    };
    // A distribution such as Talos would undo this tool's changes, so advise its own replacement procedure.
    if let Some(distribution) = candidate.managed_by()
        && let Some(procedure) = candidate.distribution_procedure()
    {
        let owner = distribution.name();
        let what = format!("is managed by {owner}, so this tool does not change it");
        // A blocker, such as a lost quorum, makes that procedure unsafe too, so it is reported instead.
        let Some(blocker) = candidate.blockers().into_iter().next() else {
            return Some(Refusal::from_remedy(
                RefusalId::NotOursToChange,
                format!("member {name} {what}"),
                procedure,
            ));
        };
        let remedy = format!("Do not replace it by hand either: {}.", blocker.sentence);
        let mut refusal = refusal(&what, &remedy).with_commands(blocker.commands);
        refusal.steps.push(blocker.remedy);
        return Some(refusal);
    }
    let is_rancher = matches!(
        candidate.view.observation.distribution(),
        Some(Distribution::Rke2 | Distribution::K3s)
    );
    let process = candidate
        .member()
        .and_then(|member| member.observed.process.as_ref());
    let is_plain_process = process.is_some_and(|process| process.kind == ProcessKind::LocalProcess);
    // These members are controlled through their systemd unit. If the node was reached and had such a unit,
    // the systemd manager would have matched.
    if has_node_access && (is_rancher || is_plain_process) {
        return Some(refusal(
            "is not run by a systemd unit, so this tool cannot keep it stopped",
            "Run it as a systemd service, or replace it by hand as the documentation of etcd or of your distribution describes.",
        ));
    }
    // The last known case is a pod, which another access method may be able to change.
    let remedy = match is_rancher {
        true => "Add `--ssh USER@ADDRESS`, or run this command on its node with `--via local`.",
        false => {
            "If kubeadm created it, pass the kubeconfig of its cluster, or use `--ssh USER@ADDRESS`."
        }
    };
    let what = "is a pod that cannot be changed with the access in use";
    process?.is_kubelet_managed().then(|| refusal(what, remedy))
}

#[cfg(test)]
mod tests {
    use diagnosis::testing::{cluster, crash_loop, findings, id, listed, member_mut};
    use diagnosis::view::Target;

    use super::*;

    /// The refusal for member 2, and the commands that health advises.
    fn advice(distribution: Distribution, broken: &[usize]) -> (Refusal, Vec<String>) {
        let mut observation = cluster(3);
        observation.access.distribution = Some(distribution);
        let panic =
            "panic: freepages: failed to get all reachable pages (page 5: multiple references)";
        for index in broken {
            crash_loop(member_mut(&mut observation, *index), &[panic]);
        }
        let process = member_mut(&mut observation, 2).process.as_mut().unwrap();
        process.kind = ProcessKind::LocalProcess;
        let target = Target::new(Some(&listed(2)), None);
        let candidate = Candidate::new(ClusterView::new(&observation), target);
        let refusal = refusal_for_candidate(&candidate, "n2", true).unwrap();
        let first = findings(observation.clone()).into_iter().take(1);
        let commands = first.flat_map(|finding| finding.remedy.commands);
        (refusal, commands.map(String::from).collect())
    }

    #[test]
    fn both_plugins_print_the_procedure_of_the_distribution_only_when_it_is_safe() {
        for (distribution, removal) in [
            (
                Distribution::K0s,
                "k0s etcd leave --peer-address 10.0.0.2".to_owned(),
            ),
            (Distribution::Canonical, format!("member remove {}", id(2))),
            (Distribution::Kops, format!("member remove {}", id(2))),
            (Distribution::OpenShift, format!("member remove {}", id(2))),
            (Distribution::Talos, "--via talos".to_owned()),
        ] {
            let (refusal, advised) = advice(distribution, &[2]);
            assert!(refusal.commands.concat().contains(&removal), "{refusal:?}");
            assert_eq!(refusal.commands, advised);
            for broken in [&[][..], &[2, 3]] {
                let (refusal, _) = advice(distribution, broken);
                assert!(
                    refusal.remedy.starts_with("Do not replace it"),
                    "{refusal:?}"
                );
                assert!(!refusal.commands.concat().contains(&removal));
            }
        }
    }
}
