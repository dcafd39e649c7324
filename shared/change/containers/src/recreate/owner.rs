// SPDX-License-Identifier: Apache-2.0

//! Detects containers that Swarm, Kubernetes, Compose or systemd manages.

use base::error::ShownError;
use serde_json::Value;

/// Refuses a container that Swarm or Kubernetes would replace. Returns a warning if a Compose file
/// or a systemd unit may define it, and otherwise `None`. A Compose container is refused unless
/// `removes_old` is set: labels cannot be changed, so the old container would stay in the project.
pub fn check_owner(container: &Value, removes_old: bool) -> Result<Option<String>, ShownError> {
    let label = |name: &str| container["Config"]["Labels"][name].as_str();
    if label("com.docker.swarm.task.id").is_some() {
        let service = label("com.docker.swarm.service.name").unwrap_or("SERVICE");
        return Err(ShownError::refused(format!(
            "it is a task of the Swarm service \"{service}\", which would replace it"
        ))
        .with_hint(format!(
            "change the service: `docker service update {service}`"
        )));
    }
    // The labels of dockershim and cri-dockerd.
    if let Some(pod) = label("io.kubernetes.pod.name") {
        let namespace = label("io.kubernetes.pod.namespace").unwrap_or("default");
        return Err(ShownError::refused(format!(
            "it belongs to the pod \"{namespace}/{pod}\", which the kubelet would re-create"
        ))
        .with_hint(
            "change the pod with `kubectl edit`, or edit its manifest in \
             /etc/kubernetes/manifests if it is a static pod",
        ));
    }
    // Compose containers are excluded, because they look attached even after `up --detach`.
    if in_foreground(container) && label("com.docker.compose.project").is_none() {
        return Ok(Some("it runs in the foreground; if a systemd unit started it, change the unit too, or the unit will replace the new container".to_owned()));
    }
    // Compose never restarts a container from `docker compose run`.
    let is_one_off = label("com.docker.compose.oneoff") == Some("True");
    if let Some(project) = label("com.docker.compose.project").filter(|_| !is_one_off) {
        if !removes_old {
            return Err(ShownError::refused(format!(
                "it belongs to the compose project \"{project}\"; the old container would remain in the project, and `docker compose start` or `up` could start both on the same data"
            ))
            .with_hint(
                "add `--remove-old` to remove the old container once the new one is running, or \
                 edit the Compose file and run `docker compose up`",
            ));
        }
        let files = label("com.docker.compose.project.config_files").unwrap_or("file unknown");
        return Ok(Some(format!(
            "it was created by docker compose (project \"{project}\", {files}): change it there too, or the next `up` reverts the change"
        )));
    }
    Ok(None)
}

/// Returns whether a client, such as a terminal or a unit's `docker run`, may be attached.
fn in_foreground(container: &Value) -> bool {
    let is_set = |pointer| container.pointer(pointer).and_then(Value::as_bool) == Some(true);
    is_set("/State/Running") && (is_set("/Config/AttachStdout") || is_set("/Config/AttachStderr"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn orchestrated_containers_are_refused() {
        let container_with = |labels| json!({ "Config": { "Labels": labels } });
        for labels in [
            json!({"com.docker.swarm.task.id": "x", "com.docker.swarm.service.name": "web"}),
            json!({"io.kubernetes.pod.name": "etcd-n1", "io.kubernetes.pod.namespace": "kube-system"}),
        ] {
            assert!(
                check_owner(&container_with(labels.clone()), true).is_err(),
                "{labels}"
            );
        }
        let compose_container = container_with(json!({"com.docker.compose.project": "p"}));
        assert!(check_owner(&compose_container, false).is_err());
        assert!(check_owner(&compose_container, true).is_ok());
        for labels in [
            json!(null),
            json!({"app": "etcd"}),
            json!({"com.docker.compose.project": "p", "com.docker.compose.oneoff": "True"}),
        ] {
            assert!(
                check_owner(&container_with(labels.clone()), false).is_ok(),
                "{labels}"
            );
        }
    }

    #[test]
    fn a_running_attached_container_is_in_the_foreground() {
        let container_with = |running, attached| json!({ "State": { "Running": running }, "Config": { "AttachStdout": attached } });
        assert!(in_foreground(&container_with(true, true)));
        assert!(
            !in_foreground(&container_with(true, false))
                && !in_foreground(&container_with(false, true))
        );
    }
}
