// SPDX-License-Identifier: Apache-2.0

//! Defines the access settings and the precedence of their sources.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::error::ShownError;
use cli::output::Printer;
use model::Via;
use net::{Pem, TlsMaterial};
use node_helper::HelperSource;

use super::context_file::ContextFile;
use super::disposable::DisposableCluster;
use super::environment::Environment;
use crate::access::args::{AccessArgs, DockerHostArg, KubeArgs, SshArg};
use crate::access::nodes::DiscoveredNodes;
use crate::access::parse_duration;
use crate::access::source::talos::TalosCluster;

/// etcdctl's defaults (etcdctl/ctlv3/ctl.go).
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);

/// Where a setting came from; shown in the report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    #[default]
    Unset,
    Flag,
    Environment,
    /// The settings file that the user keeps for a kubeconfig context. See [`ContextFile`].
    ContextFile,
}

/// The access settings. Flags override the environment, which overrides the [`ContextFile`].
#[derive(Clone, Debug)]
pub struct Settings {
    pub endpoints: Vec<String>,
    pub endpoints_origin: Origin,
    pub cacert: Option<PathBuf>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub login: Option<Login>,
    /// Accept any server certificate of etcd.
    pub insecure: bool,
    pub dial_timeout: Duration,
    pub command_timeout: Duration,
    pub docker_hosts: Vec<DockerHostArg>,
    pub docker_context: Option<String>,
    pub docker_origin: Origin,
    pub ssh: Vec<SshArg>,
    pub ssh_origin: Origin,
    pub ssh_jump: Option<machine::ssh::Destination>,
    pub talosconfig: Option<PathBuf>,
    pub talos_context: Option<String>,
    pub talos_origin: Origin,
    /// Found once, so that a run does not follow a `talosctl config context` in another terminal.
    pub talos: Arc<tokio::sync::OnceCell<TalosCluster>>,
    /// Whether a command that only reads may copy a member's files from a node that cannot check them.
    pub may_copy_files: bool,
    pub helper: HelperSource,
    /// The machines reached with these settings. [`open`](crate::access::open) fills it.
    pub nodes: DiscoveredNodes,
    pub kube: KubeArgs,
    pub has_kube_flags: bool,
    pub via: Option<Via>,
    pub helper_image: Option<String>,
    /// The flags for suggested commands. They name the kubeconfig context if it is sure to select the cluster.
    pub flags: Vec<String>,
    /// The flags for suggested commands once the Kubernetes API has been used.
    pub flags_with_context: Vec<String>,
    /// Whether the command can change the cluster, or vouches for its data. It then tolerates no doubt that the
    /// settings file describes the context's cluster.
    pub is_for_change: bool,
    /// Whether the nodes have the context's CA. Only set for a change on nodes that the context did not select.
    pub has_nodes_of_context: Arc<OnceLock<bool>>,
    /// Set if this tool created the cluster for a rehearsal.
    pub disposable: Option<DisposableCluster>,
    /// Whether to observe every etcd cluster on the nodes, because the member to replace may be in any.
    pub include_other_clusters: bool,
    /// Whether the cluster may be changed. Unlike a check, a repair waits for every source, such as the
    /// login to a node whose etcd ports do not respond.
    pub is_repair: bool,
    /// Set for a command that observes the cluster repeatedly. Only the probes of an observation use it.
    pub silent_ports: Option<etcd_api::SilentPorts>,
    /// Shows progress, such as a spinner or the name of a node that is slow to accept the ssh connection.
    pub progress: Option<Printer>,
}

