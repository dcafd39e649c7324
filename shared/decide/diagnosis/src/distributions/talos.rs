// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for Talos, whose nodes are reached only through its API, and for Omni, which allows no
//! reset. They apply if `repair` cannot lead through the change.

use base::shell::quote;
use model::TALOS_DATA_DIR;
use planner::script::chain;
use planner::{Need, Remedy};

use super::{MemberLocation, MemberProcedures, Procedures, RemovalContext, RepairContext};
use crate::procedures::DueCertificates;
use crate::view::{AddressChange, ClusterView, MemberView};

pub(super) struct Talos {
    is_omni: bool,
}

pub(super) const TALOS: Talos = Talos { is_omni: false };
pub(super) const OMNI: Talos = Talos { is_omni: true };

impl Procedures for Talos {
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        Some(self)
    }

    fn add_machine(&self, _: &RemovalContext<'_>) -> Vec<String> {
        let text = match self.is_omni {
            true => "Add a machine to the cluster's control plane in Omni.",
            false => {
                "Apply the control-plane configuration to a new machine. It joins etcd by itself."
            }
        };
        vec![text.to_owned()]
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "set `quota-backend-bytes: \"{bytes}\"` in etcd's `extraArgs` in the machine configuration. Talos 1.15 \
             then restarts etcd at once, and older releases need a reboot"
        )
    }

    fn extra_backup_items(&self) -> &'static str {
        "the machine configuration, which has the CA keys and the encryption secret"
    }

    fn recovery(&self) -> Option<(&'static str, Option<&'static str>)> {
        Some((
            match self.is_omni {
                true => {
                    "restore one of Omni's etcd backups of this cluster, as its documentation describes"
                }
                false => {
                    "run `repair` with an administrator's talosconfig, from a machine that reaches port 2379. It replays the logs, bumps the revision, and prints the resets and the bootstrap"
                }
            },
            (!self.is_omni).then_some("kubectl etcd-replace repair --talosconfig ADMIN_FILE"),
        ))
    }

    fn renew_certificates<'a>(&self, _: &ClusterView<'a>, _: &[DueCertificates<'_, 'a>]) -> Remedy {
        let text = "Talos issues them when a node starts, so reboot one node at a time, although that renews no CA.";
        Remedy::new(Need::Procedure, [], text, [])
    }

    fn change_address(
        &self,
        _: &ClusterView<'_>,
        _: &[(&MemberView<'_>, AddressChange)],
    ) -> Option<Remedy> {
        let text = "Talos issues the certificates and updates the peer URL itself, while the cluster has a quorum. \
                    Otherwise give the machine its old address back.";
        Some(Remedy::new(Need::Procedure, [], text, []))
    }
}

impl MemberProcedures for Talos {
    fn replace_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let RepairContext { broken, peer, .. } = repair;
        let snapshot = talosctl(peer, &format!("etcd snapshot etcd-{}.db", repair.suffix));
        if self.is_omni {
            let text = format!(
                "Omni manages this member. Save a snapshot, and then remove {} from the cluster in Omni and add it again, which erases its disk.",
                broken.node
            );
            return repair.replacement(text, [snapshot]);
        }
        let reset = broken
            .observed
            .process
            .as_ref()
            .and_then(|it| it.setup.reset);
        let Some(reset) = reset.filter(|it| !it.is_init) else {
            let (text, command) = match reset {
                Some(_) => (
                    "A node of the type init starts a new cluster after a reset. Set `machine.type` to `controlplane` in its machine configuration, and check again.",
                    repair.view.commands().health_command(),
                ),
                // Which volume has the data is not known, and the wrong one would erase /var and keep the member.
                None => (
                    "Talos manages this member. This command finds the volume to reset, and saves the data first.",
                    planner::Command::consent("repair", &repair.view.commands().ssh_flags()),
                ),
            };
            return Remedy::new(Need::Attention, [], text, [command]);
        };
        let text = format!(
            "With the role os:admin, these commands save the data and replace the member. {}",
            reset.warning(broken.node)
        );
        let copy = quote(&format!(
            "{}-{}.tar.gz",
            broken.node.replace('/', "_"),
            repair.suffix
        ));
        let commands = [
            snapshot,
            format!(
                "(umask 077; {} > {copy})",
                talosctl(broken, &format!("copy {TALOS_DATA_DIR} -"))
            ),
            format!("gzip --test {copy}"),
            talosctl(peer, &format!("etcd remove-member {}", broken.entry.id)),
            talosctl(broken, &reset.words()),
        ];
        repair.replacement(text, [chain(commands)])
    }

    fn remove_member(&self, repair: &RepairContext<'_>) -> Remedy {
        if self.is_omni {
            return repair.removal("Remove the machine from the cluster in Omni.", []);
        }
        let text = "Run this command, which removes the member and leaves its data, unlike `talosctl etcd leave`.";
        let remove = format!("etcd remove-member {}", repair.broken.entry.id);
        repair.removal(text, [talosctl(&repair.peer, &remove)])
    }
}

fn talosctl(member: &MemberLocation<'_>, words: &str) -> String {
    let seen_on = member
        .observed
        .process
        .as_ref()
        .map(|it| it.seen_on.as_str());
    let node = seen_on.filter(|it| it.starts_with("talos://"));
    member
        .commands
        .talosctl(node.unwrap_or(member.address), words)
}
