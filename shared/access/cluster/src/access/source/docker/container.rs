// SPDX-License-Identifier: Apache-2.0

//! Recognises etcd containers in Docker's JSON, and extracts their state and configuration.

use etcd_api::config::certificate_paths;
use jiff::Timestamp;
use model::{
    ConfiguredLimit, DataHome, EtcdConfig, ProcessKind, ProcessObservation, ProcessSetup,
    ProcessState, Resource, Setting, StartChain, StartFault,
};
use serde_json::Value;

use super::definition::container_paths;
use crate::access::source::machine::recognize;

const BITNAMI_SCRIPT: &str = "/opt/bitnami/scripts/etcd/run.sh";

/// Whether an entry of `GET /containers/json` may be an etcd server.
///
/// RKE1 labels it; kubespray calls it `etcd1`; compose files name it as they like but run a
/// program called `etcd`; the kubelet's containers carry the pod's container name.
pub fn may_be_etcd(list_entry: &Value) -> bool {
    let command = list_entry["Command"].as_str().unwrap_or_default();
    if is_proxy(command) {
        return false;
    }
    let label = |name: &str| list_entry["Labels"][name].as_str();
    if let Some(name) = label("io.kubernetes.container.name") {
        return name == "etcd";
    }
    if let Some(name) = label("io.rancher.rke.container.name") {
        return name == "etcd";
    }
    if label(machine::container::names::LABEL).is_some() {
        return false;
    }
    if runs_etcd(command.split_whitespace()) || command.contains(BITNAMI_SCRIPT) {
        return true;
    }
    // An entrypoint script can hide the program.
    let mut bare_names = strings(&list_entry["Names"]).map(|name| name.trim_start_matches('/'));
    let is_etcd_name = |name: &str| {
        name.strip_prefix("etcd")
            .is_some_and(|rest| rest.chars().all(|c| c.is_ascii_digit()))
    };
    bare_names.any(is_etcd_name)
}

/// Whether a command starts etcd itself, or passes it to a shell, an init process or an entrypoint script.
fn runs_etcd<'a>(words: impl Iterator<Item = &'a str>) -> bool {
    const STARTERS: [&str; 9] = [
        "exec",
        "-c",
        "-ec",
        "-ce",
        "--",
        "&&",
        "tini",
        "dumb-init",
        "env",
    ];
    let mut may_be_program = true;
    for word in words {
        let name = word
            .trim_matches(['"', '\''])
            .rsplit('/')
            .next()
            .unwrap_or_default();
        if name == "etcd" && may_be_program {
            return true;
        }
        may_be_program =
            STARTERS.contains(&name) || name.contains("entrypoint") || name.ends_with(';');
    }
    false
}

/// Whether a command line runs etcd's gRPC proxy or its gateway, neither of which is a member.
pub(crate) fn is_proxy(command: &str) -> bool {
    let words: Vec<&str> = command.split_whitespace().collect();
    words
        .windows(2)
        .any(|pair| matches!(pair, ["grpc-proxy" | "gateway", "start"]))
}

pub fn config_from_inspect(inspect: &Value) -> EtcdConfig {
    let mut command: Vec<&str> = strings(&inspect["Config"]["Entrypoint"]).collect();
    command.extend(strings(&inspect["Config"]["Cmd"]));
    if command.is_empty() {
        command.extend(strings(&inspect["Args"]));
    }
    let mut arguments: Vec<&str> = Vec::new();
    for word in command {
        // With `sh -c "etcd --name …"`, the flags are inside one argument.
        if word.contains("etcd ") && word.contains("--") {
            arguments.extend(
                word.split_whitespace()
                    .filter(|it| *it != "\\")
                    .map(|it| it.trim_matches(['"', '\''])),
            );
        } else {
            arguments.push(word);
        }
    }
    let mut environment = Vec::from_iter(strings(&inspect["Config"]["Env"]));
    let is_bitnami = arguments.contains(&BITNAMI_SCRIPT);
    if is_bitnami {
        // The script supplies two defaults, and overrides the data directory (Bitnami's etcd-env.sh).
        environment.splice(
            ..0,
            [
                "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379",
                "ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.1:2379",
            ],
        );
        environment.push("ETCD_DATA_DIR=/bitnami/etcd/data");
        const FILE: &str = "/opt/bitnami/etcd/conf/etcd.yaml";
        if container_paths(inspect).on_node(FILE).is_ok() {
            arguments.extend(["--config-file", FILE]);
        }
    }
    // The options of a shell or an init process are not etcd's.
    let program = (0..arguments.len()).find(|last| runs_etcd(arguments[..=*last].iter().copied()));
    let config = EtcdConfig::from_command(arguments.split_off(program.unwrap_or(0)), environment);
    match is_bitnami || program.is_some() {
        true => config.with_defaults(working_directory(inspect)),
        false => config,
    }
}

