// SPDX-License-Identifier: Apache-2.0

//! Loads the access settings of this process, and derives the Kubernetes client's options from them.

use std::time::Duration;

use base::error::ShownError;
use kubernetes::{KubeOptions, current_context};

use super::context_flags::flags_with_context;
use super::{
    ContextFile, Environment, Origin, Settings, prompt_for_password, targets_kube_context,
};
use crate::access::args::AccessArgs;

/// How long to wait for a slow API server if the nodes are not cached. kubectl's default is no limit.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Returns the options for the Kubernetes client.
pub fn kube_options(settings: &Settings) -> KubeOptions {
    let kube = &settings.kube;
    let request_timeout = kube.request_timeout.unwrap_or(REQUEST_TIMEOUT);
    KubeOptions {
        kubeconfig: kube.kubeconfig.clone(),
        fleet: kube.fleet.clone(),
        context: kube.context.clone(),
        cluster: kube.kube_cluster.clone(),
        user: kube.kube_user.clone(),
        impersonate: kube.as_user.clone(),
        impersonate_groups: kube.as_group.clone(),
        insecure: kube.kube_insecure_skip_tls_verify,
        connect_timeout: Some(settings.dial_timeout),
        request_timeout: (!request_timeout.is_zero()).then_some(request_timeout),
    }
}

/// Like [`settings`], for a command that can change the cluster. See [`Settings::is_for_change`].
pub fn settings_for_change(args: &AccessArgs) -> Result<Settings, ShownError> {
    Ok(Settings {
        is_for_change: true,
        ..settings(args)?
    })
}

/// Merges the flags, the environment and the settings file of the kubeconfig context. Asks for a missing password.
pub fn settings(args: &AccessArgs) -> Result<Settings, ShownError> {
    let (args, environment) = (&prompt_for_password(args)?, Environment::from_process());
    // The file is named after the context, and finding the context needs the other settings.
    let mut settings = Settings::merge(args, &environment, None)?;
    // A broken default kubeconfig must not stop a user who gave endpoints. `access::open` reports the
    // error if the kubeconfig was named explicitly.
    let Ok(Some(context)) = current_context(&kube_options(&settings)) else {
        return Ok(settings);
    };
    let flags = flags_with_context(args, &environment, &context.name);
    if targets_kube_context(args, &environment) {
        // A file that leads to the nodes describes the control plane's etcd, and not one in a namespace.
        let file = ContextFile::load(&context.name)?.filter(|it| {
            !args.kube.selection().is_hosted()
                || it.ssh.is_empty()
                    && it.docker_hosts.is_empty()
                    && it.endpoints.is_empty()
                    && it.talosconfig.is_none()
                    && it.talos_context.is_none()
        });
        settings = Settings::merge(args, &environment, file.as_ref())?;
        if !may_use_local_etcd(&settings) {
            settings.flags.clone_from(&flags);
        }
    }
    settings.flags_with_context = flags;
    // A run reads the kubeconfig repeatedly, and must not follow a `kubectl config use-context` in another terminal.
    settings.kube.context = Some(context.name);
    Ok(settings)
}

/// Whether this machine's etcd is used if there is one. A `--context` would select the Kubernetes API instead.
fn may_use_local_etcd(settings: &Settings) -> bool {
    let origins = [
        settings.endpoints_origin,
        settings.docker_origin,
        settings.ssh_origin,
        settings.talos_origin,
    ];
    settings.via.is_none() && !settings.has_kube_flags && origins == [Origin::Unset; 4]
}
