// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for etcd pods that an operator or a StatefulSet manages.

use planner::Remedy;

use super::{MemberProcedures, Procedures, RepairContext};

pub(super) struct Operator;

impl Procedures for Operator {
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        Some(self)
    }

    fn recovery(&self) -> Option<(&'static str, Option<&'static str>)> {
        Some(("follow its disaster recovery procedure", None))
    }
}

impl MemberProcedures for Operator {
    fn replace_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let text = "Take a backup, and replace the member as the documentation of its operator or chart \
                    describes. Do not just delete its volume claim, because that destroys the data.";
        repair.replacement(text, [])
    }

    fn remove_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let text = "Change the number of replicas as its documentation describes.";
        repair.removal(text, [])
    }
}
