// SPDX-License-Identifier: Apache-2.0

//! Builds the manifests of the pod that runs the node helper, and of the ConfigMap that delivers its binary.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// The path of the helper binary in its pod.
pub const PROGRAM: &str = "/kubectl-etcd/helper";
/// Where the ConfigMap with the binary is mounted.
const MOUNT_PATH: &str = "/kubectl-etcd";
/// The label on every object that this tool creates.
pub(super) const MANAGED_BY_LABEL: (&str, &str) = ("app.kubernetes.io/managed-by", "kubectl-etcd");
pub(super) const RUN_LABEL: &str = "kubectl-etcd/run";

/// Where a helper pod runs, the helper's arguments, and what it can access on its node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HelperPodSpec {
    pub namespace: String,
    pub name: String,
    /// The name of the ConfigMap that holds the binary.
    pub config_map: String,
    pub node: String,
    /// Any image works, because none of its programs is run.
    pub image: String,
    /// Whether the image may be pulled, which is only the case if the user named it.
    pub may_pull: bool,
    /// The id of the operation, such as a replacement, that creates the pod.
    pub run_id: String,
    pub arguments: Vec<String>,
    /// The node's directories to mount, each at the same path.
    pub host_directories: Vec<String>,
    /// Directories that the kubelet creates if they are missing.
    pub created_directories: Vec<String>,
    /// Single files of the node, mounted read-only.
    pub host_files: Vec<String>,
    /// Whether the pod can see and kill the node's processes (`hostPID`).
    pub host_pid: bool,
    /// When the kubelet stops the pod. `None` for a pod that holds the lock on etcd's database.
    pub deadline_seconds: Option<u64>,
}

/// Converts text to the characters that a Kubernetes object name allows.
pub fn safe_name(text: &str) -> String {
    let sanitized = text.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    sanitized.trim_matches('-').to_ascii_lowercase()
}

pub(super) fn run_label(run: &str) -> String {
    // A label value has at most 63 characters, and starts and ends with a letter or digit.
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let mut run = run.replace(|c: char| !is_allowed(c), "-");
    run.truncate(63);
    run.trim_matches(['-', '_', '.']).to_owned()
}

fn labels(run: &str) -> Value {
    json!({ MANAGED_BY_LABEL.0: MANAGED_BY_LABEL.1, RUN_LABEL: run_label(run) })
}

pub fn config_map(namespace: &str, name: &str, run: &str, program: &[u8]) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": { "namespace": namespace, "name": name, "labels": labels(run) },
        "binaryData": { "helper": STANDARD.encode(program) },
    })
}

/// Builds the privileged pod that runs the binary from the ConfigMap.
pub fn pod(spec: &HelperPodSpec) -> Value {
    let mut volumes = vec![json!({
        "name": "program",
        "configMap": { "name": spec.config_map, "defaultMode": 0o755 },
    })];
    let mut mounts = vec![json!({ "name": "program", "mountPath": MOUNT_PATH, "readOnly": true })];
    let paths_by_kind = [
        (&spec.host_directories, "Directory"),
        (&spec.created_directories, "DirectoryOrCreate"),
        (&spec.host_files, "File"),
    ];
    for (paths, kind) in paths_by_kind {
        for path in paths {
            let name = format!("host-{}", volumes.len());
            volumes.push(json!({ "name": name, "hostPath": { "path": path, "type": kind } }));
            mounts.push(json!({ "name": name, "mountPath": path, "readOnly": kind == "File" }));
        }
    }
    let mut command = vec![PROGRAM.to_owned()];
    command.extend(spec.arguments.iter().cloned());
    let mut pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "namespace": spec.namespace,
            "name": spec.name,
            "labels": labels(&spec.run_id),
        },
        "spec": {
            // This bypasses the scheduler and tolerates every taint.
            "nodeName": spec.node,
            "tolerations": [{ "operator": "Exists" }],
            "priorityClassName": "system-node-critical",
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 1,
            // The pod network may be down during an outage of the API server.
            "hostNetwork": true,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "containers": [{
                "name": "helper",
                "image": spec.image,
                "imagePullPolicy": if spec.may_pull { "IfNotPresent" } else { "Never" },
                "command": command,
                "workingDir": "/",
                "securityContext": {
                    // The node's directories belong to root, and SELinux blocks unprivileged
                    // containers.
                    "privileged": true,
                    "runAsUser": 0,
                    "runAsGroup": 0,
                },
                "volumeMounts": mounts,
            }],
            "volumes": volumes,
        },
    });
    if spec.host_pid {
        pod["spec"]["hostPID"] = json!(true);
    }
    if let Some(seconds) = spec.deadline_seconds {
        pod["spec"]["activeDeadlineSeconds"] = json!(seconds);
    }
    pod
}