/// An etcd user. `Debug` never shows the password.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    pub name: String,
    pub password: String,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl Settings {
    /// Merges the flags, the environment and the [`ContextFile`].
    ///
    /// A kubectl, ssh or Docker flag disables etcd's connection variables, so `ETCDCTL_ENDPOINTS`
    /// never overrides `--context prod`. An etcd flag such as `--cacert` leaves them in effect.
    pub fn merge(
        args: &AccessArgs,
        environment: &Environment,
        file: Option<&ContextFile>,
    ) -> Result<Self, ShownError> {
        let etcd = &args.etcd;
        let etcd_env = |name: &str| environment.get(name).filter(|_| !has_non_etcd_flag(args));
        let empty_file = ContextFile::default();
        let file = file.unwrap_or(&empty_file);

        let exported = etcd_env("ETCDCTL_ENDPOINTS").unwrap_or_default().split(',');
        let exported = exported.map(str::trim).filter(|url| !url.is_empty());
        let env_endpoints: Vec<String> = exported.map(str::to_owned).collect();
        let (endpoints, endpoints_origin) = first_non_empty([
            (&etcd.endpoints, Origin::Flag),
            (&env_endpoints, Origin::Environment),
            (&file.endpoints, Origin::ContextFile),
        ]);
        // Reject a login first. If its password has a comma, the part before it would be quoted as an endpoint.
        if let Some(with_login) = endpoints.iter().rfind(|url| url.contains('@')) {
            etcd_api::Endpoint::parse(with_login, /* default_tls */ true)?;
        }
        let path = |flag: &Option<PathBuf>, name: &str, file: &Option<PathBuf>| {
            flag.clone()
                .or_else(|| etcd_env(name).map(PathBuf::from))
                .or_else(|| file.clone())
                .inspect(|path| {
                    if !path.exists() {
                        base::url::note_missing_file(&path.to_string_lossy());
                    }
                })
        };
        let (docker_hosts, mut docker_origin) = first_non_empty([
            (&args.docker.docker_host, Origin::Flag),
            (&file.docker_hosts, Origin::ContextFile),
        ]);
        let docker_context = args.docker.docker_context.clone();
        if docker_context.is_some() {
            docker_origin = Origin::Flag;
        }
        let (ssh, ssh_origin) =
            first_non_empty([(&args.ssh, Origin::Flag), (&file.ssh, Origin::ContextFile)]);
        if ssh_origin == Origin::Flag && args.via().is_some_and(|via| Via::from(via) != Via::Ssh) {
            return Err(
                ShownError::usage("`--ssh` conflicts with the access method in `--via`")
                    .with_hint("remove one of the two flags"),
            );
        }
        let (talosconfig, talos_context, talos_origin) = match (&args.talosconfig, args.via) {
            (Some(_), Some(via)) if Via::from(via) != Via::Talos => {
                return Err(ShownError::usage(
                    "`--talosconfig` conflicts with the access method in `--via`",
                )
                .with_hint("remove one of the two flags"));
            }
            (Some(path), _) => (Some(path.clone()), None, Origin::Flag),
            _ if file.talosconfig.is_none() && file.talos_context.is_none() => {
                (None, None, Origin::Unset)
            }
            _ => (
                file.talosconfig.clone(),
                file.talos_context.clone(),
                Origin::ContextFile,
            ),
        };
        let insecure = etcd.insecure_skip_tls_verify
            || etcd_env("ETCDCTL_INSECURE_SKIP_TLS_VERIFY").is_some_and(is_true);
        let timeout = |flag, name: &str| match (flag, environment.get(name)) {
            (Some(flag), _) => Ok(Some(flag)),
            (None, Some(text)) => parse_duration(text).map(Some).map_err(|why| {
                ShownError::usage(format!("the environment variable {name}: {why}"))
            }),
            (None, None) => Ok(None),
        };
        Ok(Self {
            endpoints,
            endpoints_origin,
            cacert: path(&etcd.cacert, "ETCDCTL_CACERT", &file.cacert),
            cert: path(&etcd.cert, "ETCDCTL_CERT", &file.cert),
            key: path(&etcd.key, "ETCDCTL_KEY", &file.key),
            login: login(args, environment)?,
            insecure,
            dial_timeout: timeout(etcd.dial_timeout, "ETCDCTL_DIAL_TIMEOUT")?
                .unwrap_or(DIAL_TIMEOUT),
            command_timeout: timeout(etcd.command_timeout, "ETCDCTL_COMMAND_TIMEOUT")?
                .unwrap_or(COMMAND_TIMEOUT),
            docker_hosts,
            docker_context,
            docker_origin,
            ssh,
            ssh_origin,
            ssh_jump: args.ssh_jump.clone(),
            talosconfig,
            talos_context,
            talos_origin,
            talos: Arc::default(),
            may_copy_files: false,
            helper: HelperSource::default(),
            nodes: DiscoveredNodes::default(),
            kube: args.kube.clone(),
            has_kube_flags: args.kube.any_given(),
            via: args.via().map(Via::from),
            helper_image: args.helper_image.clone(),
            flags: args.to_flags(),
            flags_with_context: args.to_flags(),
            is_for_change: false,
            has_nodes_of_context: Arc::default(),
            disposable: None,
            include_other_clusters: false,
            is_repair: false,
            silent_ports: None,
            progress: None,
        })
    }

    pub(crate) fn load_tls(&self) -> Result<TlsMaterial, ShownError> {
        let load = |role, path: &Option<PathBuf>| {
            path.as_ref().map(|path| Pem::load(role, path)).transpose()
        };
        Ok(TlsMaterial {
            ca: load("CA", &self.cacert)?,
            cert: load("certificate", &self.cert)?,
            key: load("key", &self.key)?,
            insecure: self.insecure,
        })
    }

    /// Whether `--ssh` has a pattern such as `{address}`, which stands for the nodes of the context.
    pub(crate) fn has_ssh_pattern(&self) -> bool {
        self.ssh.iter().any(SshArg::is_pattern)
    }

    /// Whether `--docker-host` has a pattern, which stands for the nodes of the context.
    pub(crate) fn has_docker_pattern(&self) -> bool {
        self.docker_hosts.iter().any(DockerHostArg::is_pattern)
    }

    /// Whether the kubeconfig context selects the cluster with this access method. Explicit endpoints
    /// or engines may belong to another cluster.
    pub(crate) fn is_selected_by_context(&self, via: Via) -> bool {
        match via {
            Via::Endpoints => self.endpoints_origin == Origin::ContextFile,
            Via::Docker => self.docker_origin == Origin::ContextFile || self.has_docker_pattern(),
            Via::Ssh => {
                self.ssh_origin == Origin::ContextFile || self.ssh.iter().all(SshArg::is_pattern)
            }
            Via::Local => false,
            Via::Talos => self.talos_origin == Origin::ContextFile,
            Via::Api | Via::ApiPortforward | Via::ApiExec | Via::ApiHelper => {
                !self.kube.selection().is_hosted()
            }
        }
    }
}

