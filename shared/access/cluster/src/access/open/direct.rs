// SPDX-License-Identifier: Apache-2.0

//! The access methods that connect directly to etcd: `--endpoints` and `--docker-host`.

use base::error::ShownError;
use tokio::sync::mpsc;

use super::Access;
use super::kube_task::receiver_with;
use super::opener::{Opener, ProcessReceiver};
use crate::access::nodes::{SourceResult, message_with_source};
use crate::access::settings::{Origin, endpoints, override_tls};
use crate::access::source::docker;

impl Opener {
    /// Uses the endpoints that the user gave as the `seeds`, which are the ones to probe first.
    pub(super) async fn open_endpoints(mut self) -> Result<Access, ShownError> {
        let mut seeds = endpoints::seeds(&self.settings)?;
        if seeds.is_empty() {
            return Err(
                ShownError::usage("`--via endpoints` needs endpoints").with_hint(
                    "add `--endpoints https://HOST:2379,…`. ETCDCTL_ENDPOINTS is ignored if you pass \
                     Kubernetes, ssh or Docker flags",
                ),
            );
        }
        let source = match (self.settings.endpoints_origin, &self.context) {
            (Origin::Environment, _) => "the environment (ETCDCTL_ENDPOINTS)".to_owned(),
            // Name the settings file, because contexts of this name in all kubeconfigs share it.
            (Origin::ContextFile, Some(context)) => {
                format!("the settings file of the context {}", context.name)
            }
            _ => "the --endpoints flag".to_owned(),
        };
        let tls = self.given_tls.clone();
        self.named.endpoints.clone_from(&seeds);
        let (config_sender, mut configs) = mpsc::unbounded_channel();
        let processes = self.query_engines(&config_sender, /* nodes */ &[], &seeds)?;
        drop(config_sender);
        // The members on a single engine may be in a private network, and the engine then provides the routes.
        if self.settings.docker_hosts.len() <= 1 {
            let first = tokio::time::timeout(
                self.settings.dial_timeout * super::opener::LOGIN_TIMEOUT_FACTOR,
                configs.recv(),
            )
            .await;
            // The member that the user named may be down.
            if let Ok(Some(container)) = first
                && !self.settings.nodes.has_plain_routes()
            {
                seeds.extend(container.endpoints);
            }
        }
        Ok(Access {
            processes: processes.unwrap_or_else(|| receiver_with([])),
            kubernetes: self.kubernetes_in_background(),
            ..self.build_access(source, seeds, tls, /* cached */ None)
        })
    }

    /// Finds the endpoints and certificates in the etcd containers of Docker engines.
    pub(super) async fn open_docker(mut self) -> Result<Access, ShownError> {
        if self.settings.docker_hosts.is_empty() && self.settings.docker_context.is_none() {
            return Err(ShownError::usage("`--via docker` needs an engine")
                .with_hint("specify one with `--docker-host URL` or `--docker-context NAME`"));
        }
        // A pattern such as `ssh://{address}` needs the nodes from Kubernetes or from the cache.
        let has_pattern = self.settings.has_docker_pattern();
        let known = self.known_nodes(has_pattern).await?;
        let (config_sender, mut config_receiver) = mpsc::unbounded_channel();
        let processes = self.query_engines(&config_sender, &known.nodes, /* seeds */ &[])?;
        let processes = processes.unwrap_or_else(|| receiver_with([]));
        // Drop this sender, so that the channel closes when the last engine has finished.
        drop(config_sender);
        let (seeds, tls) =
            docker::collect_endpoints(&mut config_receiver, self.settings.dial_timeout).await;
        if seeds.is_empty() && known.cached.is_none() {
            let mut error = ShownError::unknown("no etcd container was found on any Docker engine");
            if has_pattern && known.nodes.is_empty() {
                error = error.caused_by("Kubernetes lists no etcd node");
            }
            return Err(self.explain_engine_failures(error, processes).await);
        }
        let tls = override_tls(tls.unwrap_or_default(), &self.given_tls);
        let hosts = Vec::from_iter(self.settings.docker_hosts.iter().map(ToString::to_string));
        let source = match &self.settings.docker_context {
            Some(context) => format!("the Docker context {context}"),
            None => format!("the Docker engines {}", hosts.join(", ")),
        };
        Ok(Access {
            processes,
            kubernetes: known.kubernetes,
            ..self.build_access(source, seeds, tls, known.cached)
        })
    }

    /// Adds each engine's failure to `error`, and a command with which to check an engine.
    async fn explain_engine_failures(
        &self,
        mut error: ShownError,
        mut processes: ProcessReceiver,
    ) -> ShownError {
        while let Some(result) = processes.recv().await {
            if let SourceResult::Missing {
                source_url,
                error: why,
            } = result
            {
                if why.id() == Some(docker::SEVERAL_CLUSTERS) {
                    return why;
                }
                error = error.caused_by(message_with_source(&source_url, &why));
            }
        }
        let explicit_host = self.settings.docker_hosts.iter().find(|h| !h.is_pattern());
        let engine = match (&self.settings.docker_context, explicit_host) {
            (Some(context), _) => format!("--context {context}"),
            (None, Some(host)) => format!("-H {}", host.url),
            (None, None) => "-H URL".to_owned(),
        };
        error.with_hint(format!(
            "check the engine with `docker {engine} ps -a`, or connect to etcd with \
                 `--endpoints`"
        ))
    }
}