/// Builds an unprivileged pod with the user and one volume of another, given that pod's `spec` and container.
pub fn pod_beside(
    spec: &HelperPodSpec,
    other: &Value,
    container: &Value,
    volume: &Value,
    path: &str,
) -> Value {
    let mut pod = pod(spec);
    let own = &mut pod["spec"];
    for field in [
        "securityContext",
        "serviceAccountName",
        "imagePullSecrets",
        "hostNetwork",
        "priorityClassName",
    ] {
        own[field] = other[field].clone();
    }
    // With `fsGroup`, the kubelet would change the modes of files that are in use.
    if let Some(group) = own["securityContext"]
        .as_object_mut()
        .and_then(|it| it.remove("fsGroup"))
    {
        own["securityContext"]["supplementalGroups"] = json!([group]);
    }
    own["volumes"] = json!([own["volumes"][0], volume]);
    let helper = &mut own["containers"][0];
    helper["securityContext"] = container["securityContext"].clone();
    helper["volumeMounts"] =
        json!([helper["volumeMounts"][0], {"name": volume["name"], "mountPath": path}]);
    // A quota can demand these, and a full node rejects any larger request.
    helper["resources"] = json!({"requests": {"cpu": "0", "memory": "0"}, "limits": {"cpu": "200m", "memory": "64Mi"}});
    pod
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec() -> HelperPodSpec {
        HelperPodSpec {
            namespace: "kube-system".to_owned(),
            name: "kubectl-etcd-x".to_owned(),
            config_map: "kubectl-etcd-x".to_owned(),
            node: "n1".to_owned(),
            image: "registry.k8s.io/etcd:3.5.15-0".to_owned(),
            may_pull: false,
            run_id: "20261122T101530Z-cp 1_-7".to_owned(),
            arguments: vec!["wait".to_owned()],
            host_directories: vec!["/etc/kubernetes".to_owned(), "/var/lib/etcd".to_owned()],
            created_directories: Vec::new(),
            host_files: Vec::new(),
            host_pid: false,
            deadline_seconds: Some(3600),
        }
    }

    #[test]
    fn the_pod_is_pinned_tolerates_all_taints_and_has_no_token() {
        let spec = spec();
        let pod = pod(&spec);
        let field = |pointer: &str| pod.pointer(pointer).cloned().unwrap_or_default();
        assert_eq!(field("/spec/hostPID"), Value::Null);
        assert_eq!(field("/spec/nodeName"), "n1");
        assert_eq!(
            field("/spec/tolerations"),
            json!([{ "operator": "Exists" }])
        );
        assert_eq!(field("/spec/automountServiceAccountToken"), false);
        assert_eq!(field("/spec/containers/0/imagePullPolicy"), "Never");
        assert_eq!(
            field("/spec/containers/0/command"),
            json!([PROGRAM, "wait"])
        );
        assert_eq!(field("/spec/volumes/0/configMap/defaultMode"), 0o755);
        assert_eq!(
            field("/spec/volumes/2/hostPath"),
            json!({ "path": "/var/lib/etcd", "type": "Directory" })
        );
        assert_eq!(
            field("/spec/containers/0/volumeMounts/2/mountPath"),
            "/var/lib/etcd"
        );
        let with_host_pid = HelperPodSpec {
            host_pid: true,
            ..spec
        };
        assert_eq!(super::pod(&with_host_pid)["spec"]["hostPID"], true);
        // The manifest must also be a valid Pod.
        serde_json::from_value::<k8s_openapi::api::core::v1::Pod>(pod).unwrap();
    }

    #[test]
    fn names_and_labels_are_fit_for_kubernetes() {
        assert_eq!(safe_name("20261122T10Z-CP 1_"), "20261122t10z-cp-1");
        let map = config_map("kube-system", "a", "-x y/z-", b"\x7fELF");
        assert_eq!(map["metadata"]["labels"][RUN_LABEL], "x-y-z");
        assert_eq!(map["binaryData"]["helper"], "f0VMRg==");
    }
}
