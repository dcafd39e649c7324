// SPDX-License-Identifier: Apache-2.0

//! Reads why the kubelet restarts etcd's static pod. It uses the node, as the API server is often down too.

use k8s_openapi::api::core::v1::{Container, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kubernetes::pod_from_yaml;
use machine::{Machine, cri};
use model::{CgroupDriver, KubeletFacts, Version};

/// From this release on, the kubelet asks the runtime for its cgroup driver (`KubeletCgroupDriverFromCRI`).
const DRIVER_FROM_RUNTIME_SINCE: Version = Version::new(1, 31, 0);

/// Reads the pod's last termination, its probe ports, and the cgroup drivers of the kubelet and the
/// runtime. `pod` is `namespace/name`, and `manifest` is the path of its definition.
pub(super) async fn read(machine: &dyn Machine, pod: &str, manifest: &str) -> Option<KubeletFacts> {
    let (_, name) = pod.split_once('/')?;
    let labels = [
        ("io.kubernetes.pod.name", name),
        ("io.kubernetes.container.name", "etcd"),
    ];
    let (runtime, manifest_text, config, flags) = tokio::join!(
        cri::inspect(machine, &labels),
        machine.read_text(manifest),
        machine.read_text("/var/lib/kubelet/config.yaml"),
        machine.read_text("/var/lib/kubelet/kubeadm-flags.env"),
    );
    let runtime = runtime?;
    let mut kubelet_driver = config
        .ok()
        .and_then(|text| configured_cgroup_driver(&text, &flags.unwrap_or_default()));
    // A mismatch is harmless, and is not reported, if the kubelet ignores its setting and asks the runtime.
    if kubelet_driver.is_some()
        && kubelet_driver != runtime.cgroup_driver
        && runtime.reports_driver
        && !kubelet_is_older_than(machine, DRIVER_FROM_RUNTIME_SINCE).await
    {
        kubelet_driver = None;
    }
    Some(KubeletFacts {
        last_termination: runtime.last_termination,
        has_kept_sandbox: runtime.is_sandbox_running,
        kubelet_driver,
        runtime_driver: runtime.cgroup_driver,
        probe_ports: probe_ports(&manifest_text.unwrap_or_default()),
    })
}

async fn kubelet_is_older_than(machine: &dyn Machine, release: Version) -> bool {
    let output = machine.run(&["kubelet", "--version"]).await;
    let stdout = output.unwrap_or_default().stdout;
    let text = String::from_utf8_lossy(&stdout);
    let last_word = text.split_whitespace().last();
    let version = last_word.and_then(|word| word.parse().ok());
    version.is_some_and(|version: Version| version < release)
}

/// Returns the kubelet's cgroup driver from its flags, or else its configuration, or else cgroupfs.
fn configured_cgroup_driver(config: &str, flags: &str) -> Option<CgroupDriver> {
    let config = base::yaml::parse(config).ok()?;
    let mut words = flags.split([' ', '"', '\n', '\r']);
    let flag = words.find_map(|word| word.strip_prefix("--cgroup-driver="));
    Some(match flag.or(config["cgroupDriver"].as_str()) {
        Some("systemd") => CgroupDriver::Systemd,
        _ => CgroupDriver::Cgroupfs,
    })
}

/// Returns the ports of etcd's liveness and startup probes, with port names resolved.
fn probe_ports(manifest: &str) -> Vec<u16> {
    let spec = pod_from_yaml(manifest).and_then(|pod| pod.spec);
    let containers = spec.iter().flat_map(|spec| &spec.containers);
    let mut ports = Vec::new();
    for container in containers.filter(|container| container.name == "etcd") {
        let probes = [&container.liveness_probe, &container.startup_probe];
        for probe in probes.into_iter().flatten() {
            ports.extend(http_port(probe, container));
        }
    }
    ports
}

fn http_port(probe: &Probe, container: &Container) -> Option<u16> {
    match &probe.http_get.as_ref()?.port {
        IntOrString::Int(number) => u16::try_from(*number).ok(),
        IntOrString::String(name) => {
            let mut ports = container.ports.iter().flatten();
            let port = ports.find(|port| port.name.as_ref() == Some(name))?;
            u16::try_from(port.container_port).ok()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_overrides_the_file() {
        let flag = "KUBELET_KUBEADM_ARGS=\"--cgroup-driver=cgroupfs --node-ip=10.0.0.1\"\n";
        assert_eq!(
            configured_cgroup_driver("cgroupDriver: systemd\n", ""),
            Some(CgroupDriver::Systemd)
        );
        assert_eq!(
            configured_cgroup_driver("cgroupDriver: systemd\n", flag),
            Some(CgroupDriver::Cgroupfs)
        );
        assert_eq!(
            configured_cgroup_driver("kind: KubeletConfiguration\n", ""),
            Some(CgroupDriver::Cgroupfs)
        );
    }

    #[test]
    fn a_named_port_is_resolved() {
        let manifest = "kind: Pod\nspec:\n  containers:\n  - name: etcd\n    \
                        ports: [{name: probe-port, containerPort: 2381}]\n    \
                        livenessProbe: {httpGet: {port: probe-port}}\n    \
                        startupProbe: {httpGet: {port: 2399}}\n";
        assert_eq!(probe_ports(manifest), [2381, 2399]);
    }
}
