// SPDX-License-Identifier: Apache-2.0

//! Names the kubeconfig context in printed commands, which may be run after `kubectl config use-context` or in
//! another shell.

use std::path::PathBuf;

use super::Environment;
use super::merge::{has_non_etcd_flag, is_true};
use crate::access::args::AccessArgs;

/// Returns flags that select what `args` and `environment` select now, whichever context is current.
pub(super) fn flags_with_context(
    args: &AccessArgs,
    environment: &Environment,
    context: &str,
) -> Vec<String> {
    let mut named = args.clone();
    named.kube.context = Some(context.to_owned());
    // kubeadm, k3s and RKE2 give every cluster the same context name, so the file matters too. The flag takes no list.
    let files = environment.get("KUBECONFIG").map(std::env::split_paths);
    if named.kube.kubeconfig.is_none()
        && let [file] = &Vec::from_iter(files.into_iter().flatten())[..]
    {
        named.kube.kubeconfig = std::path::absolute(file).ok();
    }
    // `--context` disables etcdctl's variables, so those that are in effect become flags.
    if !has_non_etcd_flag(args) {
        let etcd = &mut named.etcd;
        for (flag, variable) in [
            (&mut etcd.cacert, "ETCDCTL_CACERT"),
            (&mut etcd.cert, "ETCDCTL_CERT"),
            (&mut etcd.key, "ETCDCTL_KEY"),
        ] {
            if flag.is_none() {
                *flag = environment.get(variable).map(PathBuf::from);
            }
        }
        if etcd.user.is_none() {
            etcd.user = environment.get("ETCDCTL_USER").map(str::to_owned);
        }
        if etcd.endpoints.is_empty() {
            let exported = environment.get("ETCDCTL_ENDPOINTS");
            etcd.endpoints.extend(exported.map(str::to_owned));
        }
        let insecure = environment.get("ETCDCTL_INSECURE_SKIP_TLS_VERIFY");
        etcd.insecure_skip_tls_verify |= insecure.is_some_and(is_true);
    }
    named.to_flags()
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn the_flags_replace_the_variables_that_they_disable() {
        let flags = |args: &AccessArgs, kubeconfig| {
            let environment = Environment::from_pairs([
                ("KUBECONFIG", kubeconfig),
                ("ETCDCTL_CACERT", "/ca"),
                ("ETCDCTL_USER", "root:s3cret"),
            ]);
            flags_with_context(args, &environment, "my prod").join(" ")
        };
        let mut args = AccessArgs::default();
        assert_eq!(
            flags(&args, "/prod"),
            "--cacert /ca --user root --kubeconfig /prod --context 'my prod'"
        );
        args.ssh.push("{address}".parse().unwrap());
        assert_eq!(flags(&args, "/a:/b"), "--context 'my prod' --ssh {address}");
    }
}