/// Overrides the certificates that were found with those that the user gave.
pub(crate) fn override_tls(discovered: TlsMaterial, given: &TlsMaterial) -> TlsMaterial {
    let mut tls = given.clone();
    tls.ca = tls.ca.or(discovered.ca);
    // A given certificate is never paired with a key that was found.
    if tls.cert.is_none() && tls.key.is_none() {
        (tls.cert, tls.key) = (discovered.cert, discovered.key);
    }
    tls
}

/// Whether a kubectl, ssh or Docker flag was given. If so, `ETCDCTL_*` may describe another cluster.
pub(super) fn has_non_etcd_flag(args: &AccessArgs) -> bool {
    args.kube.any_given()
        || args.via().map(Via::from) == Some(Via::Talos)
        || !args.ssh.is_empty()
        || !args.docker.docker_host.is_empty()
        || args.docker.docker_context.is_some()
}

/// Whether the command targets the kubeconfig context's cluster, so that the context's settings file applies.
/// False if the user named endpoints, a Docker engine or a machine, and gave no kubectl flag.
pub fn targets_kube_context(args: &AccessArgs, environment: &Environment) -> bool {
    // A pattern stands for the nodes of the context.
    let mut hosts = args.docker.docker_host.iter();
    let names_engine = args.docker.docker_context.is_some() || hosts.any(|host| !host.is_pattern());
    let via = args.via().map(Via::from);
    let is_exported = environment.get("ETCDCTL_ENDPOINTS").is_some();
    // Exported endpoints are ignored if a flag selects another access method.
    let uses_exported = !has_non_etcd_flag(args) && matches!(via, None | Some(Via::Endpoints));
    let names_endpoints = !args.etcd.endpoints.is_empty() || (is_exported && uses_exported);
    let names_machine = matches!(via, Some(Via::Local | Via::Talos))
        || args.ssh.iter().any(|ssh| !ssh.is_pattern());
    args.kube.any_given() || !(names_engine || names_endpoints || names_machine)
}

