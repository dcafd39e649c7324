// SPDX-License-Identifier: Apache-2.0

//! The shipped CronJob, with its own RBAC rules, arguments and security context.
//!
//! The image and the network are stand-ins: the lab has no registry and no pod network, and the test
//! binary needs the machine's C library.

use std::path::Path;

use lab::{PATIENCE, assert_contains, health_binary, until};
use serde_json::{Value, json};

use crate::kubeadm::stand::{Stand, served};

const MANIFEST: &str = include_str!("../../../plugins/kubectl-etcd-health/deploy/cronjob.yaml");

fn kubectl(stand: &Stand, args: &[&str]) -> String {
    served(|| stand.lab.kubectl_with(["-n", "etcd-health"]).args(args))
}

/// Applies the manifest and runs it on node 0 of a healthy cluster.
pub fn succeeds(stand: &Stand) {
    // A violation of the restricted Pod Security Standard would be a warning.
    let apply = ["apply", "--warnings-as-errors", "-f", "-"];
    let suspended = MANIFEST.replace("  schedule:", "  suspend: true\n  schedule:");
    served(|| stand.lab.kubectl_with(apply).input(suspended.clone()));
    kubectl(
        stand,
        &[
            "label",
            "namespace",
            "etcd-health",
            "pod-security.kubernetes.io/enforce-",
        ],
    );

    let etcd = format!("pod/etcd-{}", stand.name(0));
    let image = stand.kubectl(&["get", &etcd, "-ojsonpath={.spec.containers[0].image}"]);
    let libraries = ["/lib", "/lib64"].map(|path| (Path::new(path), path));
    let paths = libraries
        .into_iter()
        .chain([(health_binary(), "/kubectl-etcd_health")]);
    let (mut volumes, mut mounts) = (Vec::new(), Vec::new());
    for (index, (from, to)) in paths.filter(|(from, _)| from.exists()).enumerate() {
        let name = format!("host-{index}");
        volumes.push(json!({ "name": name, "hostPath": { "path": from } }));
        mounts.push(json!({ "name": name, "mountPath": to, "readOnly": true }));
    }
    let pod = json!({
        "nodeName": stand.name(0), "hostNetwork": true, "volumes": volumes,
        "containers": [{
            "name": "check", "image": image.trim(), "command": ["/kubectl-etcd_health"],
            "volumeMounts": mounts,
            "env": [
                { "name": "KUBERNETES_SERVICE_HOST", "value": stand.lab.network().host().to_string() },
                { "name": "KUBERNETES_SERVICE_PORT", "value": "6443" },
            ],
        }],
    });
    let patch = json!({ "spec": { "jobTemplate": { "spec": { "template": { "spec": pod } } } } });
    kubectl(
        stand,
        &["patch", "cronjob/etcd-health", "-p", &patch.to_string()],
    );
    let (code, log) = run_job(stand, "healthy");
    assert_eq!(code, 0, "{log}");
    assert_contains(&log, "via api-exec");
    lab::assert_lacks(&log, "Forbidden");
}

/// Runs it again after the `multiref` fault on node 1.
pub fn fails_with_the_diagnosis(stand: &Stand) {
    let (code, log) = run_job(stand, "broken");
    assert_eq!(code, 4, "{log}");
    assert_contains(&log, &format!("DEGRADED  {}: ", stand.name(1)));
    assert_contains(&log, " --ssh ");
}

fn run_job(stand: &Stand, name: &str) -> (i64, String) {
    kubectl(
        stand,
        &["create", "job", name, "--from=cronjob/etcd-health"],
    );
    let selector = format!("--selector=job-name={name}");
    let code = until("the end of the job", PATIENCE, || {
        std::thread::sleep(std::time::Duration::from_secs(1));
        let pods: Value =
            serde_json::from_str(&kubectl(stand, &["get", "pods", &selector, "-ojson"])).unwrap();
        let status = &pods["items"][0]["status"];
        let code = status["containerStatuses"][0]["state"]["terminated"]["exitCode"].as_i64();
        code.ok_or_else(|| status.to_string())
    });
    (
        code.unwrap(),
        kubectl(stand, &["logs", &selector, "--tail=-1"]),
    )
}
