// SPDX-License-Identifier: Apache-2.0

//! kubespray, which installs etcd with Ansible.

use base::shell::quote;

use super::{Procedures, Vacancy};
use crate::model::Remedy;
use crate::procedures::{Due, has_ca};
use crate::script::step;
use crate::view::ClusterView;

pub(super) struct Kubespray;

impl Procedures for Kubespray {
    fn add_machine(&self, vacancy: &Vacancy<'_>) -> Vec<String> {
        let remove = vacancy.old_node.map(|node| { let command = format!("ansible-playbook -i INVENTORY -b remove-node.yml -e node={} -e reset_nodes=false -e allow_ungraceful_removal=true", quote(node)); step("Remove the old machine from the installation:", [command]) });
        let command = "ansible-playbook -i INVENTORY -b cluster.yml --limit=etcd,kube_control_plane -e ignore_assert_errors=yes";
        let add = step(
            "Add the new machine at the end of the inventory's groups in place of the old one, and install it:",
            [command.to_owned()],
        );
        vacancy.after_deleting_node(remove.into_iter().chain([add]))
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "set `etcd_quota_backend_bytes: \"{bytes}\"` in the inventory and run `cluster.yml --tags=etcd`"
        )
    }

    fn backup_also_needs(&self) -> &'static str {
        "the inventory, /etc/kubernetes/ssl and /etc/ssl/etcd/ssl, which have the CA keys, and any encryption configuration"
    }

    fn renew_certificates<'a>(&self, view: &ClusterView<'a>, due: &[Due<'_, 'a>]) -> Remedy {
        if has_ca(due) {
            return view.renew_with_openssl(due);
        }
        let text = "Run the first command in your kubespray directory, with INVENTORY set to that of this \
                 cluster. It issues the certificates of all nodes and restarts etcd.";
        let command =
            "ansible-playbook --inventory \"$INVENTORY\" --become --tags etcd cluster.yml";
        Remedy::new(text, [command.to_owned()])
    }
}
