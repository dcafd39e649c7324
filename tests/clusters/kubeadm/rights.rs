// SPDX-License-Identifier: Apache-2.0
//! The rights that `--rbac` prints: without them it is said what lacks, with them it works, also where
//! no image has a shell, so that certificates and connections come by the helper pod.

use lab::{Output, health_binary};

use crate::kubeadm::stand::{REPLACE, Stand, served, wait_until};

pub fn missing_rights_and_quotas_are_reported(stand: &Stand) {
    let (code, report) = stand.health(&[]);
    assert_eq!(report["verdict"], "degraded", "{report}");
    assert_ne!(code, Some(0));
    assert_eq!(report["observation"]["access"]["via"], "api-exec");
    let members = report["observation"]["members"].as_array().unwrap();
    let has_metrics = |member: &serde_json::Value| member["metrics"]["outcome"] == "answered";
    assert!(members.iter().any(has_metrics), "{report}");

    let kubectl = || stand.lab.kubectl().unwrap();
    let name = stand.name(0);
    let kubeconfig = stand.lab.kubeconfig();
    let before = stand.picture(1, 0);

    let output = as_jane(stand, &["node", &name, "--yes"]);
    assert_ne!(output.code, Some(0), "{output:?}");
    let lacks = "cannot list resource \"nodes\"";
    output.assert_stderr(lacks);
    output.assert_stderr("--rbac");

    // Enough to look, not to work.
    let roles = |via: &str| {
        let printed =
            Output::of(&mut stand.command(health_binary(), &kubeconfig, &["--rbac", "--via", via]));
        served(|| {
            let apply = kubectl().args(["apply", "-f", "-"]);
            apply.input(printed.stdout.as_str())
        });
        let role = format!("--clusterrole=kubectl-etcd-{via}");
        stand.kubectl(&["create", "clusterrolebinding", via, "--user=jane", &role]);
        bind_pod_role(stand, via);
    };
    // Each API server learns of a role on its own, and the balancer uses both.
    let until_known = |right: &[&str]| {
        for node in [1, 2] {
            wait_for_right(stand, node, right);
        }
    };
    roles("api-exec");
    until_known(&["get", "pods", "--subresource=exec"]);
    let output = as_jane(stand, &["node", &name, "--yes"]);
    output.assert_exit(3, &["no permission to create pods", "--rbac"]);

    // Enough, but for a quota.
    roles("api-helper");
    until_known(&["create", "pods"]);
    stand.kubectl(&["create", "quota", "none", "--hard=pods=0"]);
    // One that is not counted yet admits everything.
    wait_until("the quota is not counted", || {
        stand.kubectl(&["get", "quota", "none", "-o=jsonpath={.status.hard.pods}"]) == "0"
    });
    let output = as_jane(stand, &["node", &name, "--yes"]);
    output.assert_exit(3, &["does not admit a helper pod", "quota"]);
    stand.kubectl(&["delete", "quota", "none", "--ignore-not-found"]);
    assert_eq!(stand.helpers(), "");
    assert_eq!(before, stand.picture(1, 0));
}

/// The repaired API server sometimes denies the roles that were granted during its outage. Removing
/// the role bindings for a moment makes every server do so.
pub fn replace_while_roles_are_briefly_unknown(stand: &Stand, name: &str) {
    let words = ["node", name, "--yes", "--as", "jane"];
    let mut command = stand.command(REPLACE, &stand.lab.kubeconfig(), &words);
    let mut child = stand.user.start_until(&mut command, r#""step":"wait""#);
    child.signal("STOP");
    stand.kubectl(&[
        "delete",
        "rolebindings",
        "api-exec",
        "api-helper",
        "--ignore-not-found",
    ]);
    let before = denials(stand);
    child.signal("CONT");
    wait_until("the replacement to be denied", || {
        denials(stand) > before + 3 || child.child.try_wait().unwrap().is_some()
    });
    for via in ["api-exec", "api-helper"] {
        bind_pod_role(stand, via);
    }
    child.end().good();
}

fn bind_pod_role(stand: &Stand, via: &str) {
    let role = format!("--clusterrole=kubectl-etcd-{via}-pods");
    stand.kubectl(&["create", "rolebinding", via, "--user=jane", &role]);
}

/// How many requests the API servers of the healthy members have denied.
fn denials(stand: &Stand) -> u32 {
    let of_node = |node| {
        let config = stand.lab.kubeconfig_of(node).unwrap();
        let metrics = served(|| {
            let kubectl = stand.lab.kubectl().unwrap().arg("--kubeconfig");
            kubectl.arg(&config).args(["get", "--raw=/metrics"])
        });
        let name = r#"authorization_attempts_total{result="no-opinion"} "#;
        let count = metrics.lines().find_map(|line| line.strip_prefix(name));
        count.map_or(0, |count| count.parse().unwrap())
    };
    of_node(1) + of_node(2)
}

pub fn cleanup_removes_only_what_is_confirmed(stand: &Stand) {
    let name = stand.name(0);
    // The repaired API server has to learn of the roles too, and reads each kind of binding separately.
    wait_for_right(stand, 0, &["list", "nodes"]);
    wait_for_right(stand, 0, &["create", "pods"]);
    let aside = || {
        let node = stand.lab.node(0);
        let folders = ["/etc/kubernetes/kubectl-etcd", "/var/lib/etcd"];
        let entries = folders.iter().flat_map(|folder| {
            let entries = std::fs::read_dir(node.host_path(folder)).unwrap();
            entries.map(move |e| format!("{folder}/{}", e.unwrap().file_name().display()))
        });
        let entries = entries.filter(|path| path.contains(".before-"));
        entries.collect::<Vec<String>>()
    };
    let both = aside();
    assert_eq!(both.len(), 2, "{both:?}");
    let output = as_jane(stand, &["cleanup", &name]);
    assert_eq!(output.code, Some(4), "nobody has agreed: {output:?}");
    assert_eq!(aside(), both);
    let output = as_jane(stand, &["cleanup", &name, "--confirm", &both[0]]);
    output.assert_exit(0, &[]);
    let removed = format!("removed {}", both[0]);
    output.assert_stdout(&removed);
    assert_eq!(aside(), both[1..]);
    stand.assert_well();
}

/// Runs etcd-replace as a user who has only the printed roles.
fn as_jane(stand: &Stand, words: &[&str]) -> Output {
    stand.replace(&[words, &["--as", "jane"]].concat())
}

fn wait_for_right(stand: &Stand, node: usize, right: &[&str]) {
    let config = stand.lab.kubeconfig_of(node).unwrap();
    wait_until("the API server to learn of the role", || {
        let kubectl = stand
            .lab
            .kubectl()
            .unwrap()
            .arg("--kubeconfig")
            .arg(&config);
        kubectl
            .args(["-n", "kube-system", "--as", "jane", "auth", "can-i"])
            .args(right)
            .try_it()
    });
}
