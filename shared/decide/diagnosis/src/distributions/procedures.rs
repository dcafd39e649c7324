// SPDX-License-Identifier: Apache-2.0

//! The traits through which each distribution provides its manual procedures.

use base::shell::{join, quote};
use model::{AlarmKind, Distribution, Observation};
use planner::script::step;
use planner::{Need, Remedy};

use super::{
    RemovalContext, RepairContext, canonical, etcdadm, k0s, kops, kubeadm, kubespray, openshift,
    operator, rancher, rke1, talos,
};
use crate::procedures::DueCertificates;
use crate::view::{AddressChange, ClusterView, MemberView};

/// The instructions that differ between distributions. The defaults apply to etcd that was installed by hand.
pub trait Procedures {
    /// Returns the name of a member's node, if the member's name contains it.
    fn node_of<'n>(&self, member: &'n str) -> Option<&'n str> {
        Some(member)
    }

    /// Returns `Some` if the distribution would undo a change that the plugin makes to a member.
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        None
    }

    fn manages_members(&self) -> bool {
        self.member_procedures().is_some()
    }

    /// What the distribution does by itself during this alarm. The plugins then leave that to it.
    fn answer_to(&self, _: AlarmKind) -> Option<&'static str> {
        None
    }

    /// Returns the steps that add a machine in place of a removed one.
    fn add_machine(&self, removal: &RemovalContext<'_>) -> Vec<String> {
        let text = "Install etcd on the new machine with its own name, addresses and certificates, \
                            and with a current member in its `--initial-cluster`. Do not start it.";
        vec![
            text.to_owned(),
            step("Join it:", [removal.join_command.clone()]),
        ]
    }

    /// Returns the steps that retire the machine of a removed member.
    fn retire_machine(&self, removal: &RemovalContext<'_>) -> Vec<String> {
        let text = "Take it out of your load balancers and of the configuration from which the nodes \
                    are installed, and shut it down.";
        let mut steps = vec![text.to_owned()];
        // Add the step that deletes the Kubernetes Node. Without a known distribution, there may be no Node.
        if removal.view.observation.distribution().is_some() {
            steps.extend(removal.after_deleting_node(/* steps */ []));
        }
        steps
    }

    /// Returns a clause that says how to set the quota.
    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "set `--quota-backend-bytes={bytes}` or `ETCD_QUOTA_BACKEND_BYTES={bytes}` and restart it"
        )
    }

    /// Names what a restore needs in addition to a snapshot.
    fn extra_backup_items(&self) -> &'static str {
        "the CA keys and the members' settings and, for Kubernetes, any encryption configuration of the API server"
    }

    /// Returns the distribution's own recovery procedure, if the distribution would undo a recovery by the
    /// plugin. The first value is a clause, which the caller puts into a sentence, and the second its command.
    fn recovery(&self) -> Option<(&'static str, Option<&'static str>)> {
        None
    }

    /// Advises openssl commands, unless the distribution manages the members itself.
    fn renew_certificates<'a>(
        &self,
        view: &ClusterView<'a>,
        due: &[DueCertificates<'_, 'a>],
    ) -> Remedy {
        let distribution = view.observation.distribution();
        let Some(owner) = distribution.filter(|_| self.manages_members()) else {
            return view.renew_with_openssl(due);
        };
        let text = format!(
            "They are managed by {}, so follow its procedure for rotating certificates.",
            owner.name()
        );
        Remedy::new(Need::Procedure, [], text, [])
    }

    /// Returns the distribution's own procedure for an address change, if editing the files would not work.
    fn change_address(
        &self,
        _: &ClusterView<'_>,
        _: &[(&MemberView<'_>, AddressChange)],
    ) -> Option<Remedy> {
        None
    }

    /// Returns the script lines that copy `files`, run `edit` on them, and restart whatever reads them.
    fn edit_settings(
        &self,
        view: &ClusterView<'_>,
        member: &MemberView<'_>,
        files: &[String],
        edit: &str,
    ) -> Vec<String> {
        let copies = files.iter().map(|file| view.backup_file_command(file));
        let edit = format!("{edit} {}", join(files.iter().map(String::as_str)));
        let unit = member.host().and_then(|host| host.unit.as_ref());
        let steps = match unit.filter(|_| view.stays_stopped_after_move(member)) {
            // The stop comes first, because a unit in a crash loop would start with the edited files.
            Some(unit) => {
                let stop = format!("systemctl stop {}", quote(unit));
                vec![stop, edit, "systemctl daemon-reload".to_owned()]
            }
            None => [vec![edit], view.restart_service(member).unwrap_or_default()].concat(),
        };
        copies.chain(steps).collect()
    }

    /// Warns if the generic steps were never run on this distribution: by default, if it manages the members.
    fn caveat(&self) -> Option<String> {
        self.manages_members()
            .then(|| planner::untested_on("this distribution"))
    }

    /// Returns a sentence to append to remedies that use etcdctl, if the nodes lack it.
    fn etcdctl_note(&self) -> Option<&'static str> {
        None
    }

    /// Whether a member's name is normally that of its node, or contains it.
    fn names_members_after_nodes(&self) -> bool {
        true
    }

    /// Names the places outside a node that contain its address. The text follows the word "update".
    fn other_users_of_address(&self) -> &'static str {
        "each API server's --etcd-servers and your node inventory"
    }
}

/// What to do instead of `kubectl etcd-replace node` and `kubectl etcd-replace remove`.
pub trait MemberProcedures {
    fn replace_member(&self, repair: &RepairContext<'_>) -> Remedy;
    fn remove_member(&self, repair: &RepairContext<'_>) -> Remedy;
}

struct ManualInstallation;

impl Procedures for ManualInstallation {}

/// Selects the procedures of a distribution, or of the one that was observed.
pub trait HasProcedures {
    fn procedures(&self) -> &'static dyn Procedures;
}

impl HasProcedures for Distribution {
    fn procedures(&self) -> &'static dyn Procedures {
        match self {
            Self::Canonical => &canonical::Canonical,
            Self::Etcdadm => &etcdadm::Etcdadm,
            Self::EtcdOperator => &super::etcd_operator::EtcdOperator,
            Self::K0s => &k0s::K0s,
            Self::Kops => &kops::Kops,
            Self::Kubeadm => &kubeadm::Kubeadm,
            Self::Kubespray => &kubespray::Kubespray,
            Self::OpenShift => &openshift::OpenShift,
            Self::Operator => &operator::Operator,
            Self::Rke1 => &rke1::Rke1,
            Self::StatefulSet => &super::stateful_set::StatefulSet,
            Self::Talos => &talos::TALOS,
            Self::K3s => &rancher::K3S,
            Self::Rke2 => &rancher::RKE2,
        }
    }
}

impl HasProcedures for Observation {
    fn procedures(&self) -> &'static dyn Procedures {
        if self.access.talos.as_ref().is_some_and(|it| it.is_omni) {
            return &talos::OMNI;
        }
        self.distribution()
            .map_or(&ManualInstallation, |it| it.procedures())
    }
}
