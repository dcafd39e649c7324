// SPDX-License-Identifier: Apache-2.0

//! The entry point of `access`: chooses the access method ([`Via`]) and calls its function on [`Opener`].

use std::sync::Arc;

use base::error::ShownError;
use base::log;
use futures_util::future::LocalBoxFuture;
use kubernetes::{KubeLogin, current_context};
use model::Via;

use super::Access;
use super::choose::{MethodInputs, choose};
use super::kube_task::KubeTask;
use super::machines::LocalEtcd;
use super::opener::Opener;
use crate::access::settings::context_owner;
use crate::access::settings::named::unused_targets_note;
use crate::access::source::machine::InstallationSearch;
use crate::access::{NamedTargets, Origin, Settings, SilentHosts, kube_options};

/// Opens the access method given with `--via`, or else the first that applies.
pub fn open(settings: Settings) -> LocalBoxFuture<'static, Result<Access, ShownError>> {
    // Each crate that awaits an unboxed future gets its own copy of the code, which is large.
    Box::pin(log::timed(
        "find the members".to_owned(),
        select_and_open(settings),
    ))
}

/// Chooses the method from the settings, the kubeconfig and this machine's files, and opens it.
async fn select_and_open(settings: Settings) -> Result<Access, ShownError> {
    let settings = Arc::new(settings);
    let (context, kubeconfig_error) = match current_context(&kube_options(&settings)) {
        // A rehearsal's temporary cluster is not in the kubeconfig.
        _ if settings.disposable.is_some() => (None, None),
        Ok(context) => (context, None),
        Err(error) if settings.has_kube_flags => return Err(error.into()),
        Err(error) => (None, Some(error)),
    };
    let in_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    let has_kubeconfig = context.is_some() || in_pod;
    // With a kubeconfig, only a distribution's etcd counts. A plain service may be another cluster.
    let search = match settings.via {
        Some(Via::Local) => InstallationSearch::Processes,
        _ if has_kubeconfig => InstallationSearch::Distributions,
        _ => InstallationSearch::Services,
    };
    let tls = settings.load_tls()?;
    let mut inputs = MethodInputs {
        forced: settings.via,
        endpoints: settings.endpoints_origin,
        docker: settings.docker_origin,
        ssh: settings.ssh_origin,
        talos: settings.talos_origin,
        has_kube_flags: settings.has_kube_flags,
        has_kubeconfig,
        has_local_etcd: false,
    };
    // This first choice only decides whether to search this machine for etcd.
    let local = match choose(&inputs) {
        // These take precedence over a local etcd and do not use its certificates.
        Ok((Via::Endpoints | Via::Docker | Via::Ssh | Via::Talos, _)) => None,
        Ok((via, _)) if via != Via::Local && settings.kube.selection().is_hosted() => None,
        _ => LocalEtcd::find(&settings, search, &tls).await,
    };
    let mut local_tls_error = None;
    if let Some(local) = &local {
        match &local.tls {
            // A user who cannot read the node's keys goes on to the API server, if there is one.
            Err(error) if has_kubeconfig => local_tls_error = Some(error.message()),
            _ => inputs.has_local_etcd = true,
        }
    }
    let choice = choose(&inputs).map(|(via, reason)| {
        log::event(format_args!("access method: {via}, because {reason}"));
        via
    });
    // An unusable kubeconfig matters only if no method applies, or the method needs one.
    let via = match (choice, kubeconfig_error.map(ShownError::from)) {
        (Err(no_method), Some(error)) => {
            let combined = no_method.caused_by(error.message());
            Err(error.hints().iter().fold(combined, ShownError::with_hint))
        }
        (Ok(via), Some(error)) if needs_kubernetes(&settings, via) => Err(error),
        (choice, _) => choice,
    }?;
    let fell_back_to_api = via == Via::Api && settings.via.is_none() && !settings.has_kube_flags;
    let mut notes = Vec::new();
    if fell_back_to_api && let Some(why) = local_tls_error {
        notes.push(format!(
            "{why}, so the Kubernetes API is used instead of this machine's files"
        ));
    }
    notes.extend(unused_targets_note(&settings, via));
    if settings.login.is_none() && std::env::var_os("ETCDCTL_USER").is_some_and(|it| !it.is_empty())
    {
        notes.push("ETCDCTL_USER is ignored, because the flags may select another cluster; pass `--user` instead".to_owned());
    }
    let kube_task = match has_kubeconfig && via != Via::Talos {
        true => start_kubernetes(&settings, via)?,
        false => None,
    };
    let opener = Opener {
        notes,
        named: NamedTargets::default(),
        settings,
        given_tls: tls,
        via,
        context: context.clone(),
        kube_task,
        silent_hosts: SilentHosts::default(),
    };
    let access = match via {
        Via::Endpoints => opener.open_endpoints().await,
        Via::Docker => opener.open_docker().await,
        Via::Local => opener.open_local(local).await,
        Via::Ssh => opener.open_ssh().await,
        Via::Talos => Box::pin(opener.open_talos()).await,
        _ => opener.open_api(local).await,
    }?;
    if let Some(context) = &context {
        Box::pin(context_owner::check(&access, context)).await?;
    }
    Ok(access)
}

/// Whether the access method cannot find the nodes without a kubeconfig.
fn needs_kubernetes(settings: &Settings, via: Via) -> bool {
    match via {
        Via::Endpoints | Via::Local | Via::Talos => false,
        Via::Docker => settings.has_docker_pattern(),
        Via::Ssh => settings.has_ssh_pattern(),
        _ => true,
    }
}

/// Starts the Kubernetes query, unless the user named the members directly and gave no kubectl flag.
fn start_kubernetes(settings: &Settings, via: Via) -> Result<Option<KubeTask>, ShownError> {
    let names_ssh_hosts = settings.ssh_origin == Origin::Flag && !settings.has_ssh_pattern();
    let is_named_directly = via == Via::Endpoints || names_ssh_hosts;
    if is_named_directly && !settings.has_kube_flags {
        return Ok(None);
    }
    let is_required = settings.has_kube_flags || needs_kubernetes(settings, via);

    match KubeLogin::load(&kube_options(settings)) {
        Ok(login) => Ok(Some(KubeTask::spawn(
            login,
            settings.kube.selection(),
            is_required,
        ))),
        Err(error) if is_required => Err(error.into()),
        Err(_) => Ok(None),
    }
}
