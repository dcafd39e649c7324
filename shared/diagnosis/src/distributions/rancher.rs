// SPDX-License-Identifier: Apache-2.0

//! RKE2 and k3s, which share the code that runs etcd.

pub mod reset;

use base::shell::quote;

use super::{Procedures, Vacancy};
use crate::model::Remedy;
use crate::procedures::{Due, NEW_KUBECONFIG, has_ca};
use crate::view::ClusterView;

pub(super) struct Rancher {
    name: &'static str,
    program: &'static str,
    unit: &'static str,
    join_port: u16,
    token: &'static str,
}

pub(super) const RKE2: Rancher = Rancher {
    name: "RKE2",
    program: "rke2",
    unit: "rke2-server",
    join_port: 9345,
    token: "/var/lib/rancher/rke2/server/token, without which the snapshot's bootstrap data cannot be decrypted",
};
pub(super) const K3S: Rancher = Rancher {
    name: "k3s",
    program: "k3s",
    unit: "k3s",
    join_port: 6443,
    token: "/var/lib/rancher/k3s/server/token, without which the snapshot's bootstrap data cannot be decrypted",
};

impl Procedures for Rancher {
    fn node_of<'n>(&self, member: &'n str) -> Option<&'n str> {
        member.rsplit_once('-').map(|(node, _)| node)
    }

    fn add_machine(&self, vacancy: &Vacancy<'_>) -> Vec<String> {
        vacancy.after_deleting_node([format!(
            "Install {} on the new machine with the same settings and token as the others and with \
                 `server: https://{}:{}`, and start it.",
            self.name,
            vacancy.peer_address(),
            self.join_port
        )])
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "add `quota-backend-bytes={bytes}` to `etcd-arg` in the server's config.yaml and restart the service"
        )
    }

    fn backup_also_needs(&self) -> &'static str {
        self.token
    }

    fn recovery(&self) -> Option<Remedy> {
        Some(Remedy::new("follow these steps", []))
    }

    fn renew_certificates<'a>(&self, view: &ClusterView<'a>, due: &[Due<'_, 'a>]) -> Remedy {
        let Self { program, unit, .. } = *self;
        // Without a quorum, the first server would wait for the others forever.
        let (flag, order) = match view.quorum_holds() {
            true => ("", "one at a time"),
            false => ("--no-block ", "all together"),
        };
        let restart = |(member, _): &Due<'_, '_>| {
            let unit = member
                .host()
                .and_then(|host| host.unit.as_deref())
                .unwrap_or(unit);
            let restart = format!("systemctl restart {flag}{}", quote(unit));
            view.commands().on_member(member.seen, &restart)
        };
        let mut commands: Vec<_> = due.iter().map(restart).collect();
        let first = due.first().map(|(member, _)| *member);
        let address = first.and_then(|first| crate::view::host(first.endpoint()));
        let copy = format!(
            "sed {} /etc/rancher/{program}/{program}.yaml",
            quote(&format!("s/127.0.0.1/{}/", address.unwrap_or("127.0.0.1")))
        );
        commands.extend(view.save_kubeconfig(due, &copy));
        let mut text = format!(
            "A server renews its certificates when it starts, so restart the servers {order}. \
                 Copy the kubeconfig once they are ready. {NEW_KUBECONFIG}"
        );
        if has_ca(due) {
            text += " A restart does not renew the CA. Run `certificate rotate-ca` first.";
        }
        Remedy::new(text, commands)
    }
}
