// SPDX-License-Identifier: Apache-2.0

//! How each distribution renews its certificates.

use base::shell::quote;

use crate::model::{CertificateFile, CertificateRole, Distribution, Remedy, Via};
use crate::view::{ClusterView, MemberView, labels};

/// The file in the working directory that receives the new kubeconfig.
const KUBECONFIG: &str = "admin-renewed.conf";
const NEW_KUBECONFIG: &str = "The new kubeconfig is saved as admin-renewed.conf.";

/// A member, and those of its certificate files that have to be renewed.
pub(crate) type Due<'v, 'a> = (&'v MemberView<'a>, Vec<&'a CertificateFile>);

impl<'a> ClusterView<'a> {
    pub(crate) fn renewal(&self, due: &[Due<'_, 'a>]) -> Remedy {
        let mut remedy = match self.observation.distribution() {
            Some(Distribution::Kubeadm) => self.renew_kubeadm(due),
            Some(Distribution::Rke2) => self.renew_by_restart(due, "rke2", "rke2-server"),
            Some(Distribution::K3s) => self.renew_by_restart(due, "k3s", "k3s"),
            Some(Distribution::Rke1) => with_tool(
                "Run the first command in the directory that has cluster.yml and cluster.rkestate. \
                 It restarts the components and writes a new kube_config_cluster.yml.",
                match has_ca(due) {
                    true => "rke cert rotate --rotate-ca",
                    false => "rke cert rotate",
                },
            ),
            Some(Distribution::Kubespray) if !has_ca(due) => with_tool(
                "Run the first command in your kubespray directory, with INVENTORY set to that of this \
                 cluster. It issues the certificates of all nodes and restarts etcd.",
                "ansible-playbook --inventory \"$INVENTORY\" --become --tags etcd cluster.yml",
            ),
            None | Some(Distribution::Kubespray | Distribution::Etcdadm) => {
                self.renew_with_openssl(due)
            }
            Some(other) => Remedy {
                text: format!(
                    "They are managed by {}, so follow its procedure for rotating certificates.",
                    other.name()
                ),
                commands: Vec::new(),
                ..Remedy::default()
            },
        };
        if has_ca(due)
            && self
                .observation
                .distribution()
                .is_some_and(Distribution::joins_itself)
        {
            remedy.text += " A restart does not renew the CA. Run `certificate rotate-ca` first.";
        }
        if !remedy.commands.is_empty() {
            remedy.commands.push(self.commands().health_command());
        } else if !matches!(self.observation.access.via, Via::Ssh | Via::Local) {
            remedy.text += " With `--ssh USER@HOST`, this check also reads the certificate files \
                            and detects the distribution.";
        }
        remedy
    }

    fn renew_kubeadm(&self, due: &[Due<'_, 'a>]) -> Remedy {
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
        let mut commands = self.reissue_all(due, |file| file.role == CertificateRole::Ca);
        let renew = [self.kubeadm_backup(), "kubeadm certs renew all".to_owned()];
        commands.extend(due.iter().map(|(member, _)| self.script(member, &renew)));
        // etcd reads its certificate at every handshake, but its CA only at startup.
        let etcd = if has_ca(due) { "etcd|" } else { "" };
        let restart =
            format!("pkill -f '^({etcd}kube-apiserver|kube-controller-manager|kube-scheduler) '");
        let restart = |(member, _): &Due<'_, '_>| self.commands().on_member(member.seen, &restart);
        commands.extend(due.iter().map(restart));
        commands.extend(self.save_kubeconfig(due, "cat /etc/kubernetes/admin.conf"));
        let mut text = "Renew on every node, then restart the control plane pods".to_owned();
        text += match self.quorum_holds() {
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

    fn renew_by_restart(&self, due: &[Due<'_, 'a>], program: &str, unit: &str) -> Remedy {
        // Without a quorum, the first server would wait for the others forever.
        let (flag, order) = match self.quorum_holds() {
            true => ("", "one at a time"),
            false => ("--no-block ", "all together"),
        };
        let restart = |(member, _): &Due<'_, '_>| {
            let unit = member
                .host()
                .and_then(|host| host.unit.as_deref())
                .unwrap_or(unit);
            let restart = format!("systemctl restart {flag}{}", quote(unit));
            self.commands().on_member(member.seen, &restart)
        };
        let mut commands: Vec<_> = due.iter().map(restart).collect();
        let first = due.first().map(|(member, _)| *member);
        let address = first.and_then(|first| crate::view::host(first.endpoint()));
        let copy = format!(
            "sed {} /etc/rancher/{program}/{program}.yaml",
            quote(&format!("s/127.0.0.1/{}/", address.unwrap_or("127.0.0.1")))
        );
        commands.extend(self.save_kubeconfig(due, &copy));
        Remedy {
            text: format!(
                "A server renews its certificates when it starts, so restart the servers {order}. \
                 Copy the kubeconfig once they are ready. {NEW_KUBECONFIG}"
            ),
            commands,
            ..Remedy::default()
        }
    }

    fn renew_with_openssl(&self, due: &[Due<'_, 'a>]) -> Remedy {
        let lacks_key = |(_, files): &&Due<'_, '_>| {
            files.is_empty() || files.iter().any(|file| file.signing.is_none())
        };
        let manual = labels(due.iter().filter(lacks_key).map(|(member, _)| *member));
        let mut commands = self.reissue_all(due, |file| file.role == CertificateRole::Ca);
        commands.extend(self.reissue_all(due, |file| file.role != CertificateRole::Ca));
        let mut text = match manual.as_str() {
            "" => "These commands sign them again with the CA on each node.".to_owned(),
            names => format!("Issue new certificates for {names} from the same CA."),
        };
        if !has_ca(due) {
            text += " etcd uses the new files without a restart. Renew the client certificates of \
                     the API servers too.";
        } else {
            text += " etcd reads its CA only at startup, so restart the members afterwards, and \
                     give the new CA file to every client.";
            let restarts = due.iter().filter(|_| manual.is_empty());
            commands.extend(restarts.filter_map(|(member, _)| self.restart_service(member)));
        }
        Remedy::new(text, commands)
    }

    fn reissue_all(
        &self,
        due: &[Due<'_, 'a>],
        is_wanted: impl Fn(&CertificateFile) -> bool,
    ) -> Vec<String> {
        let files = due
            .iter()
            .flat_map(|(member, files)| files.iter().map(move |file| (member, file)));
        files
            .filter(|(_, file)| is_wanted(file))
            .filter_map(|(member, file)| self.reissue(member, file, &[]))
            .collect()
    }

    /// The user's own kubeconfig is not overwritten, because it can have other clusters.
    fn save_kubeconfig(&self, due: &[Due<'_, 'a>], print: &str) -> Option<String> {
        let print = self.commands().on_member(due.first()?.0.seen, print);
        Some(format!("(umask 077; {print} > {KUBECONFIG})"))
    }
}

fn has_ca(due: &[Due<'_, '_>]) -> bool {
    let mut files = due.iter().flat_map(|(_, files)| files);
    files.any(|file| file.role == CertificateRole::Ca)
}

fn with_tool(text: &str, command: &str) -> Remedy {
    Remedy {
        text: text.to_owned(),
        commands: vec![command.to_owned()],
        ..Remedy::default()
    }
}
