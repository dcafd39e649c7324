// SPDX-License-Identifier: Apache-2.0

//! Reads the settings of an RKE2 or k3s server from its unit and its configuration files. One type serves
//! both Rancher distributions, because they share the code that manages etcd. It also finds etcd's settings.

use std::io::{self, ErrorKind};

use derive_more::Display;
use etcd_api::config::parse_config_file;
use model::{Distribution, EtcdConfig, QuotaPlace, ServerFacts};
use serde_json::{Map, Value};

use super::command::{UnitCommand, file_name};
use super::rancher_reset::is_credential;
use super::syntax::variable_value;
use super::{Unit, UnitError};
use crate::Machine;

/// Each setting that can come from a variable, and that variable's name after `K3S_` or `RKE2_`.
const VARIABLES: [(&str, &str); 7] = [
    ("server", "URL"),
    ("token", "TOKEN"),
    ("token-file", "TOKEN_FILE"),
    ("data-dir", "DATA_DIR"),
    ("config", "CONFIG_FILE"),
    ("cluster-reset", "CLUSTER_RESET"),
    ("datastore-endpoint", "DATASTORE_ENDPOINT"),
];

/// The configuration file that Rancher writes on the nodes that it provisions.
const RANCHER_CONFIG: &str = "50-rancher.yaml";
const QUOTA_CONFIG: &str = "zz-kubectl-etcd-quota.yaml";
const RKE2_JOIN_PORT: u16 = 9345;
const K3S_DEFAULT_JOIN_PORT: u16 = 6443;

/// Where a setting is made. A later variant overrides an earlier one. Files sort by path, their load order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Display)]
pub enum SettingSource {
    #[display("the unit's environment")]
    Environment,
    File(String),
    #[display("the unit's ExecStart=")]
    Flag,
}

/// The settings of an RKE2 or k3s server's next start. The type has no `Debug`, as it holds the join token.
#[derive(Clone)]
pub struct RancherServer {
    pub distribution: Distribution,
    /// The directory of further configuration files, normally `config.yaml.d`.
    pub drop_in_directory: String,
    /// Whether Rancher provisioned the node, and therefore owns its configuration.
    pub is_provisioned_by_rancher: bool,
    /// The program in the unit's `ExecStart=`. Empty if the server has no unit.
    pub binary: String,
    /// The main configuration file, which need not exist.
    pub config_file: String,
    /// The unit's own files and its environment files.
    pub(super) unit_files: Vec<String>,
    /// The unit's `K3S_*` or `RKE2_*` variables, as `NAME=value`.
    pub(super) variables: Vec<String>,
    /// The key, value and source of every assignment, including overridden ones.
    pub(super) settings: Vec<(String, String, SettingSource)>,
}

impl RancherServer {
    /// Reads the configuration files and, if the server has a unit, its flags and environment.
    pub async fn load(
        machine: &dyn Machine,
        distribution: Distribution,
        unit: Option<&Unit>,
    ) -> Result<Self, UnitError> {
        let mut server = Self::with_defaults(distribution);
        let program = server.program();
        if let Some(unit) = unit {
            server.read_command(UnitCommand::load(machine, unit).await?)?;
            let files = unit.files().chain(unit.environment_files().map(|it| it.0));
            server.unit_files = files.map(str::to_owned).collect();
        }
        let default_file = format!("/etc/rancher/{program}/config.yaml");
        let main_file = server.get("config").map_or(default_file, str::to_owned);
        let directory = format!("{main_file}.d");
        let mut names = default_if_missing(&directory, machine.list(&directory).await)?;
        server.is_provisioned_by_rancher = names.iter().any(|name| name == RANCHER_CONFIG);
        names.retain(|name| {
            let name = name.to_lowercase();
            name.ends_with(".yaml") || name.ends_with(".yml")
        });
        server.config_file.clone_from(&main_file);
        let mut paths = vec![main_file];
        paths.extend(names.iter().map(|name| format!("{directory}/{name}")));
        for path in paths {
            let text = default_if_missing(&path, machine.read_text(&path).await)?;
            for (key, value) in parse_settings(&path, &text)? {
                let mut value = match value {
                    Value::String(text) => text,
                    Value::Null => String::new(),
                    other => other.to_string(),
                };
                // `key+` appends to the list from the earlier files.
                let list_key = key.strip_suffix('+');
                if let Some(earlier) = list_key.and_then(|key| server.value_from_files(key)) {
                    value = format!("{earlier},{value}");
                }
                let source = SettingSource::File(path.clone());
                server.set(key.trim_end_matches('+'), &value, source);
            }
        }
        server.drop_in_directory = directory;
        Ok(server)
    }

