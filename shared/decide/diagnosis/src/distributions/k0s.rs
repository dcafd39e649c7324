// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for k0s, whose controller runs etcd and manages the member list.

use base::shell::quote;
use planner::Remedy;
use planner::script::{bash, chain};

use super::{MemberProcedures, Procedures, RepairContext};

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

    fn extra_backup_items(&self) -> &'static str {
        "the certificates and manifests, which `k0s backup` saves. We have not run that command"
    }

    fn recovery(&self) -> Option<(&'static str, Option<&'static str>)> {
        Some((
            "restore a backup on a new controller and join the others to it",
            Some("sudo k0s restore FILE"),
        ))
    }
}

impl MemberProcedures for K0s {
    fn replace_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let (broken, peer, suffix) = (&repair.broken, &repair.peer, &repair.suffix);
        let text = format!(
            "k0s manages this member, so take a backup and run these commands. They stop before any \
             change unless k0scontroller.service on {} has `--token-file`, because k0s creates a new, \
             empty cluster without a valid token.",
            broken.node
        );
        // This script writes its input to the file that the unit's `--token-file` names.
        let save_token = [
            r#"f=$(systemctl show -p ExecStart k0scontroller | grep -oP "token-file[= ]\K/\S+")"#,
            r#"umask 077; cat > "$f.new"; test -s "$f.new"; mv "$f.new" "$f""#,
        ];
        let commands = [
            format!(
                "{} | {}",
                peer.ssh("k0s token create --role=controller --expiry=1h"),
                broken.ssh(&bash(&save_token.map(str::to_owned)))
            ),
            // `k0s stop` fails if the service has already stopped.
            broken.ssh("systemctl stop k0scontroller"),
            leave_command(repair),
            broken.ssh(&format!(
                "mv -T /var/lib/k0s/etcd /var/lib/k0s/etcd.{suffix}"
            )),
            broken.ssh("k0s start"),
        ];
        repair.replacement(text, [chain(commands)])
    }

    fn remove_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let text = "Stop k0s on that node if it is running, and remove the member through a healthy controller.";
        repair.removal(text, [leave_command(repair)])
    }
}

fn leave_command(repair: &RepairContext<'_>) -> String {
    let address = quote(repair.broken.address);
    let leave = format!("k0s etcd leave --peer-address {address}");
    repair.peer.ssh(&leave)
}