/// Parses the text of the container's `--config-file`.
pub fn config_from_file(inspect: &Value, path: &str, text: &str) -> Option<EtcdConfig> {
    Some(etcd_api::config::parse_config_file(path, text)?.with_defaults(working_directory(inspect)))
}

fn working_directory(inspect: &Value) -> &str {
    inspect["Config"]["WorkingDir"].as_str().unwrap_or_default()
}

/// Returns what the engine shows without access to its node.
fn start_chain(inspect: &Value) -> StartChain {
    let command = Setting::new(
        "command",
        inspect["Path"].as_str().unwrap_or_default(),
        None,
    );
    let error = inspect["State"]["Error"]
        .as_str()
        .filter(|error| !error.is_empty() && inspect["State"]["Running"] != true);
    let broken =
        error.map(
            |error| match recognize("the engine", error, StartFault::StartFailed).0 {
                found if found.fault == StartFault::ProgramMissing => {
                    found.at(command.clone()).of_last_attempt()
                }
                found => model::Break::new(StartFault::StartFailed, &found.source, found.message)
                    .of_last_attempt(),
            },
        );
    let data_home = config_from_inspect(inspect)
        .get("data-dir")
        .map_or(DataHome::Unknown, |path| {
            container_paths(inspect).on_node(path).into()
        });
    StartChain {
        breaks: Vec::from_iter(broken),
        settings: vec![command],
        data_home,
        ..StartChain::default()
    }
}

fn limits(inspect: &Value) -> Vec<ConfiguredLimit> {
    let number = |key: &str| inspect["HostConfig"][key].as_f64().filter(|it| *it > 0.0);
    let mut found = Vec::new();
    found.extend(number("NanoCpus").map(|it| (Resource::Cpu, format!("--cpus {}", it / 1e9))));
    found.extend(number("CpuQuota").map(|it| (Resource::Cpu, format!("--cpu-quota {it}"))));
    found.extend(number("Memory").map(|it| {
        (
            Resource::Memory,
            format!("--memory {:.0}m", it / 1_048_576.0),
        )
    }));
    for (key, flag) in [
        ("ReadBps", "read-bps"),
        ("WriteBps", "write-bps"),
        ("ReadIOps", "read-iops"),
        ("WriteIOps", "write-iops"),
    ] {
        let devices = inspect["HostConfig"][format!("BlkioDevice{key}")]
            .as_array()
            .into_iter()
            .flatten();
        found.extend(devices.map(|it| {
            (
                Resource::Io,
                format!(
                    "--device-{flag} {}:{}",
                    it["Path"].as_str().unwrap_or_default(),
                    it["Rate"]
                ),
            )
        }));
    }
    found
        .into_iter()
        .map(|(resource, setting)| ConfiguredLimit {
            resource,
            setting,
            source: "the container's options".to_owned(),
        })
        .collect()
}

pub(super) fn strings(array: &Value) -> impl Iterator<Item = &str> {
    let items = array.as_array().into_iter().flatten();
    items.filter_map(Value::as_str)
}

pub(crate) fn environment_value(inspect: &Value, name: &str) -> Option<String> {
    let mut pairs = strings(&inspect["Config"]["Env"]);
    pairs.find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
}

/// Converts a container's inspect data to an observation. The caller adds the log.
pub fn process_from_inspect(inspect: &Value, seen_on: &str) -> ProcessObservation {
    let state = &inspect["State"];
    let flag = |name: &str| state[name].as_bool().unwrap_or(false);
    let exit_code = state["ExitCode"].as_i64();
    let status = state["Status"].as_str().unwrap_or("unknown");
    let process_state = match status {
        "running" if flag("Paused") => ProcessState::Paused,
        "running" => ProcessState::Running,
        "paused" => ProcessState::Paused,
        "restarting" => ProcessState::Restarting,
        "exited" | "dead" => ProcessState::Exited,
        "created" => ProcessState::Created,
        _ => ProcessState::Unknown,
    };
    let has_exited = [ProcessState::Restarting, ProcessState::Exited].contains(&process_state);
    let state_text = match (process_state, exit_code) {
        (ProcessState::Restarting, Some(code)) => format!("Restarting ({code})"),
        (ProcessState::Exited, Some(code)) => format!("Exited ({code})"),
        (ProcessState::Running, _) => "Up".to_owned(),
        (ProcessState::Paused, _) => "Up (Paused)".to_owned(),
        (ProcessState::Created, _) => "Created".to_owned(),
        _ => status.to_owned(),
    };
    let text = |value: &Value| value.as_str().filter(|t| !t.is_empty()).map(str::to_owned);
    // Docker writes year 1 for "never".
    let time = |value: &Value| {
        let text = value.as_str().filter(|t| !t.starts_with("0001-"))?;
        text.parse::<Timestamp>().ok()
    };
    let name = inspect["Name"].as_str().unwrap_or_default();
    ProcessObservation {
        id: text(&inspect["Id"]),
        seen_on: seen_on.to_owned(),
        image: text(&inspect["Config"]["Image"]),
        state_text,
        exit_code: exit_code.filter(|code| has_exited || *code != 0),
        oom_killed: flag("OOMKilled"),
        restart_count: inspect["RestartCount"].as_u64(),
        started_at: time(&state["StartedAt"]),
        finished_at: time(&state["FinishedAt"]),
        error: text(&state["Error"]),
        restart_policy: text(&inspect["HostConfig"]["RestartPolicy"]["Name"]),
        config: config_from_inspect(inspect),
        setup: ProcessSetup {
            limits: limits(inspect),
            start_chain: start_chain(inspect),
            compose_project: text(&inspect["Config"]["Labels"]["com.docker.compose.project"]),
            ..ProcessSetup::default()
        },
        ..ProcessObservation::new(
            ProcessKind::DockerContainer,
            name.trim_start_matches('/').to_owned(),
            process_state,
        )
    }
}

