// SPDX-License-Identifier: Apache-2.0

//! Builds the manual steps that `recover` prints for RKE2 and k3s. One *server* (a control-plane node)
//! becomes a cluster of one with `--cluster-reset`, and the others join it with empty data.
//!
//! A server that starts with neither data nor a `server` setting creates a new, empty cluster. Each
//! server is therefore pointed at the reset one before its data is moved.

use base::shell::{join, quote};
use model::Distribution;
use planner::script::{bash, chain, indented, step};
use recovery::Candidate;

pub const RESTORE_IN_RANCHER: &str = "Rancher provisioned these nodes and rewrites their \
    configuration, so do not reset the cluster by hand. Copy every data directory, then restore an \
    etcd snapshot from the cluster's page in Rancher. Writes made after that snapshot are lost";

/// The drop-in file that sets `server` during a join. It sorts after the usual files, and so overrides them.
pub const JOIN_CONFIG: &str = "zz-kubectl-etcd-join.yaml";
/// This path and the next are relative to the server's `data-dir`.
pub const ETCD_DATA_PATH: &str = "server/db/etcd";
pub const ETCD_MANIFEST_PATH: &str = "agent/pod-manifests/etcd.yaml";

/// The settings that were read on the node of one server.
pub struct Server {
    /// The name of the server's etcd member.
    pub name: String,
    /// The host of the member's peer URL.
    pub host: String,
    /// The URL at which other servers join it.
    pub url: String,
    pub unit: String,
    /// `data-dir`, with a trailing slash.
    pub data_directory: String,
    pub drop_in_directory: String,
    pub snapshot_directory: Option<String>,
    /// The value of a `server` setting that [`JOIN_CONFIG`] cannot override, and the place where it is set.
    pub fixed_server: Option<(String, String)>,
    pub reset_command: Vec<String>,
    /// The settings that `reset_command` omits, because they can hold credentials.
    pub omitted: Vec<String>,
    /// Whether `token` or `token-file` is set. If not, the join uses the node's own `server/token`.
    pub has_token: bool,
    pub has_data: bool,
    pub has_manifest: bool,
    pub is_provisioned_by_rancher: bool,
    /// The timestamp in the names of the backups that the steps make.
    pub stamp: String,
}

impl Server {
    fn path(&self, relative: &str) -> String {
        format!("{}{relative}", self.data_directory)
    }

    fn step(&self, action: &str, commands: &[String]) -> String {
        let commands = indented(&chain(commands.iter().cloned()), "     $ ".len());
        format!(
            "On {} ({}), {action}:\n     $ {commands}",
            self.host, self.name
        )
    }

    fn systemctl(&self, verb: &str) -> String {
        sudo(&["systemctl", verb, &self.unit])
    }

    fn backup_path(&self, relative: &str) -> String {
        format!("{}.before-{}", self.path(relative), self.stamp)
    }

    fn reset_step(&self) -> String {
        let mut action = "copy the data and reset the cluster".to_owned();
        if !self.omitted.is_empty() {
            action += &format!(
                ". The reset command omits {}, which can hold credentials",
                self.omitted.join(", ")
            );
        }
        let words: Vec<&str> = self.reset_command.iter().map(String::as_str).collect();
        let backup = self.backup_path(ETCD_DATA_PATH);
        let copy = sudo(&["cp", "-aT", &self.path(ETCD_DATA_PATH), &backup]);
        // `mkdir` fails on a second run, and so keeps the reset data from overwriting the copy.
        let mkdir = sudo(&["mkdir", &backup]);
        let commands = [mkdir, copy, sudo(&words), self.systemctl("start")];
        self.step(&action, &commands)
    }

    /// Builds the step that sets this server's data aside and joins it to the cluster at `url`. `recovered`
    /// lists the servers that earlier steps have already reset or joined.
    fn join_step(&self, url: &str, recovered: &[&Self]) -> String {
        let file = format!("{}/{JOIN_CONFIG}", self.drop_in_directory);
        let leads_to_recovered = |value: &str| recovered.iter().any(|other| other.url == value);
        let action = match self.fixed_server.as_ref() {
            Some((value, source)) if !leads_to_recovered(value) => format!(
                "first change `server` in {source} to {url} and run `sudo systemctl \
                 daemon-reload`. Then join the cluster"
            ),
            _ => "join the cluster".to_owned(),
        };
        let mut lines = vec![format!("server: {}", yaml_string(url))];
        let mut commands = Vec::new();
        if !self.has_token {
            let token = self.path("server/token");
            commands.push(sudo(&["test", "-s", &token]));
            lines.push(format!("token-file: {}", yaml_string(&token)));
        }
        commands.push(sudo(&["mkdir", "-p", &self.drop_in_directory]));
        let temporary = format!("{file}.new");
        commands.push(format!(
            "printf '%s\\n' {} | sudo tee {}",
            join(lines.iter().map(String::as_str)),
            quote(&temporary)
        ));
        commands.push(sudo(&["mv", &temporary, &file]));
        if self.has_data {
            let backup = self.backup_path(ETCD_DATA_PATH);
            commands.push(sudo(&["mv", "-T", &self.path(ETCD_DATA_PATH), &backup]));
        }
        // Move the manifest aside, or RKE2's kubelet would start the old etcd pod before the server joins.
        if self.has_manifest {
            let backup = self.backup_path("agent/etcd.yaml");
            commands.push(sudo(&["mv", "-T", &self.path(ETCD_MANIFEST_PATH), &backup]));
        }
        // Delete the drop-in file only after the join, because the server reads it again at every attempt.
        // `systemctl start` succeeds once the server has joined.
        commands.extend([self.systemctl("start"), sudo(&["rm", &file])]);
        self.step(&action, &commands)
    }
}

