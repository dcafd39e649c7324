// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for Talos, whose nodes are reached only through its API.

use base::shell::quote;
use planner::Remedy;
use planner::script::chain;

use super::{MemberLocation, MemberProcedures, Procedures, RepairContext};

pub(super) struct Talos;

impl Procedures for Talos {
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        Some(self)
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "set `cluster.etcd.extraArgs.quota-backend-bytes: \"{bytes}\"` in the machine configuration and reboot"
        )
    }

    fn extra_backup_items(&self) -> &'static str {
        "the machine configuration, which has the CA keys and the encryption secret"
    }

    fn recovery(&self) -> Option<(&'static str, Option<&'static str>)> {
        Some((
            "save that member's database, reset the control-plane nodes and bootstrap one of them from it. Add `--recover-skip-hash-check` if the file is a copy of the database and not a snapshot",
            Some("talosctl --nodes NODE bootstrap --recover-from FILE"),
        ))
    }
}

impl MemberProcedures for Talos {
    fn replace_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let RepairContext { broken, peer, .. } = repair;
        let text = format!(
            "Talos manages this member, and rejoins it after a reset. The reset erases all of /var on {}, \
         including any local volumes, so drain the node and copy what you need first.",
            broken.node
        );
        let reset = "reset --graceful=false --reboot --system-labels-to-wipe=EPHEMERAL";
        let commands = [
            talosctl(peer, &format!("etcd snapshot etcd-{}.db", repair.suffix)),
            talosctl(peer, &format!("etcd remove-member {}", broken.entry.id)),
            talosctl(broken, reset),
        ];
        repair.replacement(text, [chain(commands)])
    }

    fn remove_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let text = "If the node works, run `talosctl etcd leave` on it, and if it is gone, run this \
                    command.";
        let remove = format!("etcd remove-member {}", repair.broken.entry.id);
        repair.removal(text, [talosctl(&repair.peer, &remove)])
    }
}

fn talosctl(member: &MemberLocation<'_>, command: &str) -> String {
    format!("talosctl --nodes {} {command}", quote(member.address))
}
