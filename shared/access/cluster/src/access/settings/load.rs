// SPDX-License-Identifier: Apache-2.0

//! Loads the access settings of this process, and derives the Kubernetes client's options from them.

use std::time::Duration;

use base::error::ShownError;
use kubernetes::{KubeOptions, current_context};

use super::context_owner::{self, Purpose};
use super::{ContextFile, Environment, Origin, Settings, targets_kube_context};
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

/// Merges the flags, the environment and the settings file of the kubeconfig context.
pub fn settings(args: &AccessArgs) -> Result<Settings, ShownError> {
    load(args, Purpose::Read)
}

/// Like [`settings`], but fails on any doubt that the settings file describes the context's cluster.
pub fn settings_for_change(args: &AccessArgs) -> Result<Settings, ShownError> {
    load(args, Purpose::Change)
}

fn load(args: &AccessArgs, purpose: Purpose) -> Result<Settings, ShownError> {
    let environment = Environment::from_process();
    // The file is named after the context, and finding the context needs the other settings.
    let without_file = Settings::merge(args, &environment, None)?;
    if !targets_kube_context(args, &environment) {
        return Ok(without_file);
    }
    // A broken default kubeconfig must not stop a user who gave endpoints. `access::open` reports the
    // error if the kubeconfig was named explicitly.
    let context = current_context(&kube_options(&without_file)).ok().flatten();
    let file = match &context {
        Some(context) => ContextFile::load(&context.name)?,
        None => None,
    };
    // A file that leads to the nodes describes the control plane's etcd, and not one in a namespace.
    let file = file.filter(|it| {
        !args.kube.selection().is_hosted()
            || it.ssh.is_empty() && it.docker_hosts.is_empty() && it.endpoints.is_empty()
    });
    let settings = Settings::merge(args, &environment, file.as_ref())?;
    if let Some(context) = &context
        && let Some(path) = ContextFile::path(&context.name)
    {
        context_owner::check(
            &path,
            &addresses_from_file(args, &settings),
            context,
            purpose,
        )?;
    }
    Ok(settings)
}

/// The settings file's addresses, if they select the cluster. A pattern stands for the context's own nodes.
fn addresses_from_file(args: &AccessArgs, settings: &Settings) -> Vec<String> {
    let mut addresses = Vec::new();
    if !args.ssh.is_empty() || settings.endpoints_origin == Origin::Flag {
        return addresses;
    }
    if settings.endpoints_origin == Origin::ContextFile {
        addresses.extend_from_slice(&settings.endpoints);
    }
    let destinations = settings.ssh.iter().filter(|it| !it.is_pattern());
    addresses.extend(destinations.map(ToString::to_string));
    if settings.docker_origin == Origin::ContextFile {
        let engines = settings.docker_hosts.iter().filter(|it| !it.is_pattern());
        addresses.extend(engines.map(ToString::to_string));
    }
    addresses
}
