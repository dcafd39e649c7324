// SPDX-License-Identifier: Apache-2.0

//! Reads why the kubelet restarts etcd's static pod. It uses the node, as the API server is often down too.

use diagnosis::model::{CgroupDriver, KubeletFacts, Version};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kubernetes::pod_from_yaml;
use machine::{Machine, cri};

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
    let configured_driver = config
        .ok()
        .and_then(|text| configured_cgroup_driver(&text, &flags.unwrap_or_default()));
    let drivers_differ = configured_driver.is_some() && configured_driver != runtime.cgroup_driver;
    // A mismatch is harmless if the kubelet ignores its own setting and asks the runtime.
    let uses_runtime_driver = drivers_differ
        && runtime.reports_driver
        && !kubelet_is_older_than(machine, DRIVER_FROM_RUNTIME_SINCE).await;
    Some(KubeletFacts {
        last_termination: runtime.last_termination,
        has_kept_sandbox: runtime.is_sandbox_running,
        kubelet_driver: configured_driver.filter(|_| !uses_runtime_driver),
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
    let ports = containers
        .filter(|container| container.name == "etcd")
        .flat_map(|container| {
            let probes = [&container.liveness_probe, &container.startup_probe];
            let probes = probes.into_iter().flatten();
            probes.filter_map(|probe| match &probe.http_get.as_ref()?.port {
                IntOrString::Int(number) => Some(*number),
                IntOrString::String(name) => {
                    let mut ports = container.ports.iter().flatten();
                    let port = ports.find(|port| port.name.as_ref() == Some(name))?;
                    Some(port.container_port)
                }
            })
        });
    ports.filter_map(|port| port.try_into().ok()).collect()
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
