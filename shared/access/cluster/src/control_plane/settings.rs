// SPDX-License-Identifier: Apache-2.0

//! Reads the settings with which the API servers would use a backup. Keys stay in memory.

use model::{Mount, Paths, Storage};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use base::error::ShownError;
use diagnosis::preflight::node_of;
use etcd_api::Endpoint;
use futures_util::future::join_all;
use kube_objects::{DEFAULT_PREFIX, EncryptionConfig, Profile, ResourceName, pem};
use machine::Machine;
use machine::systemd::RancherServer;
use model::{EtcdConfig, Observation};
use recovery::fit::{self, ApiServer, Check, Encryption, PodRange, TokenUse};

use crate::access::Settings;

/// Guides to a restore move the manifests up one level.
const MANIFEST_DIRECTORIES: [&str; 2] = ["/etc/kubernetes/manifests", "/etc/kubernetes"];
const PROGRAM: &str = "kube-apiserver";

/// The node of a member, which may also run an API server.
pub struct EtcdNode {
    pub name: String,
    pub machine: Option<Arc<dyn Machine>>,
    pub client_url: Option<String>,
    /// Its RKE2 or k3s server, and what that will need a token for.
    pub server: Option<(RancherServer, &'static [TokenUse])>,
}

#[derive(Default)]
pub struct ApiServers {
    pub found: Vec<ApiServer>,
    /// The node and the address of each one that advertises an address.
    pub addresses: Vec<(String, Arc<dyn Machine>, Endpoint)>,
    /// The nodes on which none was found.
    pub unread: Vec<String>,
}

impl ApiServers {
    pub async fn read(settings: &Settings, observation: &Observation) -> Self {
        let members = observation
            .members
            .iter()
            .filter(|it| it.listed.is_some() || it.process.is_some());
        let nodes = members.map(async |member| {
            let seen_on = member.process.as_ref().map(|it| it.seen_on.as_str());
            let machine = seen_on.and_then(|it| settings.nodes.machine(it));
            let server = match (
                &machine,
                seen_on.and_then(|it| settings.nodes.installation(it)),
            ) {
                (Some(machine), Some(installation)) => {
                    installation.rancher_server(&**machine).await
                }
                _ => None,
            };
            EtcdNode {
                name: node_of(member).to_owned(),
                machine,
                client_url: member.endpoint.clone(),
                server: server.map(|it| (it, &[TokenUse::Start][..])),
            }
        });
        Self::on(join_all(nodes).await).await
    }

    pub async fn on(nodes: Vec<EtcdNode>) -> Self {
        let reads = nodes.into_iter().map(async |node| {
            let read = async {
                let machine = node.machine?;
                if let Some((server, uses)) = &node.server {
                    let (found, address) =
                        super::rancher::read(&*machine, &node.name, server, uses).await;
                    return Some((found, Some(address), machine));
                }
                let launch = Launch::find(&*machine, PROGRAM)
                    .await
                    .filter(|it| it.may_use(node.client_url.as_deref()))?;
                Some((
                    launch.settings(&*machine, &node.name).await,
                    launch.address(),
                    machine,
                ))
            };
            (node.name.clone(), read.await)
        });
        let mut servers = Self::default();
        for (node, read) in join_all(reads).await {
            match read {
                Some(_) if servers.found.iter().any(|it| it.node == node) => {}
                Some((server, address, machine)) => {
                    servers.found.push(server);
                    servers
                        .addresses
                        .extend(address.map(|it| (node, machine, it)));
                }
                None => servers.unread.push(node),
            }
        }
        servers
    }

    pub fn compare(&self, backup: &Profile) -> Vec<Check> {
        fit::compare(backup, &self.found, &self.unread)
    }

    pub fn encryption_configs(&self) -> Vec<EncryptionConfig> {
        let configs = self.found.iter().filter_map(|it| match &it.encryption {
            Encryption::File { config, .. } => Some(config.clone()),
            _ => None,
        });
        configs.collect()
    }

