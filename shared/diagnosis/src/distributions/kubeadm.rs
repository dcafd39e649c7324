// SPDX-License-Identifier: Apache-2.0

//! kubeadm, which runs etcd and the control plane as static pods.

use super::{Procedures, Vacancy};
use crate::model::{CertificateRole, Remedy};
use crate::procedures::{Due, NEW_KUBECONFIG, has_ca};
use crate::script::step;
use crate::view::{ClusterView, MemberView};

/// The restart of the static pods that embed their credentials. Deleting a mirror pod restarts nothing,
/// and not every node has crictl.
const RESTART_CONTROLLERS: &str = "pkill -f '^kube-(controller-manager|scheduler) '";

pub(super) struct Kubeadm;

impl Procedures for Kubeadm {
    fn add_machine(&self, vacancy: &Vacancy<'_>) -> Vec<String> {
        let commands = [
            "kubeadm init phase upload-certs --upload-certs",
            "kubeadm token create --print-join-command",
        ];
        let on_new_machine = "On the new machine, run that join command with `--control-plane --certificate-key KEY \
                 --apiserver-advertise-address ADDRESS`.";
        vacancy.after_deleting_node([
            step(
                "Print a certificate key and a join command:",
                commands.map(|it| vacancy.on_peer(it)),
            ),
            on_new_machine.to_owned(),
        ])
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "add `--quota-backend-bytes={bytes}` to /etc/kubernetes/manifests/etcd.yaml, and to `etcd.local.extraArgs` in the kubeadm-config ConfigMap"
        )
    }

    fn backup_also_needs(&self) -> &'static str {
        "/etc/kubernetes/pki, which has the CA keys, and any encryption configuration of the API server"
    }

    fn renew_certificates<'a>(&self, view: &ClusterView<'a>, due: &[Due<'_, 'a>]) -> Remedy {
        let mut files = due.iter().flat_map(|(_, files)| files);
        if files.any(|file| file.signing.is_none()) {
            return Remedy {
                text:
                    "The CA's key is not on every node. Run `kubeadm certs generate-csr` on each \
                       one, have the requests signed by your CA, and restart the control plane."
                        .to_owned(),
                commands: Vec::new(),
                ..Remedy::default()
            };
        }
        let mut commands = view.reissue_all(due, |file| file.role == CertificateRole::Ca);
        let renew = [backup(view), "kubeadm certs renew all".to_owned()];
        commands.extend(due.iter().map(|(member, _)| view.script(member, &renew)));
        // etcd reads its certificate at every handshake, but its CA only at startup.
        let etcd = if has_ca(due) { "etcd|" } else { "" };
        let restart =
            format!("pkill -f '^({etcd}kube-apiserver|kube-controller-manager|kube-scheduler) '");
        let restart = |(member, _): &Due<'_, '_>| view.commands().on_member(member.seen, &restart);
        commands.extend(due.iter().map(restart));
        commands.extend(view.save_kubeconfig(due, "cat /etc/kubernetes/admin.conf"));
        let mut text = "Renew on every node, then restart the control plane pods".to_owned();
        text += match view.quorum_holds() {
            true => " one node at a time, and wait for each API server to return.",
            false => ".",
        };
        text += match has_ca(due) {
            true => " The Kubernetes CA is usually as old as etcd's, and is not renewed here.",
            false => " etcd uses the new files without a restart.",
        };
        Remedy {
            text: format!("{text} {NEW_KUBECONFIG}"),
            commands,
            ..Remedy::default()
        }
    }

    fn edit_settings(
        &self,
        view: &ClusterView<'_>,
        member: &MemberView<'_>,
        script: &str,
        files: &str,
    ) -> Vec<String> {
        let on_node = |command: &str| view.commands().on_member(member.seen, command);
        // The kubelet would start a copy in its manifest directory as a second pod.
        vec![
            on_node(&backup(view)),
            on_node(&format!("sed --follow-symlinks -i {script} {files}")),
            on_node("systemctl try-restart kubelet"),
            // pkill fails if nothing matches.
            format!("{} || true", on_node(RESTART_CONTROLLERS)),
        ]
    }

    fn other_users_of_address(&self) -> &'static str {
        "the API server's load balancer, in DNS and in your kubeconfigs"
    }
}

fn backup(view: &ClusterView<'_>) -> String {
    format!(
        "cp -a /etc/kubernetes /etc/kubernetes{}",
        view.backup_suffix()
    )
}
