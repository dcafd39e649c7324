// SPDX-License-Identifier: Apache-2.0

//! The permissions that each API access method needs, which `--rbac` prints as ClusterRoles.

use std::fmt::Write as _;

use model::Via;

struct Rule {
    resources: &'static [&'static str],
    verbs: &'static [&'static str],
}

/// The permissions of one access method in the namespace of the etcd pods. Each also needs [`NODES`].
struct Role {
    via: Via,
    name: &'static str,
    description: &'static str,
    namespaced_rules: &'static [Rule],
}

const fn rule(resources: &'static [&'static str], verbs: &'static [&'static str]) -> Rule {
    Rule { resources, verbs }
}

const NODES: &[Rule] = &[rule(&["nodes"], &["get", "list"])];

const READ_PODS_AND_EVENTS: Rule = rule(&["pods", "events"], &["get", "list"]);
const READ_LOGS: Rule = rule(&["pods/log"], &["get"]);

// Exec and port-forward use a WebSocket GET, which older API servers authorise as `get` and newer ones
// as `create`.
const FORWARD: Rule = rule(&["pods/portforward"], &["get", "create"]);
const EXEC_AND_FORWARD: Rule = rule(&["pods/exec", "pods/portforward"], &["get", "create"]);

const ROLES: &[Role] = &[
    Role {
        via: Via::Api,
        name: "kubectl-etcd-api",
        description: "--via api: finds etcd through the API and connects directly with your certificates.",
        namespaced_rules: &[READ_PODS_AND_EVENTS, READ_LOGS],
    },
    Role {
        via: Via::ApiPortforward,
        name: "kubectl-etcd-api-portforward",
        description: "--via api-portforward: connects through the API server with your certificates.",
        namespaced_rules: &[READ_PODS_AND_EVENTS, READ_LOGS, FORWARD],
    },
    Role {
        via: Via::ApiExec,
        name: "kubectl-etcd-api-exec",
        description: "--via api-exec: runs etcdctl in the etcd pods, and forwards their metrics port. Anyone who can exec \
                   into those pods can read every Secret in the cluster.",
        namespaced_rules: &[READ_PODS_AND_EVENTS, READ_LOGS, EXEC_AND_FORWARD],
    },
    Role {
        via: Via::ApiHelper,
        name: "kubectl-etcd-api-helper",
        description: "--via api-helper and kubectl etcd-replace: creates a privileged pod. Anyone who \
                   can create one has root access to every node.",
        namespaced_rules: &[
            rule(&["pods"], &["get", "list", "create", "delete"]),
            // A ConfigMap delivers the helper's binary to the pod.
            rule(&["configmaps"], &["get", "create", "update", "delete"]),
            rule(&["events"], &["get", "list"]),
            READ_LOGS,
            EXEC_AND_FORWARD,
        ],
    },
];

const CHANGE_REPLICA: [Rule; 2] = [
    rule(&["pods", "pods/ephemeralcontainers"], &["patch"]),
    EXEC_AND_FORWARD,
];
/// For an image without a shell, a second pod copies the node helper from a ConfigMap.
const COPY_HELPER: [Rule; 3] = [
    rule(&["pods"], &["create", "delete"]),
    rule(&["configmaps"], &["create", "update", "delete"]),
    READ_LOGS,
];

/// The verbs and resources with which a pod of a StatefulSet is changed.
pub(crate) fn stateful_set_changes(
    copies_helper: bool,
) -> impl Iterator<Item = (&'static str, &'static str)> {
    let rules = CHANGE_REPLICA
        .iter()
        .chain(COPY_HELPER.iter().filter(move |_| copies_helper));
    rules.flat_map(|rule| {
        rule.resources
            .iter()
            .flat_map(|resource| rule.verbs.iter().map(|verb| (*verb, *resource)))
    })
}

/// Returns the Role that checks and repairs a StatefulSet, as YAML.
pub fn stateful_set_role(namespace: &str) -> String {
    let mut text = format!(
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata:\n  name: kubectl-etcd\n  namespace: {namespace:?}\nrules:\n\
         - apiGroups: [apps]\n  resources: [statefulsets]\n  verbs: [get, list]\n"
    );
    let read = [
        READ_PODS_AND_EVENTS,
        rule(
            &[
                "services",
                "persistentvolumeclaims",
                "configmaps",
                "secrets",
            ],
            &["get"],
        ),
    ];
    for rules in [&read[..], &CHANGE_REPLICA, &COPY_HELPER] {
        write_rules(&mut text, rules);
    }
    text
}

/// Returns the ClusterRoles of one access method, or of all, as YAML documents.
pub fn cluster_roles(only: Option<Via>) -> String {
    let mut text = String::new();
    for role in ROLES {
        if only.is_some_and(|only| only != role.via) {
            continue;
        }
        let _ = write!(
            text,
            "---\n# {}\n# Bind it for the whole cluster:\n#   kubectl create clusterrolebinding {name} \
             --clusterrole={name} --user=NAME\n",
            role.description,
            name = role.name
        );
        write_cluster_role(&mut text, role.name, NODES);
        let name = format!("{}-pods", role.name);
        let _ = write!(
            text,
            "---\n# Bind this part only in the namespace of the etcd pods (openshift-etcd on \
             OpenShift):\n#   kubectl \
             create rolebinding {name} -n kube-system --clusterrole={name} --user=NAME\n"
        );
        write_cluster_role(&mut text, &name, role.namespaced_rules);
    }
    text
}

fn write_cluster_role(text: &mut String, name: &str, rules: &[Rule]) {
    let _ = write!(
        text,
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata:\n  name: {name}\nrules:\n"
    );
    write_rules(text, rules);
}

fn write_rules(text: &mut String, rules: &[Rule]) {
    for rule in rules {
        let _ = writeln!(
            text,
            "- apiGroups: [\"\"]\n  resources: [{}]\n  verbs: [{}]",
            rule.resources.join(", "),
            rule.verbs.join(", ")
        );
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::rbac::v1::ClusterRole;

    use super::*;

    #[test]
    fn every_document_is_a_cluster_role() {
        let text = cluster_roles(None);
        let documents: Vec<&str> = text
            .split("---\n")
            .filter(|text| !text.is_empty())
            .collect();
        assert_eq!(documents.len(), 2 * ROLES.len());
        for document in documents {
            let role: ClusterRole = serde_saphyr::from_str(document).unwrap();
            assert!(!role.rules.unwrap_or_default().is_empty(), "{document}");
        }
        let one = cluster_roles(Some(Via::ApiExec));
        assert!(one.contains("pods/exec") && !one.contains("configmaps"));
    }
}
