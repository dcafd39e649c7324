// SPDX-License-Identifier: Apache-2.0

//! Recognises etcd containers in Docker's JSON, and extracts their state and configuration.

use etcd_api::config::certificate_paths;
use jiff::Timestamp;
use model::{EtcdConfig, Probe, ProcessKind, ProcessObservation, ProcessState};
use serde_json::Value;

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
    let program = command.split_whitespace().next().unwrap_or_default();
    let program = program.trim_matches(['"', '\'']);
    if program.rsplit('/').next() == Some("etcd") {
        return true;
    }
    // etcd may be started by a shell (`sh -c "exec etcd …"`) or by an entrypoint script.
    let image = list_entry["Image"].as_str().unwrap_or_default();
    let mut bare_names = strings(&list_entry["Names"]).map(|name| name.trim_start_matches('/'));
    let is_etcd_name = |name: &str| {
        name.strip_prefix("etcd")
            .is_some_and(|rest| rest.chars().all(|c| c.is_ascii_digit()))
    };
    bare_names.any(is_etcd_name) || (image.contains("etcd") && command.contains("etcd --"))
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
            arguments.extend(word.split_whitespace());
        } else {
            arguments.push(word);
        }
    }
    EtcdConfig::from_command(arguments, strings(&inspect["Config"]["Env"]))
}

fn strings(array: &Value) -> impl Iterator<Item = &str> {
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
        kind: ProcessKind::DockerContainer,
        name: name.trim_start_matches('/').to_owned(),
        id: text(&inspect["Id"]),
        seen_on: seen_on.to_owned(),
        node: None,
        image: text(&inspect["Config"]["Image"]),
        state: process_state,
        state_text,
        exit_code: exit_code.filter(|code| has_exited || *code != 0),
        oom_killed: flag("OOMKilled"),
        restart_count: inspect["RestartCount"].as_u64(),
        started_at: time(&state["StartedAt"]),
        finished_at: time(&state["FinishedAt"]),
        error: text(&state["Error"]),
        restart_policy: text(&inspect["HostConfig"]["RestartPolicy"]["Name"]),
        config: config_from_inspect(inspect),
        log: Probe::NotTried,
        pod: None,
        host: None,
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