fn first_non_empty<T: Clone, const N: usize>(lists: [(&Vec<T>, Origin); N]) -> (Vec<T>, Origin) {
    match lists.into_iter().find(|(list, _)| !list.is_empty()) {
        Some((list, origin)) => (list.clone(), origin),
        None => (Vec::new(), Origin::Unset),
    }
}

/// Accepts the same spellings as Go's `strconv.ParseBool`.
pub(super) fn is_true(text: &str) -> bool {
    matches!(text, "1" | "t" | "T" | "true" | "TRUE" | "True")
}

/// Returns the etcd user, and the password if one was given.
fn credentials<'a>(
    args: &'a AccessArgs,
    environment: &'a Environment,
) -> Option<(&'a str, Option<&'a str>)> {
    let flag = args.etcd.user.as_deref();
    let exported = environment.get("ETCDCTL_USER");
    let user = flag.or(exported.filter(|_| !has_non_etcd_flag(args)))?;
    let (name, inline) = match user.split_once(':') {
        Some((name, password)) => (name, Some(password)),
        None => (user, None),
    };
    // `ETCDCTL_PASSWORD` applies to the user in `--user`, whatever other flags are given.
    let from_flag = args.etcd.password.as_deref();
    let from_environment = environment.get("ETCDCTL_PASSWORD");
    Some((name, from_flag.or(inline).or(from_environment)))
}

/// Returns the etcd user if no password was given for it.
pub(crate) fn user_without_password(
    args: &AccessArgs,
    environment: &Environment,
) -> Option<String> {
    let (name, password) = credentials(args, environment)?;
    password.is_none().then(|| name.to_owned())
}

