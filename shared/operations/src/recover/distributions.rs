// SPDX-License-Identifier: Apache-2.0

//! Distributions that would undo a recovery from outside, and their own procedures.

mod rancher;

use diagnosis::model::{Distribution, Observation, Refusal, RefusalId};
use diagnosis::recovery::Evidence;
pub(crate) use rancher::Server;

pub(crate) fn has_own_procedure(observation: &Observation) -> bool {
    observation.distribution().and_then(procedure).is_some()
}

/// What to do, and the commands to run on the chosen member's node.
fn procedure(distribution: Distribution) -> Option<(String, Vec<String>)> {
    let single = |text: &str, command: &str| (text.to_owned(), vec![command.to_owned()]);
    Some(match distribution {
        Distribution::Kubeadm
        | Distribution::Kubespray
        | Distribution::Rke1
        | Distribution::Etcdadm => return None,
        Distribution::Rke2 | Distribution::K3s => ("follow these steps".to_owned(), Vec::new()),
        Distribution::OpenShift => single(
            "shut down the other control-plane nodes and restore the quorum on that member's node",
            "sudo -E /usr/local/bin/quorum-restore.sh",
        ),
        Distribution::Talos => single(
            "save that member's database, reset the control-plane nodes and bootstrap one of them from it",
            "talosctl --nodes NODE bootstrap --recover-from FILE",
        ),
        Distribution::K0s => single(
            "restore a backup on a new controller and join the others to it",
            "sudo k0s restore FILE",
        ),
        Distribution::Kops => single(
            "restore one of etcd-manager's backups",
            "etcd-manager-ctl --backup-store=STORE restore-backup NAME",
        ),
        Distribution::Canonical | Distribution::Operator => (
            "follow its disaster recovery procedure".to_owned(),
            Vec::new(),
        ),
    })
}

/// Names the best member for the distribution's own procedure, which needs intact files.
pub(crate) fn refusal<'a>(
    observation: &Observation,
    evidence: &Evidence,
    servers: impl IntoIterator<Item = &'a Server>,
) -> Option<Refusal> {
    let distribution = observation.distribution()?;
    let (steps, commands) = procedure(distribution)?;
    let sentence = format!(
        "{} manages this cluster and has its own recovery procedure",
        distribution.name()
    );
    let refusal = |remedy: String| Refusal::new(RefusalId::NotOursToChange, sentence, remedy);
    let servers: Vec<&Server> = servers.into_iter().collect();
    if servers
        .iter()
        .any(|server| server.is_provisioned_by_rancher())
    {
        return Some(refusal(rancher::RESTORE_IN_RANCHER.to_owned()));
    }
    let best = evidence.best_intact_member();
    let choice = match best {
        Some(best) => format!("{} is the most advanced member with intact files", best.name),
        None if evidence.candidates.iter().any(|member| member.presence.is_reached()) => {
            let mut refusal = refusal("no member that was read has intact files, so restore a backup with that procedure".to_owned());
            if distribution.joins_itself() {
                refusal.steps = rancher::general_steps(distribution, " --cluster-reset-restore-path=SNAPSHOT");
            }
            return Some(refusal);
        }
        None => "find the member with the highest term and then index, by running this command with `--ssh` or `kubectl etcd-health db` on each data directory".to_owned(),
    };
    let remedy = format!(
        "{choice}. Copy every data directory first, because the procedure can lose the latest writes. Next, {steps}"
    );
    let mut refusal = refusal(remedy).with(commands);
    if distribution.joins_itself() {
        refusal.steps = best
            .and_then(|best| rancher::steps(&best.name, &evidence.candidates, &servers))
            .unwrap_or_else(|| rancher::general_steps(distribution, ""));
    }
    Some(refusal)
}
