// SPDX-License-Identifier: Apache-2.0

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use super::balancer::{Balancer, PORT};
use super::{StaticPod, kubelet};
use crate::api::Api;
use crate::error::{LabError, Result};
use crate::lab_type::Lab;
use crate::node::Node;
use crate::run::Run;
use crate::setup;
use crate::wait::{self, PATIENCE, at_once};

/// The API servers of the nodes and the balancer before them.
#[derive(Debug, Clone)]
pub(crate) struct ControlPlane {
    pub(super) lab: PathBuf,
    pub(super) nodes: Vec<Node>,
    pub(super) balancer: Balancer,
    kubectl: PathBuf,
}

impl ControlPlane {
    pub(crate) fn of(lab: PathBuf, nodes: Vec<Node>, address: Ipv4Addr) -> Result<Self> {
        Ok(Self {
            balancer: Balancer {
                lab: lab.clone(),
                address,
            },
            lab,
            nodes,
            kubectl: setup::kubectl()?,
        })
    }

    /// kubectl as an administrator, through the balancer.
    pub(crate) fn kubectl(&self) -> Run {
        Run::new(&self.kubectl)
            .arg("--kubeconfig")
            .arg(self.lab.join("kubeconfig"))
            .arg("--cache-dir")
            .arg(self.lab.join("kubectl-cache"))
    }

    /// Ends every API server and keeps it from starting again.
    pub(crate) fn stop(&self) -> Result<()> {
        at_once(&self.nodes, |node| {
            StaticPod::of(node, "kube-apiserver").stop()
        })
        .map(|_| ())
    }

    /// Starts what was stopped of it.
    pub(crate) fn start(&self) -> Result<()> {
        self.balancer.start(&self.nodes)?;
        at_once(&self.nodes, |node| {
            StaticPod::of(node, "kube-apiserver").start()
        })
        .map(|_| ())
    }

    /// Waits until an API server is ready behind the balancer.
    pub(crate) fn wait_ready(&self) -> Result<()> {
        poll("an API server behind the balancer", || {
            self.readyz(self.balancer.address)
                .map_err(|error| format!("{error} {}", Balancer::log(&self.lab)))
        })
    }

    /// Waits until every API server is ready.
    pub(super) fn wait_every_server(&self) -> Result<()> {
        for node in &self.nodes {
            poll(&format!("the API server on {}", node.name), || {
                self.readyz(node.address)
            })?;
        }
        self.wait_ready()
    }

    /// Uses curl, which starts much faster than kubectl.
    fn readyz(&self, address: Ipv4Addr) -> Check {
        Run::new("curl")
            .args(["-fsS", "--noproxy", "*", "--max-time", "5", "--cacert"])
            .arg(self.nodes[0].host_path("/etc/kubernetes/pki/ca.crt"))
            .arg(format!("https://{address}:{PORT}/readyz"))
            .ok()
            .map(|_| ())
            .map_err(|error| error.to_string())
    }

    /// Waits until every node is Ready and has reported its capacity.
    pub(super) fn wait_nodes(&self) -> Result<()> {
        const FIELDS: &str = r#"{.status.conditions[?(@.type=="Ready")].status} {.status.capacity.ephemeral-storage}"#;
        poll("all nodes to be Ready", || {
            let nodes = self.list("nodes", FIELDS)?;
            let ready = nodes
                .lines()
                .filter(|line| line.trim().starts_with("True "));
            wait::require(ready.count() == self.nodes.len(), nodes)
        })
    }

    /// Waits until the mirror pods show the containers that are running now.
    pub(super) fn wait_mirror_pods(&self) -> Result<()> {
        const FIELDS: &str =
            "{.metadata.name} {.status.containerStatuses[?(@.state.running)].containerID}";
        poll("up-to-date mirror pods", || {
            let pods = self.list("pods", FIELDS)?;
            for node in &self.nodes {
                for component in ["etcd", "kube-apiserver"] {
                    let pod = StaticPod::of(node, component);
                    let line = pods.lines().find(|line| line.starts_with(&pod.name()));
                    let id = line.and_then(|line| line.split_once("://"));
                    if !id.is_some_and(|(_, id)| pod.runs_container(id)) {
                        return Err(format!("{} is out of date:\n{pods}", pod.name()));
                    }
                }
            }
            Ok(())
        })
    }

    pub(super) fn wait_settled(&self) -> Result<()> {
        self.wait_every_server()?;
        self.wait_mirror_pods()?;
        self.wait_nodes()
    }

    /// Prints the JSONPath `fields` of each object on a line.
    fn list(&self, kind: &str, fields: &str) -> std::result::Result<String, String> {
        self.kubectl()
            .args(["--request-timeout=10s", "-n", "kube-system", "get", kind])
            .arg(format!(
                r#"-o=jsonpath={{range .items[*]}}{fields}{{"\n"}}{{end}}"#
            ))
            .ok()
            .map_err(|error| error.to_string())
    }
}

type Check = std::result::Result<(), String>;

/// Polls slowly, to leave the CPU to the control plane while it starts.
fn poll(what: &str, check: impl Fn() -> Check) -> Result<()> {
    wait::until(what, 2 * PATIENCE, || {
        check().inspect_err(|_| thread::sleep(Duration::from_millis(500)))
    })
}

/// The API server that a kubelet connects to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KubeletEndpoint {
    /// The one on its own node, as kubeadm configures it since 1.33. The node fails with its member.
    OwnNode,
    /// The load balancer, as with earlier releases. Helper pods can run next to a failed member.
    Balancer,
}

impl Lab {
    /// Points the kubelet of a node at an API server, restarting it if necessary. Healing undoes this.
    ///
    /// # Errors
    /// This is not a kubeadm lab, or the kubelet does not start.
    pub fn set_kubelet_endpoint(&self, node: usize, endpoint: KubeletEndpoint) -> Result<()> {
        let address = match endpoint {
            KubeletEndpoint::OwnNode => self.node(node).address,
            KubeletEndpoint::Balancer => self.network().host(),
        };
        if kubelet::set_server(self.node(node), kubelet::SERVICE, address)? {
            self.restart_kubelet(node)?;
        }
        Ok(())
    }

    /// Restarts the kubelet of a node, which resets its back-off, and waits until it manages etcd again.
    ///
    /// # Errors
    /// This is not a kubeadm lab, or the kubelet does not start.
    pub fn restart_kubelet(&self, node: usize) -> Result<()> {
        let node = self.node(node);
        node.stop_service_with(kubelet::SERVICE, "KILL")?;
        let path = node.host_path("/var/log/kubelet.log");
        let log = || std::fs::read(&path).unwrap_or_default();
        let before = log().len();
        node.start_service(kubelet::SERVICE)?;
        poll(&format!("the kubelet on {}", node.name), || {
            // It logs the pod's volumes once it has admitted the pod.
            let admitted = String::from_utf8_lossy(&log()[before..]).contains("etcd-data");
            admitted
                .then_some(())
                .ok_or_else(|| node.log_tail(kubelet::SERVICE))
        })
    }

    /// Waits until all API servers and nodes are ready and the mirror pods are up to date.
    ///
    /// # Errors
    /// This is not a kubeadm lab, or the wait times out.
    pub fn wait_control_plane(&self) -> Result<()> {
        match &self.api {
            Some(Api::Pods(plane)) => plane.wait_settled(),
            _ => Err(LabError::value("this is not a kubeadm lab")),
        }
    }
}