    /// Adds the settings in the unit's variables and flags. Fails unless the unit runs the `server` command.
    fn read_command(&mut self, command: UnitCommand) -> Result<(), UnitError> {
        let UnitCommand { words, environment } = command;
        let program = self.program();
        self.binary = match &words[..] {
            [binary, role, ..] if file_name(binary) == program && role == "server" => {
                binary.clone()
            }
            _ => {
                let problem = format!("does not run `{program} server`");
                return Err(UnitError::new("ExecStart=", problem));
            }
        };
        let prefix = format!("{}_", program.to_uppercase());
        let prefixed = environment.iter().filter(|pair| pair.starts_with(&prefix));
        self.variables = prefixed.cloned().collect();
        for (key, name) in VARIABLES {
            if let Some(value) = variable_value(&environment, &format!("{prefix}{name}")) {
                self.set(key, value, SettingSource::Environment);
            }
        }
        // Read `--key=value`, `--key value` and a boolean `--key`.
        let mut words = words.iter().map(String::as_str).peekable();
        while let Some(flag) = words.find(|word| word.starts_with('-')) {
            let (key, value) = flag.split_once('=').unwrap_or_else(|| {
                // The value of `--etcd-arg` or a token can begin with a dash, but is not a flag.
                let always_has_value = flag.ends_with("-arg") || is_credential(flag);
                let value = words.next_if(|next| always_has_value || !next.starts_with('-'));
                (flag, value.unwrap_or("true"))
            });
            self.set(key.trim_start_matches('-'), value, SettingSource::Flag);
        }
        Ok(())
    }

    pub fn with_defaults(distribution: Distribution) -> Self {
        Self {
            distribution,
            drop_in_directory: String::new(),
            is_provisioned_by_rancher: false,
            binary: String::new(),
            config_file: String::new(),
            unit_files: Vec::new(),
            variables: Vec::new(),
            settings: Vec::new(),
        }
    }

    fn set(&mut self, key: &str, value: &str, source: SettingSource) {
        let key = match key {
            "s" => "server",
            "t" => "token",
            "d" => "data-dir",
            "c" => "config",
            other => other,
        };
        self.settings
            .push((key.to_owned(), value.to_owned(), source));
    }

    /// Returns `rke2` or `k3s`.
    pub fn program(&self) -> String {
        self.distribution.name().to_lowercase()
    }

    /// Returns every value of a setting, including overridden ones.
    pub fn occurrences(&self, key: &'static str) -> impl Iterator<Item = (&str, &SettingSource)> {
        let matching = self.settings.iter().filter(move |(name, ..)| name == key);
        matching.map(|(_, value, source)| (value.as_str(), source))
    }

    /// Returns the last value that a configuration file gives.
    pub(super) fn value_from_files(&self, key: &str) -> Option<&str> {
        let mut settings = self.settings.iter();
        let last = settings
            .rfind(|(name, _, source)| name == key && matches!(source, SettingSource::File(_)));
        last.map(|(_, value, _)| value.as_str())
    }

    /// Returns the value in effect, which can be empty, and its source.
    pub fn setting(&self, key: &'static str) -> Option<(&str, &SettingSource)> {
        self.occurrences(key).max_by_key(|(_, source)| *source)
    }

    /// Returns the value in effect, unless it is empty.
    pub fn get(&self, key: &'static str) -> Option<&str> {
        self.setting(key)
            .map(|(value, _)| value)
            .filter(|value| !value.is_empty())
    }

    /// Returns a path below `data-dir`.
    pub fn data_path(&self, relative: &str) -> String {
        match self.get("data-dir") {
            Some(directory) => format!("{}/{relative}", directory.trim_end_matches('/')),
            None => format!("/var/lib/rancher/{}/{relative}", self.program()),
        }
    }

    pub fn facts(&self) -> ServerFacts {
        let quota_in = |list: &str| {
            let (_, rest) = list.rsplit_once("quota-backend-bytes=")?;
            rest.split(|c: char| !c.is_ascii_digit())
                .next()?
                .parse::<u64>()
                .ok()
        };
        // The flags are appended to the list from the files, and the last quota wins.
        let flags = self
            .occurrences("etcd-arg")
            .filter(|(_, source)| **source == SettingSource::Flag);
        let from_flag = flags.filter_map(|(value, _)| quota_in(value)).last();
        let drop_in = format!("{}/{QUOTA_CONFIG}", self.drop_in_directory);
        let later_files = self
            .occurrences("etcd-arg")
            .filter_map(|(_, source)| match source {
                SettingSource::File(path) if *path > drop_in => Some(path.clone()),
                _ => None,
            });
        ServerFacts {
            is_provisioned_by_rancher: self.is_provisioned_by_rancher,
            join_host: self
                .get("server")
                .filter(|url| !url.contains('@'))
                .and_then(model::url::host)
                .map(str::to_owned),
            quota_bytes: from_flag.or_else(|| quota_in(self.value_from_files("etcd-arg")?)),
            quota_place: match (from_flag, later_files.last()) {
                (Some(_), _) => QuotaPlace::Flag,
                (None, Some(path)) => QuotaPlace::LaterFile(path),
                (None, None) => QuotaPlace::DropIn(drop_in),
            },
        }
    }

