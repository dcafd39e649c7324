// SPDX-License-Identifier: Apache-2.0

//! How each distribution removes a control-plane node, and how it adds a new one.

use base::shell::{join, quote};

use super::Candidate;
use crate::model::{ClusterApiMachine, Distribution, Observation, Refusal, RefusalId};
use crate::view::{MemberView, host};

/// The directory that Cluster API's bootstrap creates on a node.
pub const CLUSTER_API_DIRECTORY: &str = "/run/cluster-api";

/// The warning for a cluster whose machines Cluster API manages. Rancher provisions through it too.
pub const CLUSTER_API_WARNING: &str = "Cluster API manages these machines, and may delete one whose \
    member is down. Set `spec.paused: true` on the Cluster object in the management cluster first, \
    and unset it afterwards.";

impl Observation {
    /// Whether Cluster API manages a member's machine. It does not manage an external etcd.
    pub fn has_cluster_api(&self) -> bool {
        let urls = self.listed().flat_map(|(entry, _)| &entry.peer_urls);
        let hosts: Vec<_> = urls.filter_map(|url| host(url)).collect();
        let nodes = self.kubernetes.iter().flat_map(|it| &it.nodes);
        let managed = nodes.filter(|node| node.machine.is_some());
        managed
            .flat_map(|node| node.addresses.iter().chain([&node.name]))
            .any(|address| hosts.contains(&address.as_str()))
    }
}

/// The refusal to remove a member whose `machine` Cluster API manages.
pub fn cluster_api_refusal(machine: Option<&ClusterApiMachine>) -> Refusal {
    let text = "Delete its Machine in the management cluster, which is Rancher's `local` cluster if \
                Rancher created this one. The controller removes the member and creates another \
                machine.";
    let kind = "machines.cluster.x-k8s.io";
    let command = match machine {
        Some(it) => join([
            "kubectl",
            "delete",
            kind,
            "--namespace",
            &it.namespace,
            &it.name,
        ]),
        None => format!("kubectl get {kind} --all-namespaces"),
    };
    not_ours("Cluster API", text, Some(command))
}

fn not_ours(owner: &str, text: &str, command: Option<String>) -> Refusal {
    let sentence =
        format!("the member list is managed by {owner}, so this tool does not change it");
    Refusal::new(RefusalId::NotOursToChange, sentence, text).with(command)
}

