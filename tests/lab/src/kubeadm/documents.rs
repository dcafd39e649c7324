// SPDX-License-Identifier: Apache-2.0

use std::net::Ipv4Addr;
use std::path::Path;

use serde_json::{Value, json};

use super::balancer::PORT;
use super::images::{PAUSE, REPOSITORY};
use super::pod_network;
use super::release::Release;
use super::runtime::Runtime;
use crate::etcd::initial_cluster;
use crate::node::Node;

/// The controllers that the tests need. Every other one only costs CPU time.
const CONTROLLERS: &str = "nodelifecycle,serviceaccount,serviceaccount-token,root-ca-cert-publisher,resourcequota,job,cronjob";
/// The default is under /usr, which is read-only on the nodes.
const VOLUME_PLUGINS: &str = "/var/lib/kubelet/volume-plugins";

/// The configuration of `kubeadm init` for the nodes of a cluster.
pub(super) struct Documents<'a> {
    pub(super) release: &'a Release,
    pub(super) etcd_version: &'a str,
    pub(super) balancer: Ipv4Addr,
    pub(super) nodes: &'a [Node],
    pub(super) has_pod_network: bool,
}

impl Documents<'_> {
    /// The configuration file of a node, as a YAML stream of JSON documents.
    pub(super) fn of(&self, node: &Node) -> String {
        [self.init(node), self.cluster(node), kubelet(node)]
            .map(|document| format!("---\n{document:#}\n"))
            .concat()
    }

    fn api_version(&self) -> &'static str {
        match self.release.minor {
            ..22 => "kubeadm.k8s.io/v1beta2",
            22..31 => "kubeadm.k8s.io/v1beta3",
            _ => "kubeadm.k8s.io/v1beta4",
        }
    }

    /// Extra arguments are a list in v1beta4, and a map in earlier versions.
    fn arguments(&self, pairs: &[(&str, &str)]) -> Value {
        if self.release.minor < 31 {
            return pairs.iter().copied().collect();
        }
        pairs
            .iter()
            .map(|(name, value)| json!({"name": name, "value": value}))
            .collect()
    }

    fn init(&self, node: &Node) -> Value {
        let address = node.address.to_string();
        let mut flags = vec![
            ("node-ip", address.as_str()),
            // kubeadm replaces an empty list in the configuration file with the default.
            ("enforce-node-allocatable", ""),
            ("housekeeping-interval", "1m"),
        ];
        if self.release.runtime() == Runtime::Docker {
            flags.extend([("network-plugin", ""), ("pod-infra-container-image", PAUSE)]);
        }
        json!({
            "apiVersion": self.api_version(),
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": address, "bindPort": PORT},
            "nodeRegistration": {
                "name": node.name,
                "criSocket": self.release.runtime().socket(),
                "kubeletExtraArgs": self.arguments(&flags),
            },
        })
    }

    fn cluster(&self, node: &Node) -> Value {
        let controllers = match self.has_pod_network {
            true => format!("{CONTROLLERS},{}", pod_network::CONTROLLERS),
            false => CONTROLLERS.to_owned(),
        };
        // With the defaults, a busy test machine causes elections.
        let mut etcd = vec![("heartbeat-interval", "250"), ("election-timeout", "2500")];
        // `kubeadm join` lists the members that exist when the node joins.
        let members = initial_cluster(&self.nodes[..=node.index]);
        if node.index > 0 {
            etcd.extend([
                ("initial-cluster", members.as_str()),
                ("initial-cluster-state", "existing"),
            ]);
        }
        json!({
            "apiVersion": self.api_version(),
            "kind": "ClusterConfiguration",
            "kubernetesVersion": self.release.version,
            "imageRepository": REPOSITORY,
            "controlPlaneEndpoint": format!("{}:{PORT}", self.balancer),
            "etcd": {"local": {
                "dataDir": "/var/lib/etcd",
                "imageTag": format!("{}-0", self.etcd_version),
                "extraArgs": self.arguments(&etcd),
            }},
            "apiServer": self.component(&[]),
            "scheduler": self.component(&[("leader-elect", "false")]),
            "controllerManager": self.component(&[
                ("leader-elect", "false"),
                ("controllers", &controllers),
                ("flex-volume-plugin-dir", VOLUME_PLUGINS),
            ]),
        })
    }

    /// A control-plane component whose binary and C library are mounted from the host.
    fn component(&self, flags: &[(&str, &str)]) -> Value {
        let mounts = [
            ("bin", self.release.directory.as_path(), "/usr/local/bin"),
            ("lib", Path::new("/lib"), "/lib"),
        ];
        let volumes = mounts.map(|(name, from, to)| json!({"name": name, "hostPath": from, "mountPath": to, "readOnly": true}));
        json!({"extraArgs": self.arguments(flags), "extraVolumes": volumes})
    }
}

fn kubelet(node: &Node) -> Value {
    json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "cgroupDriver": "cgroupfs",
        // Without pod cgroups, the kubelet never kills the processes of an "orphaned" one.
        "cgroupsPerQOS": false,
        // Fail instead of writing a sysctl.
        "protectKernelDefaults": true,
        "oomScoreAdj": 0,
        "makeIPTablesUtilChains": false,
        "volumePluginDir": VOLUME_PLUGINS,
        "resolvConf": "/etc/resolv.conf",
        "clusterDNS": [pod_network::bridge_address(node)],
        "failSwapOn": false,
        // The disk belongs to the host, and an image that was collected cannot be pulled again.
        "evictionHard": {
            "memory.available": "0%",
            "nodefs.available": "0%",
            "nodefs.inodesFree": "0%",
            "imagefs.available": "0%",
        },
        "imageGCHighThresholdPercent": 100,
        "imageGCLowThresholdPercent": 99,
    })
}
