// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for RKE1, which runs etcd in Docker and reconciles the nodes with cluster.yml.

use planner::script::{chain, step};
use planner::{Effect, Need, Remedy};

use super::{Procedures, RemovalContext};
use crate::procedures::{DueCertificates, includes_ca};
use crate::view::{AddressChange, ClusterView, MemberView, labels};

pub(super) struct Rke1;

impl Procedures for Rke1 {
    fn node_of<'n>(&self, member: &'n str) -> Option<&'n str> {
        member.strip_prefix("etcd-")
    }

    fn add_machine(&self, removal: &RemovalContext<'_>) -> Vec<String> {
        // This takes two runs of `rke up`. RKE identifies a host by its address, so a single run would
        // add no member if the new machine has the old address.
        let mut steps = Vec::new();
        if removal.has_old_machine {
            let remove = "Remove the old machine from cluster.yml. If RKE can reach it, this deletes its \
                          /var/lib/etcd, including any data that was set aside there. Run:";
            steps.push(step(remove, ["rke up".to_owned()]));
        }
        let add = "Add the new machine to cluster.yml. It must have no etcd data. Run:";
        steps.push(step(add, ["rke up".to_owned()]));
        removal.after_deleting_node(steps)
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "set `services.etcd.extra_args.quota-backend-bytes: {bytes}` in cluster.yml and run `rke up`"
        )
    }

    fn extra_backup_items(&self) -> &'static str {
        "cluster.yml and cluster.rkestate, which has the certificates and the encryption configuration"
    }

    fn renew_certificates<'a>(
        &self,
        view: &ClusterView<'a>,
        due: &[DueCertificates<'_, 'a>],
    ) -> Remedy {
        let text = "Run the first command in the directory that has cluster.yml and cluster.rkestate. \
                 It restarts the components and writes a new kube_config_cluster.yml.";
        let command = match includes_ca(due) {
            true => "rke cert rotate --rotate-ca",
            false => "rke cert rotate",
        };
        let effects = view.effects(Effect::Start, &view.members);
        Remedy::with_lines(Need::Procedure, effects, text, [command.to_owned()]).untested_on("RKE1")
    }

    /// Advises setting each moved member's data aside, then removing its node and adding it again. RKE treats
    /// a changed address as one host removed and another added. It cannot reach the old address to delete the
    /// data, so the new member would otherwise start on the removed member's data.
    fn change_address(
        &self,
        view: &ClusterView<'_>,
        moves: &[(&MemberView<'_>, AddressChange)],
    ) -> Option<Remedy> {
        let warning =
            "Do not just change the address in cluster.yml, because that breaks the member.";
        let moved = moves.iter().map(|(member, _)| *member);
        let staying = view.voters().filter(|it| {
            it.health.is_healthy() && moved.clone().all(|other| other.id() != it.id())
        });
        if staying.count() < view.quorum.quorum {
            let text = format!(
                "{warning} The other members have no quorum, so RKE can use the new addresses only \
                 by restoring a snapshot, which loses the writes made after it."
            );
            return Some(Remedy::new(Need::Procedure, [], text, []));
        }
        let text = format!(
            "{warning} To keep the new address, run these commands, which take a backup and set the \
             data of {} aside.",
            labels(moved.clone())
        );
        // Move the data out of /var/lib/etcd, which RKE deletes on a removed host that it can still reach.
        let set_aside = [
            "docker stop etcd".to_owned(),
            format!(
                "mv -T /var/lib/etcd/member /var/lib/etcd-member{}",
                view.backup_suffix()
            ),
        ];
        let mut commands = vec![view.commands().snapshot_command().into()];
        let effects = view.effects(Effect::Stop, moved.clone());
        commands.extend(moved.map(|member| view.script_on_member(member, &set_aside)));
        Some(
            Remedy::new(Need::Procedure, effects, text, [chain(commands).into()])
                .then("Remove each moved node from cluster.yml and run `rke up`.")
                .then("Add it with its new address, and run `rke up` a second time.")
                .untested_on("RKE1"),
        )
    }
}
