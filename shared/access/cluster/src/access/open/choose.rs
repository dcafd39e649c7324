// SPDX-License-Identifier: Apache-2.0

//! Chooses the access method from the flags, the environment and the available files.

use base::error::ShownError;
use model::Via;

use crate::access::Origin;

/// The inputs that decide the access method.
#[derive(Clone, Copy, Debug)]
pub struct MethodInputs {
    /// The method given with `--via`.
    pub forced: Option<Via>,
    /// Where the endpoints were set, if anywhere. `docker` and `ssh` say the same of their hosts.
    pub endpoints: Origin,
    pub docker: Origin,
    pub ssh: Origin,
    pub talos: Origin,
    /// Whether a kubectl flag was given.
    pub has_kube_flags: bool,
    /// Whether there is a kubeconfig with a current context, or a service account.
    pub has_kubeconfig: bool,
    /// Whether this machine has an etcd installation.
    pub has_local_etcd: bool,
}

/// Returns the method given with `--via`, or else the first in `precedence` that applies, and the reason.
pub fn choose(inputs: &MethodInputs) -> Result<(Via, &'static str), ShownError> {
    if let Some(via) = inputs.forced {
        return Ok((via, "it was requested"));
    }
    let in_file = "the context's settings file selects it";
    #[rustfmt::skip]
    let precedence = [
        (inputs.ssh == Origin::Flag, Via::Ssh, "--ssh is given"),
        (inputs.endpoints == Origin::Flag, Via::Endpoints, "--endpoints is given"),
        (inputs.docker == Origin::Flag, Via::Docker, "a Docker flag is given"),
        (inputs.endpoints == Origin::Environment, Via::Endpoints, "ETCDCTL_ENDPOINTS is set"),
        (inputs.talos == Origin::ContextFile, Via::Talos, in_file),
        (inputs.ssh == Origin::ContextFile, Via::Ssh, in_file),
        (inputs.endpoints == Origin::ContextFile, Via::Endpoints, in_file),
        (inputs.docker == Origin::ContextFile, Via::Docker, in_file),
        (inputs.has_kube_flags, Via::Api, "a kubectl flag is given"),
        (inputs.has_local_etcd, Via::Local, "etcd is installed on this machine"),
        (inputs.has_kubeconfig, Via::Api, "there is a kubeconfig or a service account"),
    ];
    precedence
        .into_iter()
        .find_map(|(applies, via, reason)| applies.then_some((via, reason)))
        .ok_or_else(|| {
            ShownError::usage("cannot find an etcd cluster")
            .caused_by("there are no access flags, no ETCDCTL_ENDPOINTS, no kubeconfig with a \
                        current context, and no etcd files on this machine")
            .with_hint(
                "use `--kubeconfig FILE`, `--ssh USER@HOST`, `--endpoints URL,…` with `--cacert --cert --key`, \
                     `--docker-host URL`, `--talosconfig FILE`, or `--via local` on a node",
            )
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_applicable_method_is_chosen() {
        use Origin::{ContextFile, Environment, Flag, Unset};
        let cases = [
            (Flag, Flag, true, true, Some(Via::Endpoints)),
            (Environment, Flag, false, true, Some(Via::Docker)),
            (Environment, Unset, false, true, Some(Via::Endpoints)),
            (Unset, ContextFile, true, true, Some(Via::Docker)),
            (Unset, Unset, true, true, Some(Via::Api)),
            (Unset, Unset, false, true, Some(Via::Local)),
            (Unset, Unset, false, false, None),
        ];
        for (endpoints, docker, kube_flags, local_files, want) in cases {
            let inputs = MethodInputs {
                forced: None,
                ssh: Unset,
                talos: Unset,
                endpoints,
                docker,
                has_kube_flags: kube_flags,
                has_kubeconfig: kube_flags,
                has_local_etcd: local_files,
            };
            assert_eq!(choose(&inputs).ok().map(|(via, _)| via), want, "{inputs:?}");
        }
    }
}