    pub fn join_port(&self) -> u16 {
        if self.distribution == Distribution::Rke2 {
            return RKE2_JOIN_PORT;
        }
        let configured = self
            .get("supervisor-port")
            .or(self.get("https-listen-port"));
        configured
            .and_then(|port| port.parse().ok())
            .unwrap_or(K3S_DEFAULT_JOIN_PORT)
    }

    /// Reads the etcd configuration that the server writes to `server/db/etcd/config`. If that
    /// directory was moved aside, reads a moved copy. Returns `None` if no copy is readable.
    pub async fn etcd_config(&self, machine: &dyn Machine) -> Option<EtcdConfig> {
        let directory = self.data_path("server/db");
        let mut names = machine.list(&directory).await.ok()?;
        // This tool renames the data to `etcd.before-STAMP`, and the server itself to `etcd-backup-TIME`.
        names.retain(|name| name.starts_with("etcd.before-") || name.starts_with("etcd-backup-"));
        // The names are sorted and are tried from the end, so the current directory comes first.
        names.push("etcd".to_owned());
        while let Some(name) = names.pop() {
            let path = format!("{directory}/{name}/config");
            let text = machine.read_text(&path).await.unwrap_or_default();
            // Even for a moved copy, record the usual path as the `config_file`.
            let Some(mut config) = parse_config_file(&format!("{directory}/etcd/config"), &text)
            else {
                continue;
            };
            // The server writes the advertised peer URL only for the first start. If it is missing,
            // use the first peer listener that is not on loopback.
            let listeners = config.get("listen-peer-urls").unwrap_or_default();
            let is_external = |url: &&str| {
                url.contains("//") && !url.contains("//127.") && !url.contains("[::1]")
            };
            if let Some(url) = listeners.split(',').find(is_external).map(str::to_owned) {
                let flag = "initial-advertise-peer-urls".to_owned();
                config.flags.entry(flag).or_insert(url);
            }
            // A reset leaves this flag in the file, which the next start writes again from the server's settings.
            config.flags.remove("force-new-cluster");
            let is_forced = self.get("cluster-reset").is_some_and(|it| it != "false")
                || self.occurrences("etcd-arg").any(|(it, _)| {
                    it.replace("force-new-cluster=false", "")
                        .contains("force-new-cluster")
                });
            config
                .flags
                .extend(is_forced.then(|| ("force-new-cluster".to_owned(), "true".to_owned())));
            return Some(config);
        }
        None
    }

    /// Derives the member's name and URLs, for when [`Self::etcd_config`] finds nothing. Uses `node-name` or
    /// else the host name, and `node-ip` or else the address of the default route's interface.
    pub async fn etcd_config_without_data(&self, machine: &dyn Machine) -> EtcdConfig {
        let host = machine.read_text("/proc/sys/kernel/hostname").await;
        let host = host.as_deref().unwrap_or_default().trim();
        let mut flags = vec![format!("--name={}", self.get("node-name").unwrap_or(host))];
        let address_text = match self.get("node-ip") {
            Some(configured) => configured.to_owned(),
            None => {
                // Without a default route, `dev -` makes `ip` fail instead of listing every interface.
                let script = "ip -o -4 address show $(ip route show default | grep -o -m1 'dev [^ ]*' || echo dev -)";
                let output = machine.run(&["sh", "-c", script]).await.unwrap_or_default();
                String::from_utf8_lossy_owned(output.stdout)
            }
        };
        // Take the first IP address, whether the text is a list or `ip` output such as `inet 10.0.0.1/24`.
        let mut words = address_text.split([',', '"', ' ', '/']);
        if let Some(address) = words.find_map(|word| word.parse().ok()) {
            for (flag, port) in [
                ("advertise-client-urls", 2379),
                ("initial-advertise-peer-urls", 2380),
            ] {
                let socket = std::net::SocketAddr::new(address, port);
                flags.push(format!("--{flag}=https://{socket}"));
            }
        }
        EtcdConfig::from_command(flags.iter().map(String::as_str), [])
    }
}

/// Parses a configuration file. As in k3s, a repeated key has its last value
/// (pkg/configfilearg/parser.go).
fn parse_settings(path: &str, text: &str) -> Result<Map<String, Value>, UnitError> {
    // The parser's own message would quote the file, and with it the token.
    let line = match base::yaml::parse_with_duplicates(text.trim_start_matches('\u{feff}')) {
        Ok(Value::Object(entries)) => return Ok(entries),
        Ok(Value::Null) => return Ok(Map::new()),
        Ok(_) => None,
        Err(error) => error
            .location()
            .map(|location| format!(" (line {})", location.line())),
    };
    let problem = format!("is not a valid YAML mapping{}", line.unwrap_or_default());
    Err(UnitError::new(path, problem))
}

fn default_if_missing<T: Default>(path: &str, read: io::Result<T>) -> Result<T, UnitError> {
    match read {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(UnitError::unreadable(path, &error))
        }
        other => Ok(other.unwrap_or_default()),
    }
}