    /// Reads a backup on this machine, including the objects that these servers can decrypt.
    pub async fn profile_of(&self, path: &Path) -> Result<Option<Profile>, ShownError> {
        let (configs, file) = (self.encryption_configs(), path.to_owned());
        let decrypt = move |resource: &ResourceName, key: &[u8], value: &[u8]| {
            configs
                .iter()
                .find_map(|it| it.decrypt(resource, key, value).ok())
        };
        let read = tokio::task::spawn_blocking(move || Profile::read(&file, &decrypt)).await;
        read.unwrap_or_else(|error| Err(error.into()))
            .map_err(|error| {
                ShownError::unknown(format!("cannot read the objects in {path:?}")).caused_by(error)
            })
    }
}

/// The parser's own message would quote the lines around a fault, which hold keys.
pub fn parse_encryption_config(text: &str) -> Result<EncryptionConfig, String> {
    if text.contains('\0') {
        return Err("it is not UTF-8 text".to_owned());
    }
    let text = first_document(text.trim_start_matches('\u{feff}'));
    let document = base::yaml::parse(text).map_err(|error| {
        let line = error.location().map(|it| format!(" in line {}", it.line()));
        format!("it is not valid YAML{}", line.unwrap_or_default())
    })?;
    EncryptionConfig::from_document(&document)
}

/// An API server reads only the first document. YAML forbids the markers of a document's end within a value.
fn first_document(text: &str) -> &str {
    let (mut end, mut has_content) = (0, false);
    for line in text.split_inclusive('\n') {
        let rest = line
            .strip_prefix("---")
            .or_else(|| line.strip_prefix("..."));
        let after_marker =
            rest.filter(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace));
        if has_content && after_marker.is_some() {
            break;
        }
        let content = after_marker.unwrap_or(line).trim();
        has_content |= !content.is_empty() && !content.starts_with(['#', '%']);
        end += line.len();
    }
    &text[..end]
}

/// How an API server or a controller manager is started.
struct Launch {
    definition: String,
    words: Vec<String>,
    version: Option<String>,
    paths: Paths,
}

impl Launch {
    async fn find(machine: &dyn Machine, program: &str) -> Option<Self> {
        if let Some(node) = machine.as_talos() {
            // Talos mounts the secrets at their own paths.
            let table = node.text(&["processes"]).await.ok()?;
            let own_files = format!("=/system/secrets/kubernetes/{program}/");
            let words = table
                .lines()
                .find(|it| it.contains(&own_files))?
                .split_whitespace();
            return Some(Self {
                definition: format!("the command line of {program}"),
                words: words
                    .skip_while(|it| !it.starts_with("--"))
                    .map(str::to_owned)
                    .collect(),
                version: None,
                paths: Paths::SameAsNode,
            });
        }
        for path in MANIFEST_DIRECTORIES.map(|it| format!("{it}/{program}.yaml")) {
            if let Ok(text) = machine.read_text(&path).await
                && let Some(launch) = Self::from_manifest(&path, &text, program)
            {
                return Some(launch);
            }
        }
        // A node can also run the API servers of hosted clusters.
        let [pid] = machine.process_ids(&[program]).await.ok()?[..] else {
            return None;
        };
        // Any pod can give a program this name, so it is not run to ask for its version.
        Some(Self {
            definition: format!("the command line of {program}"),
            words: machine.process_strings(pid, "cmdline").await,
            version: None,
            paths: Paths::Mounted(vec![Mount::new(
                "/",
                "",
                Storage::Bind(format!("/proc/{pid}/root")),
            )]),
        })
        .filter(|it| !it.words.is_empty())
    }

    fn from_manifest(path: &str, text: &str, program: &str) -> Option<Self> {
        let pod = kubernetes::pod_from_yaml(text)?;
        let container = pod
            .spec
            .as_ref()?
            .containers
            .iter()
            .find(|it| it.name == program)?
            .clone();
        let paths = kubernetes::model::container_paths(&pod, &container);
        Some(Self {
            definition: path.to_owned(),
            words: container
                .command
                .into_iter()
                .chain(container.args)
                .flatten()
                .collect(),
            version: container
                .image
                .as_deref()
                .and_then(Profile::image_version)
                .map(str::to_owned),
            paths,
        })
    }