fn sudo(words: &[&str]) -> String {
    format!("sudo {}", join(words.iter().copied()))
}

/// The steps that reset the cluster on the member named `source`, and join the other `members`. `servers` are
/// the members whose settings could be read. `None` if `source` is not among them.
pub fn steps(source: &str, members: &[Candidate], servers: &[&Server]) -> Option<Vec<String>> {
    let reset_server = *servers.iter().find(|server| server.name == source)?;
    let url = reset_server.url.clone();
    let unread = members.iter().map(|member| member.name.as_str());
    let unread = unread.filter(|name| servers.iter().all(|server| server.name != *name));
    let unread = unread.collect::<Vec<_>>().join(", ");

    let mut steps = vec!["Run the steps in order, and stop if one fails.".to_owned()];
    if !unread.is_empty() {
        steps.push(format!(
            "The settings of {unread} could not be read. Make sure that the server is stopped \
             there, and that it stays stopped until the last step."
        ));
    }
    let stop = |server: &&Server| server.step("stop the server", &[server.systemctl("stop")]);
    steps.extend(servers.iter().map(stop));
    steps.push(reset_server.reset_step());
    // A server whose `server` setting cannot be overridden joins last, because the server that the setting
    // names must be back first.
    let mut others = servers.to_vec();
    others.retain(|server| server.name != source);
    others.sort_by_key(|server| server.fixed_server.is_some());
    let mut recovered = vec![reset_server];
    for server in others {
        steps.push(server.join_step(&url, &recovered));
        recovered.push(server);
    }
    if !unread.is_empty() {
        steps.push(join_by_hand(&unread, &url));
    }
    Some(steps)
}

/// The procedure for nodes whose settings are unknown. `flags` are added to the reset command, and must
/// start with a space. They follow an empty `--server=`, because the reset fails while `server` is set.
pub fn general_steps(distribution: Distribution, flags: &str) -> Vec<String> {
    let program = distribution.name().to_lowercase();
    vec![
        "If a node has `config.yaml.d/50-rancher.yaml`, restore a snapshot in Rancher instead."
            .to_owned(),
        format!("Stop {program} on every server."),
        format!(
            "On one server, run `{program} server --cluster-reset --server={flags}` as root, with \
             the other flags and variables of its unit. Then start the unit."
        ),
        join_by_hand("the other servers", "the URL of the reset server"),
    ]
}

pub fn restore_steps(distribution: Distribution, path_on_server: &str) -> Vec<String> {
    // Some releases double the absolute path of a compressed snapshot (k3s-io/k3s#14526).
    let unpacked = path_on_server
        .strip_suffix(".zip")
        .map(|stem| quote(&format!("{stem}.unpacked")));
    let path = quote(path_on_server);
    // If S3 is configured, the server would look for the file there.
    let flags = format!(
        " --etcd-s3=false --cluster-reset-restore-path={}",
        unpacked.as_ref().unwrap_or(&path)
    );
    let mut steps = general_steps(distribution, &flags);
    if let Some(file) = unpacked {
        let unpack = bash(&[format!(
            "umask 077; unzip -p {path} > {file}.part; mv {file}.part {file}"
        )]);
        // The snapshot is unpacked before the step that stops the servers.
        let text = "Unpack the snapshot on the server that will restore it:";
        steps.insert(1, step(text, [format!("sudo {unpack}")]));
    }
    steps
}

fn join_by_hand(names: &str, url: &str) -> String {
    format!(
        "Join {names}, one server at a time. First set `server` to {url} and configure the token, \
         because a server without `server` creates a new, empty cluster. Then rename `{ETCD_DATA_PATH}` in \
         its data directory and start the unit."
    )
}

fn yaml_string(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""))
}
