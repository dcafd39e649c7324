// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for a StatefulSet that the plugins repair.

use planner::{Need, Remedy};

use super::{Procedures, RemovalContext};
use crate::procedures::DueCertificates;
use crate::view::{AddressChange, ClusterView, MemberView};

pub(super) struct StatefulSet;

impl Procedures for StatefulSet {
    fn node_of<'n>(&self, _: &'n str) -> Option<&'n str> {
        None
    }

    fn names_members_after_nodes(&self) -> bool {
        false
    }

    fn add_machine(&self, removal: &RemovalContext<'_>) -> Vec<String> {
        vec![format!(
            "Once the StatefulSet has created its pod again, join it:\n{}",
            removal.view.commands().repair_command()
        )]
    }

    fn retire_machine(&self, _: &RemovalContext<'_>) -> Vec<String> {
        vec!["Delete its volume claim once you no longer need the data.".to_owned()]
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "set `--quota-backend-bytes={bytes}` or `ETCD_QUOTA_BACKEND_BYTES={bytes}` in the StatefulSet or its chart"
        )
    }

    fn extra_backup_items(&self) -> &'static str {
        "the StatefulSet and its Secrets"
    }

    fn renew_certificates<'a>(&self, _: &ClusterView<'a>, _: &[DueCertificates<'_, 'a>]) -> Remedy {
        Remedy::new(
            Need::Procedure,
            [],
            "Renew them in the Secrets that the pods mount.",
            [],
        )
    }

    fn change_address(
        &self,
        _: &ClusterView<'_>,
        _: &[(&MemberView<'_>, AddressChange)],
    ) -> Option<Remedy> {
        Some(Remedy::new(
            Need::Attention,
            [],
            "Give the StatefulSet the peer URLs that are in the member list.",
            [],
        ))
    }
}
