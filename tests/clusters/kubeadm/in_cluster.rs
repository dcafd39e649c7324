// SPDX-License-Identifier: Apache-2.0
//! The plugins inside a pod of the cluster itself, with its service account.

use std::path::Path;
use std::time::{Duration, Instant};

use lab::{PATIENCE, health_binary};
use serde_json::{Value, json};

use crate::kubeadm::stand::{REPLACE, Stand, served};

/// Runs a program of ours in a pod on a node; its exit code and what it wrote.
fn in_pod(stand: &Stand, name: &str, node: usize, program: &Path, words: &[&str]) -> (i64, String) {
    let mut command = vec![program.display().to_string()];
    command.extend(words.iter().map(|word| (*word).to_owned()));
    // The test programs need the machine's C library; a node's root is the machine's own.
    let folders = ["/usr", "/lib", "/lib64", "/bin"];
    let of_program = program.parent().unwrap().display().to_string();
    let folders = folders.iter().copied().chain([of_program.as_str()]);
    let (mut volumes, mut mounts) = (Vec::new(), Vec::new());
    for (index, path) in folders.filter(|path| Path::new(path).exists()).enumerate() {
        let name = format!("f{index}");
        volumes.push(json!({ "name": name, "hostPath": { "path": path } }));
        mounts.push(json!({ "name": name, "mountPath": path, "readOnly": true }));
    }
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": name, "namespace": "kube-system" },
        "spec": {
            "nodeName": stand.name(node), "hostNetwork": true, "restartPolicy": "Never",
            "tolerations": [{ "operator": "Exists" }],
            "containers": [{
                "name": "plugin", "image": stand.lab.image(), "imagePullPolicy": "Never",
                "command": command,
                "env": [
                    { "name": "HOME", "value": "/tmp/home" },
                    { "name": "NO_COLOR", "value": "1" },
                    // No kube-proxy runs here that would make the service's address work.
                    { "name": "KUBERNETES_SERVICE_HOST", "value": stand.lab.network().host().to_string() },
                    { "name": "KUBERNETES_SERVICE_PORT", "value": "6443" },
                ],
                "volumeMounts": mounts,
            }],
            "volumes": volumes,
        },
    });
    let kubectl = || stand.lab.kubectl().unwrap().args(["-n", "kube-system"]);
    served(|| kubectl().args(["create", "-f", "-"]).input(pod.to_string()));
    let deadline = Instant::now() + 2 * PATIENCE;
    loop {
        let read = kubectl().args(["get", "pod", name, "-o", "json"]).done();
        let seen: Value = read
            .ok()
            .and_then(|done| serde_json::from_str(&done.stdout).ok())
            .unwrap_or_default();
        let ended = &seen["status"]["containerStatuses"][0]["state"]["terminated"];
        if let Some(code) = ended["exitCode"].as_i64() {
            return (code, stand.kubectl(&["logs", name]));
        }
        assert!(Instant::now() < deadline, "{seen}");
        std::thread::sleep(Duration::from_millis(500));
    }
}

pub fn both_plugins_use_the_service_account() -> Stand {
    let stand = Stand::broken(2);
    stand.kubectl(&[
        "create",
        "clusterrolebinding",
        "plugins",
        "--clusterrole=cluster-admin",
        "--serviceaccount=kube-system:default",
    ]);
    let (code, said) = in_pod(&stand, "sick", 0, health_binary(), &[]);
    assert_ne!(code, 0, "{said}");
    assert!(said.contains("multiple references"), "{said}");
    let words = ["node", &stand.name(2), "--yes"];
    let (code, said) = in_pod(&stand, "cure", 0, Path::new(REPLACE), &words);
    assert_eq!(code, 0, "{said}");
    stand.assert_whole();
    stand.assert_well();
    stand
}