impl Candidate<'_> {
    /// The Kubernetes name of the target's node. Most distributions name a member after its node.
    pub fn node_name(&self) -> String {
        let node = self.member().and_then(|member| member.seen.node.as_ref());
        let name = match self.view.observation.distribution() {
            Some(Distribution::Rke1) => self.target.name.strip_prefix("etcd-"),
            Some(found) if found.joins_itself() => {
                self.target.name.rsplit_once('-').map(|(node, _)| node)
            }
            _ => None,
        };
        node.map_or(name.unwrap_or(&self.target.name), |node| &node.name)
            .to_owned()
    }

    /// The refusal for a member list that a controller would change back, with its own procedure.
    pub(super) fn managed_membership(&self, member: &MemberView<'_>) -> Option<Refusal> {
        let (id, node) = (member.id().to_string(), self.node_name());
        let address =
            |member: &MemberView<'_>| Some(host(member.listed()?.peer_urls.first()?)?.to_owned());
        let (own, peer) = (address(member)?, self.most_advanced().and_then(address)?);
        let on_peer = |command: &str| Some(join(["ssh", &peer, &format!("sudo {command}")]));
        let (owner, text, command) = match self.managed_by() {
            None if self.view.observation.has_cluster_api() => {
                let node = member.seen.node.as_ref();
                return Some(cluster_api_refusal(node.and_then(|it| it.machine.as_ref())));
            }
            None => return None,
            Some(found @ Distribution::OpenShift) => (
                found.name(),
                "Delete its Machine and its Node. The etcd operator then removes the member.",
                Some("oc get machines --namespace openshift-machine-api -o wide".to_owned()),
            ),
            Some(found @ Distribution::Talos) => (
                found.name(),
                "If the node works, run `talosctl etcd leave` on it. If it is gone, run this command.",
                Some(join([
                    "talosctl",
                    "--nodes",
                    &peer,
                    "etcd",
                    "remove-member",
                    &id,
                ])),
            ),
            Some(found @ Distribution::K0s) => (
                found.name(),
                "Stop k0s on that node if it is running, and remove the member through a healthy controller.",
                on_peer(&format!("k0s etcd leave --peer-address {}", quote(&own))),
            ),
            Some(found @ Distribution::Canonical) => (
                found.name(),
                "Remove the node through a healthy one. This also deletes the node's data if it is reachable.",
                on_peer(&format!("k8s remove-node --force {}", quote(&node))),
            ),
            Some(found @ Distribution::Kops) => (
                found.name(),
                "etcd-manager replaces a lost machine by itself. To change the number of members, \
                 edit `etcdClusters` and the instance groups.",
                Some("kops edit cluster".to_owned()),
            ),
            Some(found) => (
                found.name(),
                "Change the number of replicas as its documentation describes.",
                None,
            ),
        };
        Some(not_ours(owner, text, command))
    }

    /// The numbered steps that add a machine in place of the removed target, whose node was `node`.
    pub fn steps_after_removal(&self, node: &str) -> Vec<String> {
        let run = self.view.commands();
        let peer = self.most_advanced().and_then(MemberView::listed);
        let peer = peer.and_then(|entry| host(entry.peer_urls.first()?));
        let on_peer = |command: &str| run.on_node(peer, command);
        let step = |text: &str, commands: &[String]| {
            commands.iter().fold(text.to_owned(), |text, command| {
                format!("{text}\n     {command}")
            })
        };
        let delete = run.kubectl(&format!("delete node --ignore-not-found {}", quote(node)));
        // An entry that never started has no node, and a successor may already use the old name.
        let is_taken = self
            .view
            .listed()
            .any(|(entry, _)| entry.name == self.target.name);
        let has_old_node = !node.is_empty() && !is_taken;
        let delete = has_old_node.then(|| step("Delete the old Node:", &[delete]));
        let steps = match self.view.observation.distribution() {
            Some(Distribution::Kubeadm) => vec![
                step(
                    "Print a certificate key and a join command:",
                    &[on_peer("kubeadm init phase upload-certs --upload-certs"), on_peer("kubeadm token create --print-join-command")],
                ),
                "On the new machine, run that join command with `--control-plane --certificate-key KEY \
                 --apiserver-advertise-address ADDRESS`.".to_owned(),
            ],
            Some(Distribution::Kubespray) => [
                has_old_node.then(|| step(
                    "Remove the old machine from the installation:",
                    &[format!("ansible-playbook -i INVENTORY -b remove-node.yml -e node={} -e reset_nodes=false -e allow_ungraceful_removal=true", quote(node))],
                )),
                Some(step(
                    "Add the new machine at the end of the inventory's groups in place of the old one, and install it:",
                    &["ansible-playbook -i INVENTORY -b cluster.yml --limit=etcd,kube_control_plane -e ignore_assert_errors=yes".to_owned()],
                )),
            ].into_iter().flatten().collect(),
            Some(Distribution::Rke1) => vec![step("Replace the old machine in cluster.yml with the new one, and run:", &["rke up".to_owned()])],
            Some(found @ (Distribution::K3s | Distribution::Rke2)) => vec![format!(
                "Install {} on the new machine with the same settings and token as the others and with \
                 `server: https://{}:{}`, and start it.",
                found.name(),
                peer.unwrap_or("ADDRESS"),
                if found == Distribution::K3s { 6443 } else { 9345 }
            )],
            Some(Distribution::Etcdadm) => vec![format!(
                "Copy the CA files to the new machine, and run `etcdadm join https://{}:2379` there.",
                peer.unwrap_or("ADDRESS")
            )],
            _ => {
                let text = "Install etcd on the new machine with its own name, addresses and certificates, \
                            and with a current member in its `--initial-cluster`. Do not start it.";
                return vec![text.to_owned(), step("Join it:", &[self.join_command()])];
            }
        };
        delete.into_iter().chain(steps).collect()
    }

    /// The command that joins a machine which already has its etcd definition and certificates.
    pub fn join_command(&self) -> String {
        let command = self
            .view
            .commands()
            .ours("kubectl etcd-replace node NEW_NAME");
        match self.view.observation.access.via {
            crate::model::Via::Docker => format!("{command} --docker-host URL"),
            via => format!(
                "{} --ssh NEW_ADDRESS",
                command.replace(&format!(" --via {via}"), "")
            ),
        }
    }
}
