// SPDX-License-Identifier: Apache-2.0

//! Interprets a container's inspect data: its restart policy, its etcd binary, and the obstacles that
//! make the tool refuse to re-create it.

use jiff::{SignedDuration, Timestamp};
use planner::RefusalId;
use serde_json::Value;

use super::containers::{MemberContainers, strings};
use crate::paths::file_name;
use crate::view::{NodeWording, Obstacle};

pub fn wording(container: &str) -> NodeWording {
    NodeWording {
        process: "container".to_owned(),
        recreate: None,
        change_image: format!("run `docker-inspect-run --recreate {container} --image IMAGE`"),

        rejoin_advice: "`rke up` for RKE, the `recover-control-plane.yml` playbook for kubespray"
            .to_owned(),
        not_started_advice: String::new(),
        certificates:
            "Renew the certificate with the distribution's own command (`rke cert rotate`, \
                       kubespray's `cluster.yml` playbook)."
                .to_owned(),
    }
}

/// A container's restart policy as `docker update --restart` takes it.
pub fn restart_policy_argument(inspect: &Value) -> String {
    let policy = &inspect["HostConfig"]["RestartPolicy"];
    let name = policy["Name"].as_str().unwrap_or("no");
    match policy["MaximumRetryCount"].as_i64() {
        Some(maximum @ 1..) => format!("{name}:{maximum}"),
        _ => name.to_owned(),
    }
}

pub fn obstacles(containers: &MemberContainers, member_label: &str) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    let mut add = |refusal: RefusalId, sentence: String, remedy: &str| {
        obstacles.push(Obstacle::new(refusal, sentence, remedy));
    };
    // The template is the inspect data of the container on which a new one would be based.
    let Some(template) = containers.template() else {
        return obstacles;
    };
    if template["HostConfig"]["AutoRemove"].as_bool() == Some(true) {
        add(
            RefusalId::AutoRemove,
            format!("{member_label} was created with `--rm`: stopping it would delete it"),
            "re-create it without `--rm` first (docker-inspect-run --recreate keeps its volumes)",
        );
    }
    let label = |name: &str| template["Config"]["Labels"][name].as_str();
    if let Some(service) = label("com.docker.swarm.service.name") {
        add(
            RefusalId::NotOursToChange,
            format!("{member_label} is a task of the Swarm service \"{service}\""),
            "Swarm re-creates its tasks automatically: remove the member, clear its volume, add it again, and give the service the new settings with `docker service update`",
        );
    }
    // The old container keeps its labels, so Compose could start both containers on the same data.
    if let Some(project) = label("com.docker.compose.project") {
        add(
            RefusalId::ComposeProject,
            format!("{member_label} belongs to the compose project \"{project}\""),
            "if you override this refusal, remove the old container with `kubectl etcd-replace cleanup` before the next `docker compose` command",
        );
    } else if may_be_run_by_service(template, Timestamp::now()) {
        add(
            RefusalId::HeldByAService,
            format!(
                "{member_label} was not created with `--detach`, so a systemd service may manage it"
            ),
            "stop that service on the node (`systemctl stop etcd` on kubespray), wait half a minute, and start it again after the replacement. `docker create` gives a container the same settings, so if there is no such service, override this refusal",
        );
    }
    if !containers.dependents.is_empty() {
        add(
            RefusalId::ReferringContainers,
            format!(
                "{member_label} is used by {}",
                containers.dependents.join(", ")
            ),
            "stop them, and re-create them after the replacement",
        );
    }
    if let Err(error) = super::definition::check_editable(template) {
        add(
            RefusalId::ConfigFile,
            format!("{member_label}: {error}"),
            "re-create it with etcd's flags as separate arguments first (docker-inspect-run prints the command)",
        );
    }
    obstacles
}

/// Whether a service may be waiting to re-create the container. Such a service uses `docker run` without
/// `--detach`. kubespray's runs it again 15 s after an exit (roles/etcd/templates/etcd-docker.service.j2).
fn may_be_run_by_service(inspect: &Value, now: Timestamp) -> bool {
    const RECREATE_WINDOW: SignedDuration = SignedDuration::from_secs(30);
    let is_true = |path: &str| inspect.pointer(path).and_then(Value::as_bool) == Some(true);
    let finished_at = inspect.pointer("/State/FinishedAt").and_then(Value::as_str);
    let finished_at = finished_at.and_then(|time| time.parse::<Timestamp>().ok());
    let is_alive = is_true("/State/Running") || is_true("/State/Restarting");
    let is_attached = is_true("/Config/AttachStdout") || is_true("/Config/AttachStderr");
    let is_recent = |time: Timestamp| now.duration_since(time).abs() < RECREATE_WINDOW;
    is_attached && (is_alive || finished_at.is_some_and(is_recent))
}

pub(crate) fn etcd_program(inspect: &Value) -> String {
    let path = inspect["Path"].as_str();
    let mut words = path.into_iter().chain(strings(&inspect["Args"]));
    let program = words.find(|word| !word.starts_with('-') && file_name(word) == "etcd");
    program.unwrap_or("etcd").to_owned()
}

#[cfg(test)]
mod tests {
    use diagnosis::testing::recorded::assert_refusal;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_program_is_found_behind_an_entrypoint_script() {
        let case = |path: &str, args: &[&str]| etcd_program(&json!({ "Path": path, "Args": args }));
        assert_eq!(
            case("/usr/local/bin/etcd", &["--name=a"]),
            "/usr/local/bin/etcd"
        );
        assert_eq!(case("/entry.sh", &["/opt/etcd", "--name"]), "/opt/etcd");
        assert_eq!(case("/entry.sh", &[]), "etcd");
    }

    #[test]
    fn a_container_that_cannot_be_stopped_or_replaced_is_refused() {
        let etcd = ["etcd", "--name=a"];
        let compose = json!({"com.docker.compose.project": "shop"});
        for (mut inspect, dependent) in [
            (
                json!({"Config": {"Cmd": etcd}, "HostConfig": {"AutoRemove": true}}),
                None,
            ),
            (json!({"Config": {"Cmd": etcd, "Labels": compose}}), None),
            (
                json!({"Config": {"Cmd": etcd, "AttachStdout": true}, "State": {"Running": true}}),
                None,
            ),
            (
                json!({"Config": {"Cmd": ["sh", "-c", "exec etcd --name=a"]}}),
                None,
            ),
            (
                json!({"Config": {"Cmd": etcd}}),
                Some("\"backup\" (its volumes)".to_owned()),
            ),
        ] {
            inspect["HostConfig"]["NetworkMode"] = json!("host");
            let containers = MemberContainers {
                current: Some(inspect),
                dependents: Vec::from_iter(dependent),
                ..MemberContainers::default()
            };
            let [obstacle] = obstacles(&containers, "here").try_into().unwrap();
            assert_refusal(&obstacle.into_refusal());
        }
    }
}
