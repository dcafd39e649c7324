// SPDX-License-Identifier: Apache-2.0

mod machines;

use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use base::human::human_time;
use diagnosis::model::{AccessReport, ProcessObservation, Via};
use futures_util::future::LocalBoxFuture;
use net::TlsMaterial;
use tokio::sync::mpsc;

use super::api::{self, ApiWay};
use super::args::AccessArgs;
use super::choose::{Circumstances, choose};
use super::context_file::ContextFile;
use super::disposable::Loopback;
use super::environment::Environment;
use super::found::{Access, Arrival, Earlier};
use super::kube_task::{DiscoveredNodes, KubeTask, Kubernetes, missing, ready};
use super::named::{Named, unused_note};
use super::settings::{follows_context, overridden};
use super::source::docker::{self, FirstLook};
use super::source::machine::Search;
use super::source::{endpoints, kubernetes};
use super::topology_cache::{CacheKeys, Topology, TopologyCache};
use super::{Origin, Settings, SilentHosts};
use crate::etcd::{Endpoint, StreamFactory};
use crate::kubernetes::{CurrentContext, KubeError, KubeLogin, current_context};

/// How much longer than a member an engine may take to be connected to: a login by ssh and a program
/// to be started there, on a node that may be busy.
const LOGIN: u32 = 3;

/// Merges flags, environment and the context's file.
pub fn settings(args: &AccessArgs) -> Result<Settings, ShownError> {
    let environment = Environment::from_process();
    let bare = Settings::merge(args, &environment, None)?;
    if !follows_context(args, &environment) {
        return Ok(bare);
    }
    // A broken default kubeconfig must not stop someone who gave endpoints; one that was asked
    // for by name is an error below.
    let context = current_context(&kubernetes::selection(&bare))
        .ok()
        .flatten();
    let file = match &context {
        Some(context) => ContextFile::load(&context.name)?,
        None => None,
    };
    Settings::merge(args, &environment, file.as_ref())
}

/// Finds the ways into etcd: the first that applies, or the one forced by `--via`.
pub fn open(settings: Settings) -> LocalBoxFuture<'static, Result<Access, ShownError>> {
    // Each crate that awaits an unboxed future gets its own copy of the code, which is large.
    Box::pin(find_way(settings))
}

