// SPDX-License-Identifier: Apache-2.0

//! The manual steps that are printed for kubeadm, which runs etcd and the control plane as static pods.

use base::shell::{join, quote};
use model::url::{bracket_ipv6, host};
use model::{ACTIVE_MANIFEST, CertificateRole, STOPPED_MANIFEST};
use planner::script::step;
use planner::{Need, Remedy};

use super::{Procedures, RemovalContext};
use crate::procedures::static_pod::{KILL_ETCD, move_manifest_away};
use crate::procedures::{DueCertificates, NEW_KUBECONFIG_NOTE, includes_ca};
use crate::view::{ClusterView, MemberView};

const DIRECTORY: &str = "/etc/kubernetes";
const CONTROLLERS: &str = "kube-controller-manager|kube-scheduler";

pub(super) struct Kubeadm;

impl Procedures for Kubeadm {
    fn add_machine(&self, removal: &RemovalContext<'_>) -> Vec<String> {
        let commands = [
            "kubeadm init phase upload-certs --upload-certs",
            "kubeadm token create --print-join-command",
        ];
        let on_new_machine = "On the new machine, run that join command with `--control-plane --certificate-key KEY \
                 --apiserver-advertise-address ADDRESS`. We have not run that command, apart from its etcd phase.";
        removal.after_deleting_node([
            step(
                "Print a certificate key and a join command:",
                commands.map(|it| removal.on_peer(it)),
            ),
            on_new_machine.to_owned(),
        ])
    }

    fn raise_quota(&self, bytes: u64) -> String {
        format!(
            "add `--quota-backend-bytes={bytes}` to /etc/kubernetes/manifests/etcd.yaml, and to `etcd.local.extraArgs` in the kubeadm-config ConfigMap"
        )
    }

    fn extra_backup_items(&self) -> &'static str {
        "/etc/kubernetes/pki, which has the CA keys, and any encryption configuration of the API server"
    }

    /// Returns commands that renew each member's `due` certificates with kubeadm, and restart the control
    /// plane. kubeadm needs the CA's key on each node. If a node lacks it (`file.signing` is `None`), the
    /// commands use openssl instead, which can sign on another node.
    fn renew_certificates<'a>(
        &self,
        view: &ClusterView<'a>,
        due: &[DueCertificates<'_, 'a>],
    ) -> Remedy {
        let mut files = due.iter().flat_map(|(_, files)| files);
        if files.any(|file| file.signing.is_none()) {
            let can_sign = |(member, files): &DueCertificates<'_, '_>| {
                files.iter().all(|file| view.can_reissue(member, file))
            };
            if due.iter().all(can_sign) {
                return view.renew_with_openssl(due).then(
                    "Check the other certificates of the control plane, which are not renewed.",
                );
            }
            let text = "No node has a usable copy of the CA's key. Have your CA issue the certificates \
                        again with the same names, and restart the control plane.";
            return Remedy::new(Need::Procedure, [], text, []);
        }
        // kubeadm does not renew a CA, so openssl does that first.
        let mut commands = view.reissue_all(due, |file| file.role == CertificateRole::Ca);
        let renew = [
            view.backup_directory_command(DIRECTORY),
            "kubeadm certs renew all".to_owned(),
        ];
        for (member, _) in due {
            commands.push(view.script_on_member(member, &renew));
        }
        // etcd reads its certificate at every handshake, but its CA only at startup.
        let etcd = if includes_ca(due) { "etcd|" } else { "" };
        let mut members = Vec::from_iter(due.iter().map(|(member, _)| *member));
        // Unhealthy members go first, without a wait: restarting them takes no working member away.
        members.sort_by_key(|member| member.health.is_healthy());
        // Ending a process starts no member whose manifest is out of the kubelet's directory.
        let restarted = members
            .iter()
            .copied()
            .filter(|it| includes_ca(due) && !it.is_down());
        let effects = view.restart_effects(&Vec::from_iter(restarted));
        for member in members {
            let mut script = vec![restart_static_pods(&format!(
                "{etcd}kube-apiserver|{CONTROLLERS}"
            ))];
            if member.health.is_healthy() {
                script.extend(wait_for_api_server(member));
            }
            commands.push(view.script_on_member(member, &script));
        }
        commands.extend(view.save_kubeconfig(due, "cat /etc/kubernetes/admin.conf"));
        let order = if view.quorum_holds() {
            " one node at a time"
        } else {
            ""
        };
        let text = format!(
            "Restart nothing before you run these commands, which renew the certificates \
                            and restart the control plane pods{order}. {NEW_KUBECONFIG_NOTE}"
        );
        let remedy = Remedy::with_lines(Need::Procedure, effects, text, commands);
        match includes_ca(due) {
            true => remedy.then(
                "Check the Kubernetes CA, which is usually as old as etcd's and is not \
                                 renewed here.",
            ),
            false => remedy,
        }
    }

    /// Returns commands that back up `files`, run `edit` on them, and restart the kubelet and controllers.
    fn edit_settings(
        &self,
        view: &ClusterView<'_>,
        member: &MemberView<'_>,
        files: &[String],
        edit: &str,
    ) -> Vec<String> {
        // Back up `DIRECTORY` as a whole. The kubelet would run a backup that was left beside a manifest.
        let paths = files.iter().map(String::as_str);
        let outside = paths.filter(|it| !it.starts_with(DIRECTORY));
        let mut script = Vec::from_iter(outside.map(|it| view.backup_file_command(it)));
        script.push(view.backup_directory_command(DIRECTORY));
        let mut files = Vec::from_iter(files.iter().map(String::as_str));
        let stays_stopped = view.stays_stopped_after_move(member);
        if stays_stopped && files.contains(&ACTIVE_MANIFEST) {
            files.retain(|it| ![ACTIVE_MANIFEST, STOPPED_MANIFEST].contains(it));
            files.push(STOPPED_MANIFEST);
            script.extend(move_manifest_away());
        }
        script.extend([
            format!("{edit} {}", join(files)),
            "systemctl try-restart kubelet".to_owned(),
            restart_static_pods(CONTROLLERS),
        ]);
        if stays_stopped {
            script.push(KILL_ETCD.to_owned());
        }
        script
    }

    fn other_users_of_address(&self) -> &'static str {
        "the API server's load balancer, DNS and your kubeconfigs"
    }
}

/// Ends the processes of static pods, so that the kubelet starts them again. Deleting a mirror pod
/// restarts nothing, and not every node has crictl. pkill exits with 1 if none is running.
fn restart_static_pods(programs: &str) -> String {
    format!(r#"pkill -f "^({programs}) " || test $? = 1"#)
}

/// Returns a script line that waits for the node's API server. An API server is ready only if the etcd member
/// on its node is. A node of an external etcd has no API server, so it gets a fixed pause instead.
/// The script runs under `bash -e`, so the failing `test` aborts it after 300 seconds.
fn wait_for_api_server(member: &MemberView<'_>) -> Option<String> {
    let address = quote(&bracket_ipv6(host(member.listed()?.peer_urls.first()?)?));
    let lines = [
        format!(
            r#"port=$(grep -soP "secure-port=\K\d+" {DIRECTORY}/manifests/kube-apiserver.yaml) || exec sleep 60"#
        ),
        format!(r#"until sleep 5; curl -fgksS -m 5 --noproxy "*" https://{address}:$port/readyz"#),
        "do test $SECONDS -lt 300; done".to_owned(),
    ];
    Some(lines.join("; "))
}