/// Returns the candidate paths of a client's CA, certificate and key in the container, best first.
pub fn client_certificate_paths(inspect: &Value, config: &EtcdConfig) -> Vec<[String; 3]> {
    certificate_paths(|name| environment_value(inspect, name), config)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_etcd_server_containers_match() {
        let cases = [
            (
                json!({"Names": ["/db"], "Command": "/bin/sh /entrypoint.sh etcd --name a"}),
                true,
            ),
            (
                json!({"Names": ["/db"], "Command": "/entrypoint.sh /opt/bitnami/scripts/etcd/run.sh"}),
                true,
            ),
            (
                json!({"Names": ["/app"], "Command": "server --store etcd --port 1"}),
                false,
            ),
            (
                json!({"Names": ["/etcd2"], "Command": "sh -c 'exec etcd grpc-proxy start --a'"}),
                false,
            ),
            (
                json!({"Names": ["/etcd"], "Command": "/usr/local/bin/etcd --name=a",
                    "Labels": {"io.rancher.rke.container.name": "etcd"}}),
                true,
            ),
            (
                json!({"Names": ["/etcd-rolling-snapshots"], "Command": "/opt/rke-tools/rke-etcd-backup",
                    "Labels": {"io.rancher.rke.container.name": "etcd-rolling-snapshots"}}),
                false,
            ),
            (
                json!({"Names": ["/etcd1"], "Command": "/usr/local/bin/etcd", "Labels": {}}),
                true,
            ),
            (
                json!({"Names": ["/my-store"], "Command": "etcd --listen-client-urls x", "Labels": {}}),
                true,
            ),
            (
                json!({"Names": ["/k8s_POD_etcd-k1_kube-system_x_0"], "Command": "/pause",
                    "Labels": {"io.kubernetes.container.name": "POD"}}),
                false,
            ),
            (
                json!({"Names": ["/k8s_etcd_etcd-k1_kube-system_x_0"], "Command": "etcd --a",
                    "Labels": {"io.kubernetes.container.name": "etcd"}}),
                true,
            ),
            (
                json!({"Names": ["/etcd-log-linker"], "Command": "/x/etcd-linker", "Labels": null}),
                false,
            ),
        ];
        for (list_entry, want) in cases {
            assert_eq!(may_be_etcd(&list_entry), want, "{list_entry}");
        }
    }

    #[test]
    fn a_crash_looping_container_is_read() {
        let inspect = json!({
            "Id": "abc", "Name": "/etcd", "RestartCount": 7,
            "State": {"Status": "restarting", "Running": true, "Paused": false, "Restarting": true,
                      "OOMKilled": false, "ExitCode": 2, "Error": "",
                      "StartedAt": "2026-11-22T09:00:00.5Z", "FinishedAt": "2026-11-22T09:00:01Z"},
            "HostConfig": {"RestartPolicy": {"Name": "always"}},
            "Config": {"Image": "i", "Env": ["ETCDCTL_CERT=/c", "ETCDCTL_KEY=/k", "ETCDCTL_CACERT=/ca"],
                       "Entrypoint": null, "Cmd": ["/usr/local/bin/etcd", "--name=etcd-n1"]}
        });
        let process = process_from_inspect(&inspect, "unix:///x");
        assert_eq!(process.state, ProcessState::Restarting);
        assert_eq!(process.state_text, "Restarting (2)");
        assert_eq!(process.restart_count, Some(7));
        assert_eq!(process.config.get("name"), Some("etcd-n1"));
        let paths = client_certificate_paths(&inspect, &process.config);
        assert_eq!(
            paths,
            [["/ca".to_owned(), "/c".to_owned(), "/k".to_owned()]]
        );
    }
}
