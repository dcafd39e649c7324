// SPDX-License-Identifier: Apache-2.0

//! The errors of a helper pod, with a hint for each.

use base::error::{Explain, Kind};

use crate::KubeError;

#[derive(Debug, thiserror::Error)]
pub enum HelperPodError {
    #[error(transparent)]
    Api(#[from] KubeError),
    #[error("no permission to {verb} {what} in namespace {namespace}: {message}")]
    Forbidden {
        /// The RBAC verb, such as `create`.
        verb: &'static str,
        /// The RBAC resource, such as `pods/exec`.
        what: &'static str,
        namespace: String,
        message: String,
    },
    #[error("the cluster does not admit a helper pod on node {node}: {message}")]
    NotAdmitted { node: String, message: String },
    #[error(
        "the admission plugin AlwaysPullImages makes node {node} pull {image} before the helper may run"
    )]
    AlwaysPull { node: String, image: String },
    #[error("the image {image} is not on node {node} ({why})")]
    NoImage {
        node: String,
        image: String,
        why: String,
    },
    #[error("node {node} lacks a path that the helper pod needs: {why}")]
    MissingPath { node: String, why: String },
    #[error("the kubelet of node {node} did not start the helper pod within {seconds} s: {last}")]
    NotStarted {
        node: String,
        seconds: u64,
        /// The last state or error that was observed.
        last: String,
    },
    #[error(
        "the kubelet of node {node} did not pick up the helper pod within {seconds} s: it is not \
         running, or cannot reach the API server"
    )]
    NotPickedUp { node: String, seconds: u64 },
    /// The connection from the API server to the kubelet failed.
    #[error("the kubelet of node {node} is unreachable: {message}")]
    KubeletUnreachable { node: String, message: String },
    /// A request timed out, or the connection was lost before the response was complete.
    #[error("the helper pod on node {node} did not respond, or the connection to it was lost")]
    NoResponse { node: String },
    #[error("the helper pod on node {node} still exists {seconds} s after it was deleted")]
    NotRemoved { node: String, seconds: u64 },
    #[error("the helper pod on node {node} exited: {why}")]
    Ended { node: String, why: String },
}

impl HelperPodError {
    /// Classifies a failed request to `verb` the resource `what`.
    pub(super) fn from_request(
        error: KubeError,
        verb: &'static str,
        what: &'static str,
        namespace: &str,
        node: &str,
    ) -> Self {
        match error {
            KubeError::Answered {
                code: 403, message, ..
            } if is_rbac_denial(&message) => Self::Forbidden {
                verb,
                what,
                namespace: namespace.to_owned(),
                message,
            },
            // The API server's proxy to the kubelet reports "error dialing backend" (kubernetes
            // pkg/registry/core/pod/rest/subresources.go).
            KubeError::Answered {
                code: 500..=504,
                message,
                ..
            } if message.contains("error dialing backend") => Self::KubeletUnreachable {
                node: node.to_owned(),
                message,
            },
            KubeError::Answered {
                code: 403 | 422 | 400,
                message,
                ..
            } => Self::NotAdmitted {
                node: node.to_owned(),
                message,
            },
            other => Self::Api(other),
        }
    }

    /// Whether the response was missing or incomplete, so that a retry may succeed.
    pub fn is_unanswered(&self) -> bool {
        matches!(
            self,
            Self::Api(KubeError::TimedOut { .. }) | Self::NoResponse { .. }
        )
    }
}

/// Matches `User "x" cannot create resource "pods" in API group "" in the namespace "y"`. Pod Security
/// and quotas also respond with 403, but with other messages.
pub(super) fn is_rbac_denial(message: &str) -> bool {
    message.contains("cannot ") && message.contains(" resource ")
}

impl Explain for HelperPodError {
    fn kind(&self) -> Kind {
        match self {
            Self::Api(error) => error.kind(),
            Self::KubeletUnreachable { .. }
            | Self::NoResponse { .. }
            | Self::NotRemoved { .. }
            | Self::Ended { .. } => Kind::Failed,
            _ => Kind::Refused,
        }
    }

