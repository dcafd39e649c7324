// SPDX-License-Identifier: Apache-2.0

//! Classifies the errors of the Kubernetes API, and keeps credentials out of their messages.

use std::error::Error;

use base::error::{Explain, Kind};
use kube::client::{AuthError, UpgradeConnectionError};
use kube::config::KubeconfigError;

/// A failure to use the Kubernetes API. `what` describes the request.
#[derive(Debug, thiserror::Error)]
pub enum KubeError {
    #[error("the kubeconfig has no context named \"{name}\"")]
    UnknownContext { name: String, known: Vec<String> },
    #[error("the kubeconfig has no current context")]
    NoCurrentContext { known: Vec<String> },
    #[error("the kubeconfig {file} cannot be used: {why}")]
    Kubeconfig { file: String, why: String },
    #[error("no kubeconfig or in-cluster credentials were found")]
    NoKubeconfig,
    #[error("no credentials for the API server {server}: {why}")]
    NoCredentials {
        server: String,
        /// This never quotes text that could contain a token.
        why: String,
    },
    #[error("the API server {server} is unreachable: {why}")]
    Unreachable { server: String, why: String },
    /// The API server responded with an HTTP error status.
    #[error(
        "the API server {server} rejected the request for {what} with {code} {reason}: {message}"
    )]
    Answered {
        server: String,
        what: String,
        code: u16,
        /// The status reason, such as "Forbidden".
        reason: String,
        message: String,
    },
    #[error("the API server {server} is running, but cannot reach etcd")]
    NoEtcd { server: String },
    /// A cloud provider runs etcd, so there is nothing to check.
    #[error("the control plane is managed by {provider}")]
    Managed { provider: &'static str },
    #[error("the API server {server} did not finish {what} within {seconds} s")]
    TimedOut {
        server: String,
        what: String,
        seconds: u64,
    },
    #[error("the request to the API server {server} for {what} failed: {why}")]
    Other {
        server: String,
        what: String,
        why: String,
    },
}

impl KubeError {
    /// The [`Explain::id`] of [`Self::Managed`].
    pub const MANAGED: &str = "managed";

    pub(crate) fn from_kubeconfig(file: &str, error: &KubeconfigError) -> Self {
        let why = match error {
            // The parser's message quotes the surrounding lines, which can contain tokens and keys.
            KubeconfigError::Parse(error) => match error.location() {
                Some(location) => format!("line {} is not valid", location.line()),
                None => "it is not a kubeconfig".to_owned(),
            },
            _ => root_cause(error),
        };
        Self::Kubeconfig {
            file: file.to_owned(),
            why,
        }
    }

    pub(crate) fn from_request(server: &str, what: &str, error: &kube::Error) -> Self {
        let server = server.to_owned();
        let what = what.to_owned();
        // Any request can have an authentication error among its causes, as tokens expire.
        let mut causes = std::iter::successors(Some(error as &dyn Error), |&error| error.source());
        if let Some(error) = causes.find_map(|error| error.downcast_ref::<AuthError>()) {
            // kube's own text has the plugin's command, variables and output, all of which can be secret.
            let why = match error {
                AuthError::AuthExecStart(why) => format!("{PLUGIN} cannot be started: {why}"),
                AuthError::AuthExecRun { out, .. } => format!("{PLUGIN} {}", exit_reason(out)),
                AuthError::AuthExecParse(_) | AuthError::ExecPluginFailed => {
                    format!("{PLUGIN} returned no credentials")
                }
                other => other.to_string(),
            };
            return Self::NoCredentials { server, why };
        }
        match error {
            kube::Error::Api(status) => Self::Answered {
                server,
                what,
                code: status.code,
                reason: status.reason.clone(),
                message: status.message.clone(),
            },
            kube::Error::Service(_) | kube::Error::HyperError(_) => Self::Unreachable {
                server,
                why: root_cause(error),
            },
            // kube does not expose the response body of a refused exec or port-forward.
            kube::Error::UpgradeConnection(UpgradeConnectionError::ProtocolSwitch(status)) => {
                let code = status.as_u16();
                let message = match code {
                    401 => "not logged in",
                    403 => "permission denied",
                    404 => "there is no such pod",
                    400 => "the container is not running or does not exist",
                    500 => "the kubelet rejected the request or is not responding",
                    502..=504 => "the node's kubelet is unreachable",
                    _ => "refused",
                };
                Self::Answered {
                    server,
                    what,
                    code,
                    reason: status.canonical_reason().unwrap_or_default().to_owned(),
                    message: message.to_owned(),
                }
            }
            // The proxy's URL may hold a password.
            kube::Error::ProxyProtocolUnsupported { proxy_url }
            | kube::Error::ProxyProtocolDisabled { proxy_url, .. } => Self::Other {
                server,
                what,
                why: format!(
                    "the proxy scheme {}:// is not supported",
                    proxy_url.scheme_str().unwrap_or_default()
                ),
            },
            _ => Self::Other {
                server,
                what,
                why: root_cause(error),
            },
        }
    }

    /// Whether the error comes from a working API server: a 4xx status, or a provider-managed control plane.
    /// Status 429 does not count, because it only asks the client to slow down.
    pub fn is_rejection(&self) -> bool {
        matches!(self, Self::Answered { code, .. } if (400..500).contains(code) && *code != 429)
            || matches!(self, Self::Managed { .. })
    }

    /// Whether this is a `/readyz` response in which an etcd check failed
    /// (`[-]etcd failed: reason withheld`, or `etcd-readiness` from 1.26).
    pub(crate) fn is_etcd_check_failure(&self) -> bool {
        matches!(self, Self::Answered { message, .. } if message.contains("[-]etcd"))
    }

