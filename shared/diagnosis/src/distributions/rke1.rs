// SPDX-License-Identifier: Apache-2.0

//! RKE1, which runs etcd in Docker and reconciles the nodes with cluster.yml.

use super::{Procedures, Vacancy};
use crate::model::Remedy;
use crate::procedures::{Due, has_ca};
use crate::script::step;
use crate::view::{ClusterView, MemberView, Move};

pub(super) struct Rke1;

impl Procedures for Rke1 {
    fn node_of<'n>(&self, member: &'n str) -> Option<&'n str> {
        member.strip_prefix("etcd-")
    }

    fn add_machine(&self, vacancy: &Vacancy<'_>) -> Vec<String> {
        let text = "Replace the old machine in cluster.yml with the new one, and run:";
        vacancy.after_deleting_node([step(text, ["rke up".to_owned()])])
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "set `services.etcd.extra_args.quota-backend-bytes: {bytes}` in cluster.yml and run `rke up`"
        )
    }

    fn backup_also_needs(&self) -> &'static str {
        "cluster.yml and cluster.rkestate, which has the certificates and the encryption configuration"
    }

    fn renew_certificates<'a>(&self, _: &ClusterView<'a>, due: &[Due<'_, 'a>]) -> Remedy {
        let text = "Run the first command in the directory that has cluster.yml and cluster.rkestate. \
                 It restarts the components and writes a new kube_config_cluster.yml.";
        let command = match has_ca(due) {
            true => "rke cert rotate --rotate-ca",
            false => "rke cert rotate",
        };
        Remedy::new(text, [command.to_owned()])
    }

    fn change_address(
        &self,
        _: &ClusterView<'_>,
        _: &MemberView<'_>,
        moved: &Move,
    ) -> Option<String> {
        Some(format!(
            "Put {} in place of {} in cluster.yml, and run `rke up`.",
            moved.new.as_ref()?,
            moved.old
        ))
    }
}
