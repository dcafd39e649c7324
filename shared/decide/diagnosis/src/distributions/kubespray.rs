// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for kubespray, which installs etcd with Ansible.

use base::shell::quote;
use planner::script::step;
use planner::{Effect, Need, Remedy};

use super::{Procedures, RemovalContext};
use crate::procedures::{DueCertificates, includes_ca};
use crate::view::ClusterView;

/// Ansible succeeds without an inventory, so the shell checks that the variable is set.
const PLAYBOOK: &str = r#"ansible-playbook -i "${INVENTORY:?}" -b"#;

pub(super) struct Kubespray;

impl Procedures for Kubespray {
    /// Members are called etcd1 to etcdN, whatever their hosts are called.
    fn names_members_after_nodes(&self) -> bool {
        false
    }

    fn add_machine(&self, removal: &RemovalContext<'_>) -> Vec<String> {
        let text = "Add the new machine at the end of the inventory's groups in place of the old one, and install it:";
        let install = ["cluster.yml", "upgrade-cluster.yml"].map(|playbook| {
            format!(
                "{PLAYBOOK} {playbook} --limit=etcd,kube_control_plane -e ignore_assert_errors=yes"
            )
        });
        let mut steps = vec![
            "Change to your kubespray directory, and set INVENTORY to this cluster's inventory."
                .to_owned(),
        ];
        if removal.has_old_machine {
            steps.push(remove_host(removal));
        }
        steps.push(step(text, install));
        removal.after_deleting_node(steps)
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "set `etcd_quota_backend_bytes: \"{bytes}\"` in the inventory and run `ansible-playbook -i INVENTORY -b cluster.yml --tags=etcd`"
        )
    }

    fn extra_backup_items(&self) -> &'static str {
        "the inventory, /etc/kubernetes/ssl and /etc/ssl/etcd/ssl, which have the CA keys, and any encryption configuration"
    }

    fn renew_certificates<'a>(
        &self,
        view: &ClusterView<'a>,
        due: &[DueCertificates<'_, 'a>],
    ) -> Remedy {
        // The playbook starts every member.
        if includes_ca(due) || view.members.iter().any(|it| view.must_stay_stopped(it)) {
            return view.renew_with_openssl(due);
        }
        let text = "Run the first command in your kubespray directory, with INVENTORY set to that of this \
                 cluster. It issues the certificates of all nodes and restarts etcd.";
        let command = format!("{PLAYBOOK} --tags etcd cluster.yml");
        let effects = view.effects(Effect::Start, &view.members);
        Remedy::with_lines(Need::Procedure, effects, text, [command]).untested_on("kubespray")
    }
}

fn remove_host(removal: &RemovalContext<'_>) -> String {
    let mut text =
        "If the old machine is the first host of `etcd` or `kube_control_plane`, move it \
                    down the list, because the playbook runs tasks on the first host. "
            .to_owned();
    let host = if let Some(node) = removal.old_node {
        quote(node)
    } else {
        let address = removal.old_address.unwrap_or("the old machine");
        text += &format!("Set OLD_HOST to the inventory's name for {address}. ");
        r#""${OLD_HOST:?}""#.to_owned()
    };
    let command = format!(
        "{PLAYBOOK} remove-node.yml -e node={host} -e reset_nodes=false -e allow_ungraceful_removal=true"
    );
    step(&(text + "Remove it from the installation:"), [command])
}