async fn find_way(settings: Settings) -> Result<Access, ShownError> {
    let settings = Arc::new(settings);
    let selection = kubernetes::selection(&settings);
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
    let given = Circumstances {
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
        _ => machines::LocalEtcd::find(&settings, search, &tls).await,
    };
    // A user who cannot read the node's keys goes on to the API server, if there is one.
    let unreadable = local.as_ref().filter(|_| kubeconfig);
    let unreadable = unreadable.and_then(|local| local.tls.clone().err());
    let via = choose(&Circumstances {
        local_files: local.is_some() && unreadable.is_none(),
        ..given
    });
    let patterns = settings.names_nodes_engines();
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
        named: Named::default(),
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

struct Opener {
    settings: Arc<Settings>,
    /// The certificates that the user gave.
    tls: TlsMaterial,
    /// The way taken.
    via: Via,
    context: Option<CurrentContext>,
    kube: Option<KubeTask>,
    notes: Vec<String>,
    named: Named,
    /// Tells the engines' side which nodes are not worth waiting for.
    silent: SilentHosts,
}

/// Who tells the nodes.
enum Nodes {
    /// Kubernetes.
    Discovered(Box<DiscoveredNodes>),
    /// An earlier run, with what Kubernetes may still say.
    Earlier(Topology, Option<Kubernetes>),
}

/// The nodes that a pattern in `--ssh` or `--docker-host` stands for.
#[derive(Default)]
struct KnownNodes {
    /// Names and addresses.
    nodes: Vec<(String, String)>,
    kubernetes: Option<Kubernetes>,
    cached: Option<Topology>,
}

type Processes = mpsc::UnboundedReceiver<Arrival<ProcessObservation>>;

impl Opener {
    /// The endpoints as given.
    fn endpoints(mut self) -> Result<Access, ShownError> {
        let seeds = endpoints::seeds(&self.settings)?;
        if seeds.is_empty() {
            return Err(
                ShownError::usage("`--via endpoints` needs endpoints").hinted(
                    "add `--endpoints https://HOST:2379,…`. ETCDCTL_ENDPOINTS is ignored if you pass \
                     Kubernetes, ssh or Docker flags",
                ),
            );
        }
        let source = match (self.settings.endpoints_origin, &self.context) {
            (Origin::Environment, _) => "the environment (ETCDCTL_ENDPOINTS)".to_owned(),
            // Contexts of the same name in other kubeconfigs have the same file.
            (Origin::ContextFile, Some(context)) => {
                format!("the settings file of the context {}", context.name)
            }
            _ => "the --endpoints flag".to_owned(),
        };
        let tls = self.tls.clone();
        self.named.endpoints.clone_from(&seeds);
        let (looks, _) = mpsc::unbounded_channel();
        // Engines that were named beside the endpoints add what they say of the containers.
        let processes = self.engines(&looks, &[], &seeds)?;
        let kubernetes = self.beside();
        self.finish(
            Via::Endpoints,
            source,
            seeds,
            tls,
            processes,
            kubernetes,
            None,
        )
    }

    /// The etcd containers of Docker engines.
    async fn docker(mut self) -> Result<Access, ShownError> {
        if self.settings.docker_hosts.is_empty() && self.settings.docker_context.is_none() {
            return Err(ShownError::usage("`--via docker` needs an engine")
                .hinted("specify one with `--docker-host URL` or `--docker-context NAME`"));
        }
        let patterns = self.settings.names_nodes_engines();
        let KnownNodes {
            nodes,
            kubernetes,
            cached,
        } = self.known_nodes(patterns).await?;
        let (looks, mut first_looks) = mpsc::unbounded_channel();
        let mut processes = self
            .engines(&looks, &nodes, &[])?
            .unwrap_or_else(|| mpsc::unbounded_channel().1);
        drop(looks);
        let (seeds, tls) = docker::first(&mut first_looks, self.settings.dial_timeout).await;
        if seeds.is_empty() && cached.is_none() {
            // Nothing came: say why, engine by engine.
            let mut error = ShownError::unknown("no etcd container was found on any Docker engine");
            if patterns && nodes.is_empty() {
                error = error.caused_by("Kubernetes lists no etcd node");
            }
            while let Some(arrival) = processes.recv().await {
                if let Arrival::Missing { place, error: why } = arrival {
                    let text = why.message();
                    let text = if text.contains(&place) {
                        text.to_owned()
                    } else {
                        format!("{place}: {text}")
                    };
                    error = error.caused_by(text);
                }
            }
            let named = self.settings.docker_hosts.iter().find(|h| !h.is_pattern());
            let engine = match (&self.settings.docker_context, named) {
                (Some(context), _) => format!("--context {context}"),
                (None, Some(host)) => format!("-H {}", host.url),
                (None, None) => "-H URL".to_owned(),
            };
            return Err(error.hinted(format!(
                "check the engine with `docker {engine} ps -a`, or connect to etcd with \
                 `--endpoints`"
            )));
        }
        let tls = overridden(tls.unwrap_or_default(), &self.tls);
        let hosts: Vec<String> = self
            .settings
            .docker_hosts
            .iter()
            .map(ToString::to_string)
            .collect();
        let source = match (&self.settings.docker_context, hosts.is_empty()) {
            (Some(context), _) => format!("the Docker context {context}"),
            (None, _) => format!("the Docker engines {}", hosts.join(", ")),
        };
        self.finish(
            Via::Docker,
            source,
            seeds,
            tls,
            Some(processes),
            kubernetes,
            cached,
        )
    }

    /// What the Kubernetes API tells, by the best way from here.
    async fn api(mut self, local: Option<machines::LocalEtcd>) -> Result<Access, ShownError> {
        // Without a certificate what an earlier run saw opens no door: the pods have one, so that a slow API
        // server, one that has just got its etcd back, is worth waiting for.
        let has_certificate = local.is_some() || self.settings.cert.is_some();
        let patience = self.settings.command_timeout * if has_certificate { 1 } else { 4 };
        let nodes = self.nodes(patience).await?;
        let tls = local.and_then(|local| local.tls.ok());
        let tls = tls.unwrap_or_else(|| self.tls.clone());
        let (topology, late) = match nodes {
            Nodes::Discovered(told) => return self.api_found(*told, tls).await,
            Nodes::Earlier(topology, late) => (topology, late),
        };
        let way = ApiWay::straight(tls, &self.settings);
        self.notes.extend(way.notes);
        let source = "the member list cached by an earlier run".to_owned();
        let seeds = topology.endpoints();
        self.finish(way.via, source, seeds, way.tls, None, late, Some(topology))
    }

    async fn api_found(
        mut self,
        (target, found): DiscoveredNodes,
        tls: TlsMaterial,
    ) -> Result<Access, ShownError> {
        let seeds = kubernetes::endpoints(&found);
        if seeds.is_empty() {
            let why = found.observation.notes.join("; ");
            return Err(ShownError::unknown(format!(
                "no etcd was found through the Kubernetes API at {}",
                found.observation.server
            ))
            .caused_by(why)
            .hinted("specify the members with `--endpoints` if you can reach them"));
        }
        let processes = api::pods::spawn(&target, &found.etcd.pods, self.settings.command_timeout);
        let way = api::open(&self.settings, &target, &found, tls).await?;
        self.notes.extend(way.notes);
        let source = format!(
            "{}, found through the Kubernetes API at {}",
            found.etcd.what, found.observation.server
        );
        let kubernetes = Some(ready(Arrival::Found(found.observation)));
        let mut access = self.finish(
            way.via,
            source,
            seeds,
            way.tls,
            Some(processes),
            kubernetes,
            None,
        )?;
        access.streams = way.streams;
        access.etcdctl = way.etcdctl;
        access.manifest_folders = way.manifest_folders;
        Ok(access)
    }

    async fn known_nodes(&mut self, has_pattern: bool) -> Result<KnownNodes, ShownError> {
        if !has_pattern {
            return Ok(KnownNodes {
                kubernetes: self.beside(),
                ..KnownNodes::default()
            });
        }
        Ok(match self.nodes(self.settings.dial_timeout).await? {
            Nodes::Discovered(told) => KnownNodes {
                nodes: kubernetes::node_addresses(&told.1),
                kubernetes: Some(ready(Arrival::Found(told.1.observation))),
                cached: None,
            },
            Nodes::Earlier(topology, kubernetes) => KnownNodes {
                nodes: topology.node_addresses(),
                kubernetes,
                cached: Some(topology),
            },
        })
    }

    /// What Kubernetes says; where it does not answer (within `patience`, if there is a choice), what an
    /// earlier run saw of the same context, and what Kubernetes may still say; else its error.
    async fn nodes(&mut self, patience: Duration) -> Result<Nodes, ShownError> {
        let no_certificate_yet = TlsMaterial::default();
        let cached = self.cached(&self.keys(&[], &no_certificate_yet));
        let Some(mut task) = self.kube.take() else {
            return match cached {
                Some(topology) => Ok(Nodes::Earlier(topology, None)),
                None => Err(ShownError::usage(
                    "{address} and {node} need a kubeconfig to list the nodes",
                )
                .hinted("add `--kubeconfig FILE`, or use the address of a node")),
            };
        };
        let Some(topology) = cached else {
            // Nothing else tells the nodes: a slow server is waited for.
            let told = task.told().await.map_err(without_nodes)?;
            return Ok(Nodes::Discovered(Box::new(told)));
        };
        let told = match self.settings.kube.request_timeout {
            Some(_) => Some(task.told().await),
            None => task.within(patience).await,
        };
        let (why, late) = match told {
            Some(Ok(told)) => return Ok(Nodes::Discovered(Box::new(told))),
            Some(Err(error @ KubeError::Managed { .. })) => return Err(error.into()),
            Some(Err(error)) => (error.to_string(), ready(missing(task.server, error))),
            None => (
                format!(
                    "the API server at {} did not list the nodes within {} s",
                    task.server,
                    patience.as_secs_f64()
                ),
                task.forward(self.settings.command_timeout),
            ),
        };
        self.notes.push(format!(
            "{why}; using the members that an earlier run cached at {}",
            human_time(topology.saved_at)
        ));
        Ok(Nodes::Earlier(topology, Some(late)))
    }

    /// What Kubernetes says beside the way taken: it comes when it comes, but the report waits for it
    /// no longer than for a member.
    fn beside(&mut self) -> Option<Kubernetes> {
        let task = self.kube.take()?;
        Some(task.forward(self.settings.command_timeout))
    }

    fn cached(&self, keys: &CacheKeys) -> Option<Topology> {
        if self.settings.disposable.is_some() {
            return None;
        }
        TopologyCache::in_home()?.find(keys)
    }

    fn keys(&self, asked: &[Endpoint], tls: &TlsMaterial) -> CacheKeys {
        let context = self.context.as_ref();
        let context = context.filter(|_| self.settings.led_by_context(self.via));
        CacheKeys::of(context, asked, tls)
    }

    /// Starts asking the engines that were named, if any, for the cluster at these endpoints.
    fn engines(
        &mut self,
        looks: &mpsc::UnboundedSender<FirstLook>,
        nodes: &[(String, String)],
        asked: &[Endpoint],
    ) -> Result<Option<Processes>, ShownError> {
        let settings = &self.settings;
        let context = settings.docker_context.as_deref();
        let (connecting, call) = (settings.dial_timeout * LOGIN, settings.command_timeout);
        let targets = docker::targets(&settings.docker_hosts, context, nodes, connecting, call)?;
        if targets.is_empty() {
            return Ok(None);
        }
        let named = targets.iter().filter_map(docker::EngineTarget::named);
        self.named.nodes.extend(named);
        let (sender, receiver) = mpsc::unbounded_channel();
        docker::spawn(targets, &self.asking(asked), looks, &sender);
        Ok(Some(receiver))
    }

    fn asking(&self, asked: &[Endpoint]) -> docker::Asking {
        let settings = &self.settings;
        docker::Asking {
            read_certificates: settings.cert.is_none(),
            dial_timeout: settings.dial_timeout,
            label: settings.disposable.as_ref().map(|own| own.label.clone()),
            ports: asked.iter().map(|endpoint| endpoint.port).collect(),
            with_neighbours: settings.with_neighbours,
            silent: self.silent.clone(),
        }
    }

    #[expect(
        clippy::too_many_arguments,
        reason = "the parts of one result, put together once"
    )]
    fn finish(
        self,
        via: Via,
        source: String,
        seeds: Vec<Endpoint>,
        tls: TlsMaterial,
        processes: Option<Processes>,
        kubernetes: Option<Kubernetes>,
        cached: Option<Topology>,
    ) -> Result<Access, ShownError> {
        let cache_keys = self.keys(&seeds, &tls);
        let cached = cached.or_else(|| self.cached(&cache_keys));
        let used_cache = cached
            .as_ref()
            .filter(|_| seeds.is_empty())
            .map(|t| t.saved_at);
        let seeds = match &cached {
            Some(topology) if seeds.is_empty() => topology.endpoints(),
            _ => seeds,
        };
        let expected = Earlier {
            revision: cached.as_ref().map_or(0, |topology| topology.revision),
            members: cached.map(|topology| topology.members).unwrap_or_default(),
            named: self.named,
        };
        let processes = processes.unwrap_or_else(|| mpsc::unbounded_channel().1);
        Ok(Access {
            report: AccessReport {
                via,
                distribution: None,
                source,
                flags: self.settings.flags.clone(),
                from_cache: used_cache,
                notes: self.notes.clone(),
                without_process: Vec::new(),
            },
            cache_keys,
            seeds,
            tls,
            streams: streams(&self.settings),
            etcdctl: None,
            manifest_folders: Vec::new(),
            login: self.settings.login.clone(),
            processes,
            kubernetes,
            expected,
            silent: self.silent,
            settings: self.settings,
        })
    }
}

/// Streams other than plain TCP.
fn streams(settings: &Settings) -> Option<Arc<dyn StreamFactory>> {
    let own = settings.disposable.clone()?;
    Some(Arc::new(Loopback(own)))
}

/// Why nothing tells the nodes, and what can be done without them.
fn without_nodes(error: KubeError) -> ShownError {
    let is_down =
        (error.is_passing() && !error.says_no()) || matches!(error, KubeError::TimedOut { .. });
    let why = if matches!(error, KubeError::NoEtcd { .. }) {
        "either this API server's etcd member is down or the cluster has lost quorum. "
    } else if error.to_string().contains("certificate expired") {
        "with `--ssh`, this check prints the commands that renew expired certificates. "
    } else if is_down {
        "an API server fails when its etcd member does. "
    } else {
        ""
    };
    ShownError::from(error).hinted(format!(
        "{why}To reach etcd without it:\n\
         - add `--ssh USER@ADDRESS` for any one etcd node\n\
         - point the kubeconfig at another API server\n\
         - use `--endpoints` with etcd's certificates, or `--via local` on a control-plane node"
    ))
}
