// SPDX-License-Identifier: Apache-2.0

//! After the restore of a backup of Kubernetes, works out what is left for the operator.

use base::error::ShownError;
use base::shell::{join, quote};
use cluster::control_plane::ApiServers;
use diagnosis::rules::Commands;
use etcd_api::Endpoint;
use kube_objects::{Node, ObjectKey, Profile};
use model::{Distribution, Version};
use recovery::fit::{Aspect, Outcome, outside_pod_range};
use recovery::nodes::BackupOrigin;
use serde_json::json;

use super::own_nodes::Change;
use crate::recover::Recovery;

const SETTINGS_FILE: &str = "cluster-settings.json";
const ROLE: &str = "node-role.kubernetes.io/control-plane";

/// A sentence, and its commands.
type Step = (String, Vec<String>);

/// A step that has no command is not needed.
fn step(text: &str, commands: impl IntoIterator<Item = String>) -> Option<Step> {
    let commands = Vec::from_iter(commands);
    (!commands.is_empty()).then(|| (text.to_owned(), commands))
}

/// From these releases on, kubeadm gives the API server's certificate for the kubelets no group.
fn needs_kubelet_binding(server_version: &str) -> bool {
    let Ok(version) = server_version.trim_prefix('v').parse::<Version>() else {
        return false;
    };
    match version.minor {
        ..33 => false,
        33 => version.patch >= 12,
        34 => version.patch >= 8,
        35 => version.patch >= 5,
        36 => version.patch >= 1,
        _ => true,
    }
}

fn find<'a>(nodes: &'a [Node], name: &str) -> Option<&'a Node> {
    nodes.iter().find(|it| it.name == name)
}

impl Recovery {
    pub(super) async fn remaining_steps(
        &self,
        servers: &ApiServers,
    ) -> Result<Vec<Step>, ShownError> {
        let change = self.kubernetes_change(servers).await?;
        let Some(change) = change.filter(|_| !servers.found.is_empty()) else {
            return Ok(Vec::new());
        };
        let (commands, mut steps) = (Commands(&self.context.observation), Vec::new());
        if self.context.observation.distribution() == Some(Distribution::Kubeadm) {
            let members = self
                .members
                .iter()
                .filter(|it| it.node.is_some())
                .filter_map(|it| it.find_in(&self.context.observation));
            steps.extend(step(
                "Restart the kubelets, also on the workers, so that they register and stop the pods that the backup lacks",
                members.map(|it| commands.on_member(it, "systemctl restart kubelet")),
            ));
            let mut versions = servers.found.iter().filter_map(|it| it.version.as_deref());
            let lacks_binding = !change.backup.has_kubelet_binding
                && (change.before.has_kubelet_binding || versions.any(needs_kubelet_binding));
            steps.extend(step(
                "Let the API server call the kubelets, which `kubectl logs` and `kubectl exec` need",
                lacks_binding.then(|| {
                    self.kubectl(&format!(
                        "create clusterrolebinding {} --clusterrole=system:kubelet-api-admin --user=kube-apiserver-kubelet-client",
                        Profile::KUBELET_BINDING
                    ))
                }),
            ));
        }
        if change.origin == BackupOrigin::ThisCluster {
            return Ok(steps);
        }
        steps.extend(self.old_node_steps(servers, &change));
        if let Some(server) = &self.first_member().server {
            let program = server.program();
            let text = format!(
                "The cluster now has the backup's CAs. Copy /etc/rancher/{program}/{program}.yaml from a server again, and restart the agents with the backup's token"
            );
            steps.push((text, Vec::new()));
            return Ok(steps);
        }
        steps.extend(self.own_node_steps(&change));
        let settings = self.save_settings(&change.backup, &change.before)?;
        steps.extend(step(
            "Give kubeadm and kube-proxy this cluster's address and CA again",
            settings.map(|path| {
                self.kubectl(&format!(
                    "apply --server-side --force-conflicts -f {}",
                    quote(&path)
                ))
            }),
        ));
        steps.extend(step(
            "Give this cluster's address to the workloads that have the old one. Also change it where they are installed from, such as Cilium's `k8sServiceHost`",
            address_changes(&change).iter().map(|it| self.kubectl(it)),
        ));
        let has_daemons = change
            .backup
            .values
            .iter()
            .any(|it| it.resource.as_str() == "daemonsets.apps");
        steps.extend(step(
            "Restart the system pods, so that they use these settings",
            has_daemons.then(|| {
                self.kubectl("rollout restart daemonset,deployment --namespace kube-system")
            }),
        ));
        let checks = servers.compare(&change.backup);
        if checks
            .iter()
            .any(|it| (it.aspect, it.outcome) == (Aspect::ServiceAccountKey, Outcome::Differs))
        {
            let text = "The service-account tokens in the backup's Secrets are rejected, because this cluster has another key. Create those Secrets again";
            steps.push((text.to_owned(), Vec::new()));
        }
        Ok(steps)
    }