fn login(args: &AccessArgs, environment: &Environment) -> Result<Option<Login>, ShownError> {
    match credentials(args, environment) {
        None => Ok(None),
        Some((name, Some(password))) => Ok(Some(Login {
            name: name.to_owned(),
            password: password.to_owned(),
        })),
        Some((name, None)) => Err(ShownError::usage(format!(
            "no password was specified for the etcd user {name:?}"
        ))
        .with_hint("set `ETCDCTL_PASSWORD`, or use `--user NAME:PASSWORD`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(words: &[&str]) -> AccessArgs {
        use clap::Parser as _;
        #[derive(clap::Parser)]
        struct Cli {
            #[command(flatten)]
            access: AccessArgs,
        }
        Cli::parse_from(std::iter::once("x").chain(words.iter().copied())).access
    }

    #[test]
    fn a_kubectl_or_docker_flag_disables_the_etcdctl_variables() {
        let env = Environment::from_pairs([
            ("ETCDCTL_ENDPOINTS", "https://staging:2379"),
            ("ETCDCTL_CACERT", "/s/ca"),
        ]);
        let cases: [(&[&str], &[&str], bool); 4] = [
            (&[], &["https://staging:2379"], true),
            (&["--context", "prod"], &[], false),
            (&["--docker-host", "ssh://a"], &[], false),
            (
                &["--endpoints", "https://prod:2379"],
                &["https://prod:2379"],
                true,
            ),
        ];
        for (words, endpoints, ca_from_env) in cases {
            let settings = Settings::merge(&args(words), &env, None).unwrap();
            assert_eq!(settings.endpoints, endpoints, "{words:?}");
            assert_eq!(settings.cacert.is_some(), ca_from_env, "{words:?}");
        }
    }

    #[test]
    fn explicit_endpoints_and_engines_are_not_selected_by_the_context() {
        let file = ContextFile {
            endpoints: vec!["https://prod:2379".to_owned()],
            docker_hosts: vec!["ssh://prod".parse().unwrap()],
            ..ContextFile::default()
        };
        let cases: [(&[&str], Via, bool); 6] = [
            (&["--context", "prod"], Via::Api, true),
            (&["--context", "prod"], Via::Endpoints, true),
            (&["--context", "prod"], Via::Docker, true),
            (
                &["--context", "prod", "--endpoints", "https://staging:2379"],
                Via::Endpoints,
                false,
            ),
            (
                &["--context", "prod", "--docker-host", "ssh://staging"],
                Via::Docker,
                false,
            ),
            (&["--docker-host", "ssh://{address}"], Via::Docker, true),
        ];
        for (words, via, is_selected) in cases {
            let settings =
                Settings::merge(&args(words), &Environment::default(), Some(&file)).unwrap();
            assert_eq!(
                settings.is_selected_by_context(via),
                is_selected,
                "{words:?}"
            );
        }
    }

    #[test]
    fn the_flags_for_remedies_never_hold_a_password() {
        let given = args(&[
            "--user",
            "root:s3cret",
            "--password",
            "s3cret",
            "--endpoints",
            "a:1,b:2",
        ]);
        let flags = given.to_flags().join(" ");
        assert_eq!(flags, "--endpoints a:1,b:2 --user root");
        let settings = Settings::merge(&given, &Environment::default(), None).unwrap();
        assert!(!format!("{settings:?}").contains("s3cret"));
    }

    #[test]
    fn a_user_without_a_password_is_a_usage_error() {
        let error = Settings::merge(&args(&["--user", "root"]), &Environment::default(), None);
        assert_eq!(error.unwrap_err().kind(), base::error::Kind::Usage);
    }

    #[test]
    fn the_password_goes_with_the_user_whatever_other_flags_there_are() {
        let env = Environment::from_pairs([
            ("ETCDCTL_USER", "staging"),
            ("ETCDCTL_PASSWORD", "exported"),
        ]);
        type Case<'a> = (&'a [&'a str], Option<(&'a str, &'a str)>);
        let cases: [Case<'_>; 5] = [
            (&[], Some(("staging", "exported"))),
            (&["--context", "prod"], None),
            (
                &["--context", "prod", "--user", "root"],
                Some(("root", "exported")),
            ),
            (
                &["--docker-host", "ssh://a", "--user", "root:own"],
                Some(("root", "own")),
            ),
            (
                &["--user", "root", "--password", "own"],
                Some(("root", "own")),
            ),
        ];
        for (words, want) in cases {
            let login = Settings::merge(&args(words), &env, None).unwrap().login;
            let got = login
                .as_ref()
                .map(|l| (l.name.as_str(), l.password.as_str()));
            assert_eq!(got, want, "{words:?}");
        }
        let empty_env = Environment::default();
        let user_to_prompt = |words: &[&str]| user_without_password(&args(words), &empty_env);
        assert_eq!(user_to_prompt(&["--user", "root"]).as_deref(), Some("root"));
        assert_eq!(user_to_prompt(&["--user", "root:"]), None);
        assert_eq!(user_to_prompt(&[]), None);
    }

    #[test]
    fn the_contexts_settings_are_left_out_where_another_cluster_is_named() {
        let empty_env = Environment::default();
        let exported = Environment::from_pairs([("ETCDCTL_ENDPOINTS", "https://staging:2379")]);
        let cases: [(&[&str], &Environment, bool); 14] = [
            (&["--ssh", "staging"], &empty_env, false),
            (&["--ssh", "{address}"], &exported, true),
            (&[], &empty_env, true),
            (&[], &exported, false),
            (&["--via", "endpoints"], &exported, false),
            (&["--via", "docker"], &exported, true),
            (&["--via", "api-portforward"], &exported, true),
            (&["--endpoints", "https://staging:2379"], &empty_env, false),
            (&["--docker-host", "ssh://staging"], &empty_env, false),
            (&["--docker-context", "staging"], &empty_env, false),
            (&["--via", "local"], &empty_env, false),
            (&["--docker-host", "ssh://{address}"], &exported, true),
            (&["--context", "prod"], &exported, true),
            (
                &["--context", "prod", "--endpoints", "https://prod:2379"],
                &empty_env,
                true,
            ),
        ];
        for (words, environment, follows) in cases {
            assert_eq!(
                targets_kube_context(&args(words), environment),
                follows,
                "{words:?}"
            );
        }
    }
}
