// SPDX-License-Identifier: Apache-2.0

//! k0s, whose controller runs etcd and manages the member list.

use base::shell::quote;

use super::{MemberProcedures, Procedures, Repair};
use crate::model::Remedy;

pub(super) struct K0s;

impl Procedures for K0s {
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        Some(self)
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "set `spec.storage.etcd.extraArgs.quota-backend-bytes: \"{bytes}\"` in k0s.yaml and restart k0s"
        )
    }

    fn backup_also_needs(&self) -> &'static str {
        "the certificates and manifests, which `k0s backup` saves"
    }

    fn recovery(&self) -> Option<Remedy> {
        Some(Remedy::new(
            "restore a backup on a new controller and join the others to it",
            ["sudo k0s restore FILE".to_owned()],
        ))
    }
}

impl MemberProcedures for K0s {
    fn replace_member(&self, repair: &Repair<'_>) -> Remedy {
        let Repair {
            broken,
            peer,
            suffix,
            ..
        } = repair;
        let text = format!(
            "k0s manages this member. First make sure that k0scontroller.service on {} has `--token-file`, \
         and use that path for TOKEN_FILE below. Without a valid token, k0s creates a new, empty \
         cluster. Then take a backup and run these commands.",
            broken.node
        );
        let commands = [
            format!(
                "{} | {}",
                peer.ssh("k0s token create --role=controller --expiry=1h"),
                broken.ssh("install -m 600 /dev/stdin TOKEN_FILE")
            ),
            broken.ssh("k0s stop"),
            peer.ssh(&format!(
                "k0s etcd leave --peer-address {}",
                quote(broken.address)
            )),
            broken.ssh(&format!("mv /var/lib/k0s/etcd /var/lib/k0s/etcd.{suffix}")),
            broken.ssh("k0s start"),
        ];
        Remedy::new(text, commands)
    }

    fn remove_member(&self, repair: &Repair<'_>) -> Remedy {
        let text = "Stop k0s on that node if it is running, and remove the member through a healthy controller.";
        Remedy::new(
            text,
            [repair.peer.ssh(&format!(
                "k0s etcd leave --peer-address {}",
                quote(repair.broken.address)
            ))],
        )
    }
}