    /// After a restore, the operator's kubeconfig for RKE2 or k3s may have the wrong CA.
    fn kubectl(&self, words: &str) -> String {
        let (commands, first) = (Commands(&self.context.observation), self.first_member());
        let Some((server, observed)) = first
            .server
            .as_ref()
            .zip(first.find_in(&self.context.observation))
        else {
            let settings = self.context.cluster.settings();
            return match settings.has_nodes_of_context.get() {
                Some(true) => model::kubectl_with(&settings.flags_with_context, words),
                _ => commands.kubectl_change(words),
            };
        };
        let program = match server.distribution {
            Distribution::Rke2 => join([
                &server.data_path("bin/kubectl"),
                "--kubeconfig=/etc/rancher/rke2/rke2.yaml",
            ]),
            _ => join([&server.binary, "kubectl"]),
        };
        commands.on_member(observed, &format!("{program} {words}"))
    }

    fn on_nodes<'a>(
        &self,
        verb: &str,
        nodes: impl Iterator<Item = &'a Node>,
        rest: &str,
    ) -> Option<String> {
        let names = join(nodes.map(|it| it.name.as_str()));
        (!names.is_empty()).then(|| self.kubectl(&format!("{verb} {names}{rest}")))
    }

    fn old_node_steps(&self, servers: &ApiServers, change: &Change) -> impl Iterator<Item = Step> {
        let is_present = |name: &str| {
            servers.found.iter().any(|it| it.node == name)
                || find(&change.before.nodes, name).is_some()
                || self.members.iter().any(|it| it.matches_name(name))
        };
        let outside = outside_pod_range(&change.backup, &servers.found);
        let (mut control_plane, mut rejected, mut others) = (Vec::new(), Vec::new(), Vec::new());
        for node in change
            .backup
            .nodes
            .iter()
            .filter(|it| find(&change.kept_nodes, &it.name).is_none())
        {
            match (
                is_present(&node.name),
                outside.contains(&node.name.as_str()),
            ) {
                (false, _) if node.is_control_plane => control_plane.push(node),
                (_, true) => rejected.push(node),
                (false, false) => others.push(node),
                (true, false) => {}
            }
        }
        let steps = [
            (
                "Delete the old control plane's Nodes, which are not part of this cluster",
                control_plane,
            ),
            (
                "Delete these Nodes, because the controller manager exits while their pod ranges are outside its own. Their machines can register again",
                rejected,
            ),
            (
                "Delete the other old Nodes, except those whose machines will join this cluster",
                others,
            ),
        ];
        steps
            .map(|(text, nodes)| step(text, self.on_nodes("delete node", nodes.into_iter(), "")))
            .into_iter()
            .flatten()
    }

    fn own_node_steps(
        &self,
        Change {
            backup,
            before,
            kept_nodes,
            ..
        }: &Change,
    ) -> impl Iterator<Item = Step> {
        let is_new = |node: &&Node| find(&backup.nodes, &node.name).is_none();
        // An encrypted Node could not be kept if its pod range was taken.
        let bare = before
            .nodes
            .iter()
            .filter(is_new)
            .filter(|it| it.is_control_plane && find(kept_nodes, &it.name).is_none());
        let marks = [
            self.on_nodes("label node", bare.clone(), &format!(" {ROLE}= --overwrite")),
            self.on_nodes(
                "taint node",
                bare.filter(|it| it.has_role_taint),
                &format!(" {ROLE}:NoSchedule --overwrite"),
            ),
        ];
        let had_workloads = kept_nodes.iter().filter(|node| {
            node.has_role_taint
                && find(&backup.nodes, &node.name).is_some_and(|it| !it.has_role_taint)
        });
        let moves = [
            self.on_nodes(
                "drain",
                had_workloads.clone(),
                " --ignore-daemonsets --delete-emptydir-data",
            ),
            self.on_nodes("uncordon", had_workloads, ""),
        ];
        let renumbered = kept_nodes.iter().filter(|node| {
            find(&before.nodes, &node.name).is_some_and(|it| it.pod_ranges != node.pod_ranges)
        });
        let renumbered = Vec::from_iter(renumbered.map(|it| it.name.as_str())).join(", ");
        let steps = [
            step("Mark the new control-plane Nodes as they were before", marks.into_iter().flatten()),
            step("Move the pods that the backup has bound to a Node with the name of a control-plane node", moves.into_iter().flatten()),
            (!renumbered.is_empty()).then(|| (format!("These nodes get new pod ranges, because Nodes in the backup had theirs. Reboot them one at a time, so that their network plugin uses the new range: {renumbered}"), Vec::new())),
        ];
        steps.into_iter().flatten()
    }

    /// Saves the ConfigMaps that the installer wrote and the restore has replaced. Returns the file, if there are any.
    fn save_settings(
        &self,
        backup: &Profile,
        before: &Profile,
    ) -> Result<Option<String>, ShownError> {
        let mut items = Vec::new();
        for (key, data) in &before.settings {
            let mut data = data.clone();
            // These are signatures by bootstrap tokens that no longer exist.
            data.retain(|name, _| !name.starts_with("jws-"));
            if data.iter().any(|(name, text)| {
                backup.settings.get(key).and_then(|it| it.get(name)) != Some(text)
            }) {
                items.push(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": key.namespace, "name": key.name}, "data": data}));
            }
        }
        if items.is_empty() {
            return Ok(None);
        }
        self.context.journal()?.save_json(
            SETTINGS_FILE,
            &json!({"apiVersion": "v1", "kind": "List", "items": items}),
        )?;
        Ok(Some(
            self.context
                .run()
                .folder
                .join(SETTINGS_FILE)
                .display()
                .to_string(),
        ))
    }
}

