// SPDX-License-Identifier: Apache-2.0

//! etcd in pods that an operator or a StatefulSet manages.

use super::{MemberProcedures, Procedures, Repair};
use crate::model::Remedy;

pub(super) struct Operator;

impl Procedures for Operator {
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        Some(self)
    }

    fn recovery(&self) -> Option<Remedy> {
        Some(Remedy::new("follow its disaster recovery procedure", []))
    }
}

impl MemberProcedures for Operator {
    fn replace_member(&self, _: &Repair<'_>) -> Remedy {
        Remedy::new(
            "Delete the pod and its volume claim, as the documentation of its operator or chart describes.",
            [],
        )
    }

    fn remove_member(&self, _: &Repair<'_>) -> Remedy {
        Remedy::new(
            "Change the number of replicas as its documentation describes.",
            [],
        )
    }
}