    /// etcd's parser also understands the API server's flags.
    fn flag(&self, name: &str) -> Option<String> {
        let flags = EtcdConfig::from_command(self.words.iter().map(String::as_str), []);
        flags
            .get(name)
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
    }

    /// A second etcd on the same node has another port.
    fn may_use(&self, client_url: Option<&str>) -> bool {
        let port = |url: &str| Some(Endpoint::parse(url, /* default_tls */ true).ok()?.port);
        match client_url.and_then(port).zip(self.flag("etcd-servers")) {
            Some((own, servers)) => servers
                .split(',')
                .any(|url| port(url).is_none_or(|it| it == own)),
            None => true,
        }
    }

    fn address(&self) -> Option<Endpoint> {
        let port = self
            .flag("secure-port")
            .and_then(|it| it.parse().ok())
            .unwrap_or(6443);
        Some(Endpoint {
            tls: true,
            host: self.flag("advertise-address")?,
            port,
        })
    }

    async fn settings(&self, machine: &dyn Machine, node: &str) -> ApiServer {
        let read = async |path: &str| match self.paths.on_node(path) {
            Ok(path) => machine.read_text(&path).await.unwrap_or_default(),
            Err(_) => String::new(),
        };
        // The flag is repeated during a rotation of the key.
        let mut token_key_ids = Vec::new();
        for path in self
            .words
            .iter()
            .filter_map(|it| it.strip_prefix("--service-account-key-file="))
        {
            token_key_ids.extend(pem::key_ids(&read(path).await));
        }
        ApiServer {
            node: node.to_owned(),
            definition: self.definition.clone(),
            version: self.version.clone(),
            prefix: self
                .flag("etcd-prefix")
                .unwrap_or(DEFAULT_PREFIX.to_owned()),
            encryption: self.encryption(machine).await,
            ca_fingerprints: pem::fingerprints(
                &read(&self.flag("client-ca-file").unwrap_or_default()).await,
            ),
            token_key_ids,
            service_range: self.flag("service-cluster-ip-range"),
            pod_range: match Self::find(machine, "kube-controller-manager").await {
                None => PodRange::Unknown,
                Some(manager) => match (
                    manager.flag("allocate-node-cidrs"),
                    manager.flag("cluster-cidr"),
                ) {
                    (Some(is_on), Some(range)) if is_on != "false" => PodRange::Of(range),
                    _ => PodRange::Unused,
                },
            },
            server: None,
        }
    }

    async fn encryption(&self, machine: &dyn Machine) -> Encryption {
        let Some(seen) = self.flag("encryption-provider-config") else {
            return Encryption::Off;
        };
        let Ok(on_node) = self.paths.on_node(&seen) else {
            return Encryption::Invalid {
                path: self.definition.clone(),
                reason: format!("no hostPath volume provides {seen}"),
            };
        };
        let text = machine.read_text(&on_node).await;
        let path = if on_node.starts_with("/proc/") {
            seen
        } else {
            on_node
        };
        match text.map(|it| parse_encryption_config(&it)) {
            Ok(Ok(config)) => Encryption::File { path, config },
            Ok(Err(reason)) => Encryption::Invalid { path, reason },
            Err(error) if error.kind() == ErrorKind::NotFound => Encryption::Invalid {
                path,
                reason: "it does not exist".to_owned(),
            },
            Err(error) => Encryption::Unread {
                path,
                reason: error.to_string(),
            },
        }
    }
}

#[test]
fn only_the_first_document_of_an_encryption_configuration_is_read() {
    let config = "resources:\n- resources: [secrets]\n  providers: [{identity: {}}]\n";
    for before in ["", "# keys\n---\n"] {
        for after in [
            "---",
            "---\r\n",
            "--- # next\nkind: [",
            "...\n---\nkind: Other\n",
        ] {
            let text = format!("{before}{config}{after}");
            assert_eq!(parse_encryption_config(&text).err(), None, "{text}");
        }
    }
    assert!(parse_encryption_config(&format!("kind: Other\n---\n{config}")).is_err());
}