    fn hint(&self) -> Option<String> {
        const NO_POD: &str =
            "Use `--ssh 'USER@{address}'` or, on the node, `--via local`, which need no helper pod";
        Some(match self {
            Self::Api(error) => return error.hint(),
            Self::Ended { .. } => return None,
            Self::Forbidden { .. } => "Print the roles that each access method needs:\n  kubectl etcd-health --rbac".to_owned(),
            // PodSecurityPolicy exists up to Kubernetes 1.24. The wording depends on the release.
            Self::NotAdmitted { message, .. }
                if message.contains("PodSecurityPolicy")
                    || message.contains("pod security policy") =>
            {
                format!("{NO_POD}. Otherwise, find a policy that allows privileged pods (`kubectl get psp`), \
                     and bind this role to your account:\n  kubectl -n kube-system create role privileged \
                     --verb=use --resource=podsecuritypolicies.policy --resource-name=POLICY")
            }
            Self::NotAdmitted { message, .. } if message.contains("PodSecurity") => format!(
                "{NO_POD}. Otherwise, allow privileged pods:\n  kubectl label namespace kube-system \
                 pod-security.kubernetes.io/enforce=privileged --overwrite"),
            Self::NotAdmitted { .. } => format!("{NO_POD}. Otherwise, exempt the namespace kube-system from that policy."),
            Self::AlwaysPull { .. } | Self::NoImage { .. } => format!(
                "{NO_POD}. Otherwise, name an image that the node can pull with `--helper-image IMAGE`. \
                 Any image works, even one without a shell."),
            Self::MissingPath { .. } => "Check on the node why the path is missing; a file system may not be \
                 mounted. If etcd's data is permanently lost, or the path is that of `node --aside-dir`, \
                 create an empty directory with mode 700.".to_owned(),
            Self::NotStarted { node, .. } => format!("{NO_POD}. To find out why the pod did not start, run:\n  kubectl describe node {node}"),
            Self::KubeletUnreachable { .. } | Self::NoResponse { .. } | Self::NotRemoved { .. } =>
                "Completed steps are kept. Before you resume, check the kubelet on the node:\n  \
                 systemctl status kubelet".to_owned(),
            Self::NotPickedUp { .. } => format!(
                "Since kubeadm 1.33, a kubelet loses its API server when the etcd member on its node \
                 fails. {NO_POD}. The kubelet must be running; check that on the node:\n  systemctl status kubelet"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(code: u16, message: &str) -> KubeError {
        KubeError::Answered {
            server: "s".to_owned(),
            what: "w".to_owned(),
            code,
            reason: "Forbidden".to_owned(),
            message: message.to_owned(),
        }
    }

    #[test]
    fn rbac_denials_and_admission_failures_are_distinguished() {
        let classify = |message: &str| {
            HelperPodError::from_request(
                answered(403, message),
                "create",
                "pods",
                "kube-system",
                "n1",
            )
        };
        let rbac = classify(
            "pods is forbidden: User \"jane\" cannot create resource \"pods\" in API group \"\" in \
             the namespace \"kube-system\"",
        );
        assert!(matches!(rbac, HelperPodError::Forbidden { .. }));
        let security = classify(
            "pods \"x\" is forbidden: violates PodSecurity \"restricted:latest\": privileged",
        );
        assert!(matches!(security, HelperPodError::NotAdmitted { .. }));
        assert!(security.hint().unwrap().contains("enforce=privileged"));
        for policy in [
            "pods \"x\" is forbidden: PodSecurityPolicy: unable to admit pod: []",
            "pods \"x\" is forbidden: unable to validate against any pod security policy: []",
        ] {
            let hint = classify(policy).hint().unwrap();
            assert!(hint.contains("podsecuritypolicies.policy"), "{hint}");
        }
        let dial = answered(
            500,
            "error dialing backend: dial tcp 10.0.0.1:10250: connection refused",
        );
        let unreachable =
            HelperPodError::from_request(dial, "create", "pods/exec", "kube-system", "n1");
        assert!(
            unreachable
                .hint()
                .unwrap()
                .contains("systemctl status kubelet")
        );
        let other = HelperPodError::from_request(answered(500, "x"), "create", "pods", "a", "b");
        assert!(matches!(other, HelperPodError::Api(_)));
    }
}
