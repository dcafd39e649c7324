// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for kops, whose etcd-manager runs etcd and manages the member list.

use planner::Remedy;

use super::{MemberProcedures, Procedures, RepairContext};

pub(super) struct Kops;

impl Procedures for Kops {
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        Some(self)
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "set `ETCD_QUOTA_BACKEND_BYTES={bytes}` in `etcdClusters[].manager.env` and update the cluster"
        )
    }

    fn recovery(&self) -> Option<(&'static str, Option<&'static str>)> {
        Some((
            "restore one of etcd-manager's backups, and then restart etcd-manager on every control-plane node",
            Some("etcd-manager-ctl --backup-store=STORE restore-backup NAME"),
        ))
    }
}

impl MemberProcedures for Kops {
    fn replace_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let broken = &repair.broken;
        let text = format!(
            "On {}, stop etcd-manager by moving its etcd-main manifest out of \
             /etc/kubernetes/manifests, and move `state`, `data` and `data-trashcan` off the volume of \
             {}. Then move the manifest back, so that etcd-manager replaces the member.",
            broken.node, broken.entry.name
        );
        let commands = [repair.etcdctl(&format!("member remove {}", broken.entry.id))];
        Remedy {
            after: vec![repair.removal(
                "Before kops 1.36, you must then remove the old member yourself.",
                commands,
            )],
            ..repair.replacement(text, [])
        }
    }

    fn remove_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let text = "etcd-manager replaces a lost machine by itself, so edit `etcdClusters` and the \
                    instance groups only to change the number of members.";
        repair.removal(text, ["kops edit cluster".to_owned()])
    }
}
