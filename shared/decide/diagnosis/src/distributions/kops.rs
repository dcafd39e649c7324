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

    fn recovery(&self) -> Option<Remedy> {
        Some(Remedy::manual(
            "restore one of etcd-manager's backups, and then restart etcd-manager on every control-plane node",
            ["etcd-manager-ctl --backup-store=STORE restore-backup NAME".to_owned()],
        ))
    }
}

impl MemberProcedures for Kops {
    fn replace_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let broken = &repair.broken;
        let text = format!(
            "In kops, etcd-manager replaces a member whose volume is empty. On {}:\n\
             - Stop etcd-manager by moving its etcd-main manifest out of /etc/kubernetes/manifests.\n\
             - Move `state`, `data` and `data-trashcan` off the volume of {}.\n\
             - Move the manifest back.\n\
             Before kops 1.36, you must then remove the old member yourself:",
            broken.node, broken.entry.name
        );
        let commands = [repair.etcdctl(&format!("member remove {}", broken.entry.id))];
        Remedy::manual(text, commands)
    }

    fn remove_member(&self, _: &RepairContext<'_>) -> Remedy {
        let text = "etcd-manager replaces a lost machine by itself. To change the number of members, \
                 edit `etcdClusters` and the instance groups.";
        Remedy::manual(text, ["kops edit cluster".to_owned()])
    }
}
