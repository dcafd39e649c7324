// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for etcd pods that an operator or a StatefulSet manages.

use planner::Remedy;

use super::{MemberProcedures, Procedures, RepairContext};

pub(super) struct Operator;

impl Procedures for Operator {
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        Some(self)
    }

    fn recovery(&self) -> Option<Remedy> {
        Some(Remedy::manual("follow its disaster recovery procedure", []))
    }
}

impl MemberProcedures for Operator {
    fn replace_member(&self, _: &RepairContext<'_>) -> Remedy {
        let text = "Take a backup, and replace the member as the documentation of its operator or chart \
                    describes. Do not just delete its volume claim: that destroys the data, and in a \
                    plain StatefulSet the member cannot rejoin. There, remove the member, set its \
                    data aside, add it again, and start it with --initial-cluster-state=existing.";
        Remedy::manual(text, [])
    }

    fn remove_member(&self, _: &RepairContext<'_>) -> Remedy {
        let text = "Change the number of replicas as its documentation describes.";
        Remedy::manual(text, [])
    }
}
