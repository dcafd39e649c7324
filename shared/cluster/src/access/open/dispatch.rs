// SPDX-License-Identifier: Apache-2.0

//! Selects the access method and opens it.

use std::sync::Arc;

use base::error::ShownError;
use diagnosis::model::Via;
use futures_util::future::LocalBoxFuture;
use kubernetes::{KubeLogin, current_context};

use super::Access;
use super::choose::{MethodInputs, choose};
use super::kube_task::KubeTask;
use super::machines::LocalEtcd;
use super::opener::Opener;
use crate::access::settings::named::unused_note;
use crate::access::source::machine::Search;
use crate::access::{NamedTargets, Origin, Settings, SilentHosts, kube_options};

/// Finds the ways into etcd: the first that applies, or the one forced by `--via`.
pub fn open(settings: Settings) -> LocalBoxFuture<'static, Result<Access, ShownError>> {
    // Each crate that awaits an unboxed future gets its own copy of the code, which is large.
    Box::pin(select_and_open(settings))
}

async fn select_and_open(settings: Settings) -> Result<Access, ShownError> {
    let settings = Arc::new(settings);
    let selection = kube_options(&settings);
    let (context, unusable) = match current_context(&selection) {
        // What the kubeconfig names is another cluster.
        _ if settings.disposable.is_some() => (None, None),
        Ok(context) => (context, None),
        Err(error) if settings.kube_given => return Err(error.into()),
        Err(error) => (None, Some(error)),
    };
    let in_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    let kubeconfig = context.is_some() || in_pod;
    let search = match settings.via {
        Some(Via::Local) => Search::Processes,
        _ if kubeconfig => Search::Distributions,
        _ => Search::Services,
    };
    let tls = settings.tls()?;
    let given = MethodInputs {
        forced: settings.via,
        endpoints: settings.endpoints_origin,
        docker: settings.docker_origin,
        ssh: settings.ssh_origin,
        kube_flags: settings.kube_given,
        kubeconfig,
        local_files: false,
    };
    let local = match choose(&given) {
        // These take precedence over a local etcd and do not use its certificates.
        Ok(Via::Endpoints | Via::Docker | Via::Ssh) => None,
        _ => LocalEtcd::find(&settings, search, &tls).await,
    };
    // A user who cannot read the node's keys goes on to the API server, if there is one.
    let unreadable = local.as_ref().filter(|_| kubeconfig);
    let unreadable = unreadable.and_then(|local| local.tls.clone().err());
    let via = choose(&MethodInputs {
        local_files: local.is_some() && unreadable.is_none(),
        ..given
    });
    let patterns = settings.has_docker_pattern();
    let needs_kubernetes = |via: Via| match via {
        Via::Endpoints | Via::Local => false,
        Via::Docker => patterns,
        Via::Ssh => settings.has_ssh_pattern(),
        _ => true,
    };
    let via = match (via, unusable) {
        (Err(nothing), Some(error)) => {
            let error = ShownError::from(error);
            let whole = nothing.caused_by(error.message());
            let hints = error.hints().iter();
            return Err(hints.fold(whole, |whole, hint| whole.hinted(hint)));
        }
        (Ok(via), Some(error)) if needs_kubernetes(via) => return Err(error.into()),
        (via, _) => via?,
    };
    let by_itself = settings.via.is_none() && !settings.kube_given;
    let passed_over = unreadable.filter(|_| via == Via::Api && by_itself);
    let notes = passed_over.map(|error| {
        format!(
            "{}, so the Kubernetes API is used instead of this machine's files",
            error.message()
        )
    });
    // Kubernetes joins where it was named, or where nothing else was.
    let is_named_directly =
        via == Via::Endpoints || settings.ssh_origin == Origin::Flag && !settings.has_ssh_pattern();
    let ask_kubernetes = kubeconfig && (settings.kube_given || !is_named_directly);
    let wanted = settings.kube_given || needs_kubernetes(via);
    let kube = if ask_kubernetes {
        let namespace = settings.kube.namespace.clone();
        match KubeLogin::load(&selection) {
            Ok(login) => Some(KubeTask::spawn(login, namespace, wanted)),
            Err(error) if wanted => return Err(error.into()),
            Err(_) => None,
        }
    } else {
        None
    };
    let notes = notes.into_iter().chain(unused_note(&settings, via));
    let opener = Opener {
        notes: notes.collect(),
        named: NamedTargets::default(),
        settings,
        tls,
        via,
        context,
        kube,
        silent: SilentHosts::default(),
    };
    match via {
        Via::Endpoints => opener.endpoints(),
        Via::Docker => opener.docker().await,
        Via::Local => opener.local(local).await,
        Via::Ssh => opener.ssh().await,
        _ => opener.api(local).await,
    }
}
