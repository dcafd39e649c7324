// SPDX-License-Identifier: Apache-2.0
//! What the other tests, and the machine that runs them, rely on the lab for.

use std::fs;

use lab::assert_contains;

use crate::kubeadm::stand::Stand;

pub fn nodes_are_confined(stand: &Stand) {
    for node in stand.lab.nodes() {
        let kubelet = node.service_pid("kubelet").unwrap().to_string();
        for kind in ["pid", "mnt", "net", "cgroup"] {
            let namespace = |pid: &str| fs::read_link(format!("/proc/{pid}/ns/{kind}")).unwrap();
            assert_ne!(namespace(&kubelet), namespace("self"));
        }
        let test = |flag: &str, path: &str| node.run(["test", flag, path]).unwrap().try_it();
        assert!(test("-w", "/etc"));
        for path in ["/usr", "/sys/kernel", "/proc/sys/vm/swappiness"] {
            assert!(!test("-w", path), "{path}");
        }
        assert!(!test("-e", "/dev/console"));
        // Only the private copy of a sysctl has a size.
        assert!(test("-s", "/proc/sys/kernel/panic_on_oops"));
    }
}

pub fn kubelets_run_what_kubeadm_wrote(stand: &Stand) {
    let mut members = Vec::new();
    for node in stand.lab.nodes() {
        members.push(format!("{}={}", node.name, node.peer_url()));
        let pod = stand.kubectl(&["get", "pod", &format!("etcd-{}", node.name), "-o=yaml"]);
        assert_contains(&pod, "kubernetes.io/config.mirror");
        assert_contains(&pod, &format!("--initial-cluster={}\n", members.join(",")));
        assert_eq!(
            pod.contains("--initial-cluster-state=existing"),
            node.index > 0,
            "{pod}"
        );
        let kubeconfig =
            fs::read_to_string(node.host_path("/etc/kubernetes/kubelet.conf")).unwrap();
        assert!(kubeconfig.contains(&format!("server: https://{}:6443", node.address)));
    }
}
