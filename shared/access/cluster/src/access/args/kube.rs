// SPDX-License-Identifier: Apache-2.0

//! The kubectl flags that select a Kubernetes cluster and user.

use std::path::PathBuf;
use std::time::Duration;

use super::group::push_flag;
use super::parse_duration;

/// kubectl's flags. Its `--user`, `--cluster` and `--insecure-skip-tls-verify` have a `kube-`
/// prefix here, because etcdctl has flags with the same names. One flag therefore never turns off
/// the TLS checks of both etcd and the API server.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Kubernetes access")]
pub struct KubeArgs {
    /// Path to the kubeconfig file to use for CLI requests [env: KUBECONFIG]
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// The name of the kubeconfig context to use
    #[arg(long, value_name = "NAME")]
    pub context: Option<String>,
    /// The namespace of an application's etcd, or of a hosted control plane
    #[arg(short, long, value_name = "NAMESPACE")]
    pub namespace: Option<String>,
    /// The StatefulSet, if the namespace has several that run etcd
    #[arg(long, value_name = "NAME", requires = "namespace")]
    pub statefulset: Option<String>,
    /// Username to impersonate for the operation
    #[arg(long = "as", value_name = "USER")]
    pub as_user: Option<String>,
    /// Group to impersonate for the operation (can be repeated)
    #[arg(long = "as-group", value_name = "GROUP")]
    pub as_group: Vec<String>,
    /// The length of time to wait before giving up on a single server request; 0 means no limit
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub request_timeout: Option<Duration>,
    /// The name of the kubeconfig user to use
    #[arg(long, value_name = "NAME")]
    pub kube_user: Option<String>,
    /// The name of the kubeconfig cluster to use
    #[arg(long, value_name = "NAME")]
    pub kube_cluster: Option<String>,
    /// Do not verify the API server's certificate (etcd's are still verified)
    #[arg(long)]
    pub kube_insecure_skip_tls_verify: bool,
    /// Set when this context is one of many in the same run.
    #[arg(skip)]
    pub fleet: Option<kubernetes::Fleet>,
}

impl KubeArgs {
    pub fn selection(&self) -> kubernetes::Selection {
        kubernetes::Selection {
            namespace: self.namespace.clone(),
            stateful_set: self.statefulset.clone(),
        }
    }

    /// Whether any of these flags was given, other than `--request-timeout`.
    pub fn any_given(&self) -> bool {
        let mut flags = Vec::new();
        self.push_flags(&mut flags);
        !flags.is_empty()
    }

    /// Appends the given flags, except the timeout, for use in a suggested command.
    pub(super) fn push_flags(&self, flags: &mut Vec<String>) {
        if let Some(file) = &self.kubeconfig {
            push_flag(flags, "--kubeconfig", &file.to_string_lossy());
        }
        let string_flags = [
            ("--context", &self.context),
            ("--namespace", &self.namespace),
            ("--statefulset", &self.statefulset),
            ("--as", &self.as_user),
            ("--kube-user", &self.kube_user),
            ("--kube-cluster", &self.kube_cluster),
        ];
        for (flag, value) in string_flags {
            if let Some(value) = value {
                push_flag(flags, flag, value);
            }
        }
        for group in &self.as_group {
            push_flag(flags, "--as-group", group);
        }
        if self.kube_insecure_skip_tls_verify {
            flags.push("--kube-insecure-skip-tls-verify".to_owned());
        }
    }
}