/// The arguments of kubectl for each workload that names the old API server.
fn address_changes(Change { backup, before, .. }: &Change) -> Vec<String> {
    let (Some(new), old) = (public_address(before), public_address(backup)) else {
        return Vec::new();
    };
    let is_outdated = |host: &str| {
        host != new.host
            && !model::url::is_loopback(host)
            // Without a load balancer, it is the address of any old node. That of the Service stays valid.
            && old.as_ref().is_none_or(|it| it.host == host || it.host != new.host)
            && backup.service_address.as_deref() != Some(host)
            && !host.starts_with("kubernetes.default")
    };
    let outdated = backup.fixed_api_hosts.iter().filter(|it| is_outdated(it.1));
    Vec::from_iter(outdated.map(|(key, _)| {
        join([
            "set",
            "env",
            &format!("{}/{}", key.resource.plural(), key.name),
            "--namespace",
            key.namespace.as_deref().unwrap_or_default(),
            &format!("KUBERNETES_SERVICE_HOST={}", new.host),
            &format!("KUBERNETES_SERVICE_PORT={}", new.port),
        ])
    }))
}

/// The address that kubeadm publishes for joining nodes.
fn public_address(profile: &Profile) -> Option<Endpoint> {
    let is_info = |key: &ObjectKey| key.name == "cluster-info";
    let (_, data) = profile.settings.iter().find(|it| is_info(it.0))?;
    let config: serde_json::Value = base::yaml::parse(data.get("kubeconfig")?).ok()?;
    Endpoint::parse(
        config["clusters"][0]["cluster"]["server"].as_str()?,
        /* default_tls */ true,
    )
    .ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_recent_kubeadm_needs_the_binding() {
        let all = ["v1.32.20", "v1.34.7", "v1.34.8", "v1.37.0", "latest"];
        assert_eq!(
            all.map(super::needs_kubelet_binding),
            [false, false, true, true, false]
        );
    }
}