    /// Whether a retry may succeed, as after an etcd election or a load balancer's failover.
    pub fn is_transient(&self) -> bool {
        match self {
            // A certificate error is permanent.
            Self::Unreachable { why, .. } => !why.contains("certificate"),
            // A server that has just started may not have loaded the roles that its bindings name.
            Self::Answered {
                code: 403, message, ..
            } => message.contains("RBAC: ") && message.contains(" not found"),
            Self::Answered { code, .. } => matches!(code, 429 | 500 | 502 | 503 | 504),
            Self::NoEtcd { .. } => true,
            _ => false,
        }
    }
}

/// The term for an exec plugin in messages.
pub(super) const PLUGIN: &str = "the credential plugin";

/// Describes a plugin's failure with the last line of its stderr. Its stdout may hold a token.
pub(super) fn exit_reason(output: &std::process::Output) -> String {
    let stderr = String::from_utf8_lossy(&output.stderr);
    let last = stderr.lines().rfind(|line| !line.trim().is_empty());
    let last = last.map(|line| format!(": {}", line.trim()));
    format!("failed with {}{}", output.status, last.unwrap_or_default())
}

/// Returns the innermost cause, which kube's outer messages only repeat.
fn root_cause(error: &(dyn Error + 'static)) -> String {
    let mut last = error;
    while let Some(inner) = last.source() {
        last = inner;
    }
    let text = last.to_string();
    if text.contains("close_notify")
        || text == "tls handshake eof"
        || text == "connection closed before message completed"
    {
        return "the connection was closed immediately, possibly by a load balancer with no healthy backend"
            .to_owned();
    }
    // rustls and others end some texts with a link to their own manual.
    text.split(": https://docs.rs/")
        .next()
        .unwrap_or(&text)
        .to_owned()
}

impl Explain for KubeError {
    fn kind(&self) -> Kind {
        match self {
            Self::UnknownContext { .. }
            | Self::NoCurrentContext { .. }
            | Self::Kubeconfig { .. }
            | Self::NoKubeconfig => Kind::Usage,
            _ => Kind::Unknown,
        }
    }

    fn id(&self) -> Option<&'static str> {
        match self {
            Self::Managed { .. } => Some(Self::MANAGED),
            Self::NoCredentials { .. } | Self::Answered { code: 401, .. } => Some("login-required"),
            Self::Answered { code: 403, .. } => Some("api-forbidden"),
            Self::Unreachable { .. } | Self::TimedOut { .. } => Some("api-unreachable"),
            Self::NoEtcd { .. } => Some("api-without-etcd"),
            _ => None,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::UnknownContext { known, .. } | Self::NoCurrentContext { known } => {
                Some(if known.is_empty() {
                    "it has no contexts; specify another file with `--kubeconfig FILE`"
                        .to_owned()
                } else {
                    format!(
                        "its contexts are {}; choose one with `--context NAME`",
                        known.join(", ")
                    )
                })
            }
            Self::Kubeconfig { .. } => Some("specify a valid kubeconfig with `--kubeconfig FILE`".to_owned()),
            Self::NoKubeconfig => Some("specify one with `--kubeconfig FILE`. A control-plane node has one in /etc/kubernetes/admin.conf, /etc/rancher/k3s/k3s.yaml or /etc/rancher/rke2/rke2.yaml. Commands that only need etcd also work with `--ssh` or `--endpoints`".to_owned()),
            Self::NoCredentials { .. } => Some("log in so that `kubectl get nodes` works, or choose another user with `--kube-user`".to_owned()),
            Self::Answered { code: 401, .. } => Some(
                "your credentials may have expired. Log in again, or choose another user with \
                 `--kube-user`. If the cluster's certificates have expired, `--ssh USER@ADDRESS` for a \
                 control-plane node prints how to renew them"
                    .to_owned(),
            ),
            Self::Answered { code: 403, .. } => Some("print the permissions that each access method needs:\n  kubectl etcd-health --rbac".to_owned()),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn only_a_failed_check_blames_etcd() {
        let answered = |message: &str| KubeError::Answered {
            server: "https://a".to_owned(),
            what: "its readiness".to_owned(),
            code: 500,
            reason: String::new(),
            message: message.to_owned(),
        };
        let lines = "[+]ping ok\n[-]etcd failed: reason withheld\nreadyz check failed";
        assert!(answered(lines).is_etcd_check_failure());
        assert!(!answered("[+]etcd ok\n[-]poststarthook/x failed").is_etcd_check_failure());
    }

    #[test]
    fn a_failed_login_repeats_no_secret() {
        let mut command = Command::new("sh");
        command.args([
            "-c",
            "echo token-1; echo expired >&2; exit 3",
            "--secret=two",
        ]);
        command.env("SECRET", "three");
        let error = AuthError::AuthExecRun {
            cmd: format!("{command:?}"),
            out: Box::new(command.output().unwrap()),
        };
        let boxed: Box<dyn Error + Send + Sync> = Box::new(error);
        let error = KubeError::from_request("https://a", "the nodes", &kube::Error::Service(boxed));
        assert!(
            matches!(error, KubeError::NoCredentials { .. }),
            "{error:?}"
        );
        assert!(!error.is_transient());
        let shown = format!("{error} {error:?}");
        assert!(shown.contains("exit status: 3: expired"), "{shown}");
        for secret in ["token-1", "two", "three"] {
            assert!(!shown.contains(secret), "{shown}");
        }
    }
}
