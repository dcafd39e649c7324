// SPDX-License-Identifier: Apache-2.0

//! What the official etcd-operator repairs itself, and how to ask it for the rest. This describes its release 0.3.

use base::shell::quote;
use model::AlarmKind;
use planner::Remedy;

use super::{MemberProcedures, Procedures, RepairContext};

pub(super) struct EtcdOperator;

impl Procedures for EtcdOperator {
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        Some(self)
    }

    fn answer_to(&self, alarm: AlarmKind) -> Option<&'static str> {
        match alarm {
            AlarmKind::NoSpace => Some(
                "Wait for etcd-operator to compact and defragment the members, and to disarm the alarm. If the \
                 alarm stays, raise `--quota-backend-bytes` in `spec.etcdOptions` of the EtcdCluster.",
            ),
            AlarmKind::Corrupt => Some(
                "Wait for etcd-operator to replace the member that the alarm names, which deletes its volume. To keep \
                 that data, first set `spec.paused` in the EtcdCluster, and copy the volume.",
            ),
            AlarmKind::Other => None,
        }
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!("add `--quota-backend-bytes={bytes}` to `spec.etcdOptions` of the EtcdCluster")
    }

    fn recovery(&self) -> Option<(&'static str, Option<&'static str>)> {
        Some((
            "annotate the EtcdCluster with the number at the end of that member's name. The operator then deletes \
             the other members and their volumes",
            Some(
                "kubectl annotate etcdcluster --namespace NAMESPACE NAME operator.etcd.io/recover-cluster-from=NUMBER",
            ),
        ))
    }
}

impl MemberProcedures for EtcdOperator {
    fn replace_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let member = repair.view.member(repair.broken.entry.id);
        if let Some(text) = self.answer_to(AlarmKind::Corrupt)
            && repair.view.is_alarm_active(AlarmKind::Corrupt)
        {
            return repair.replacement(text, []);
        }
        let process = member.and_then(|it| it.observed.process.as_ref());
        let pod = process.and_then(|it| it.name.split_once('/'));
        let (namespace, name) = pod.unwrap_or(("NAMESPACE", &repair.broken.entry.name));
        let words = format!(
            "delete etcdmember --namespace {} {}",
            quote(namespace),
            quote(name)
        );
        let text = "etcd-operator 0.3 does not replace a member that fails to start. Take a backup and delete its \
                    EtcdMember, so that the operator deletes its volume and adds a new member.";
        repair.replacement(text, [repair.view.commands().kubectl_change(&words)])
    }

    fn remove_member(&self, repair: &RepairContext<'_>) -> Remedy {
        repair.removal(
            "Lower `spec.size` of the EtcdCluster, which removes its last member.",
            [],
        )
    }
}
