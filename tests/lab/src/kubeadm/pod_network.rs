// SPDX-License-Identifier: Apache-2.0

//! A pod network and CoreDNS on one node. The pods take the last quarter of the lab's subnet and have no default
//! route, so their traffic cannot leave the node.

use std::net::Ipv4Addr;

use serde_json::json;

use super::runtime::CONFIG;
use crate::error::Result;
use crate::files;
use crate::node::{Node, write_program};
use crate::setup::{conda_packages, debian_packages};

pub(super) const CONTROLLERS: &str = "statefulset,persistentvolume-binder,pvc-protection,pv-protection,endpointslice,garbagecollector,namespace";

fn address(node: &Node, last: u8) -> Ipv4Addr {
    let [a, b, c, _] = node.address.octets();
    Ipv4Addr::new(a, b, c, last)
}

/// The node's address on the pod network, where CoreDNS listens.
pub(super) fn bridge_address(node: &Node) -> Ipv4Addr {
    address(node, 193)
}

/// Configures a node that is connected and has not booted.
pub(super) fn install(node: &Node) -> Result<()> {
    let plugins =
        debian_packages("bookworm", &["containernetworking-plugins"])?.join("usr/lib/cni");
    let coredns = conda_packages(&["coredns==1.8.4"])?.join("bin/coredns");
    let bridge = bridge_address(node);
    // The plugin's `isGateway` would do this too, but it also writes a sysctl.
    let script = format!(
        "ip link add pods address 02:00:00:00:00:01 type bridge; ip address add {bridge}/26 dev pods; ip link set pods up"
    );
    node.in_network(["sh", "-ec", &script]).ok()?;
    let ipam = json!({"type": "host-local", "subnet": format!("{}/26", address(node, 192))});
    let network = json!({"cniVersion": "1.0.0", "name": "lab", "plugins": [{"type": "bridge", "bridge": "pods", "ipam": ipam}]});
    let runtime = files::read(node.host_path(CONFIG))?
        + &format!("[plugins.\"io.containerd.cri.v1.runtime\".cni]\nbin_dirs = [{plugins:?}]\n");
    let corefile = format!(
        ".:53 {{
    bind {bridge}
    kubernetes cluster.local in-addr.arpa {{
        kubeconfig /etc/kubernetes/super-admin.conf
    }}
}}
"
    );
    for (path, text) in [
        ("/etc/cni/net.d/lab.conflist", network.to_string()),
        (CONFIG, runtime),
        ("/etc/lab/Corefile", corefile),
        ("/etc/resolv.conf", format!("nameserver {bridge}\n")),
    ] {
        files::write(node.host_path(path), text)?;
    }
    let service = format!(
        "#!/bin/sh
until curl -fsk --noproxy '*' https://{}:6443/readyz; do sleep 2; done
exec {coredns:?} -conf /etc/lab/Corefile
",
        node.address
    );
    write_program(&node.host_path("/etc/lab/services/coredns"), &service)
}
