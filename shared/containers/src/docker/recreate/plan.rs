// SPDX-License-Identifier: Apache-2.0

use std::time::Duration;

use serde_json::{Value, json};

use super::RecreateError;
use super::operations::restart_policy;
use crate::inspect::{Request, Source, typed_command};

/// What is left of a container with `--rm` when it has stopped.
#[derive(Debug, Clone, PartialEq)]
pub struct Vanishing {
    /// What it is; its volumes are held by name.
    pub request: Request,
    /// The command that makes it again, for a person to type where nothing else could.
    pub command: String,
}

/// What is to be done with one container. Pure data.
#[derive(Debug, Clone, PartialEq)]
pub struct Plan {
    /// ID of the old container.
    pub old_id: String,
    /// Its name, which the new one gets.
    pub name: String,
    /// What the new one is to be; its volumes are held by name.
    pub request: Request,
    /// The old one vanishes with its anonymous volumes when it stops (`--rm`): what makes it again.
    /// One that does not run has nothing to vanish at.
    pub vanishing: Option<Vanishing>,
    /// The old one runs.
    pub up: bool,
    /// The new one is started: the old one runs, or it was asked for.
    pub start: bool,
    /// Its restart policy: name and `MaximumRetryCount`.
    pub policy: (String, i64),
    /// The engine takes several networks in one request (API 1.44).
    pub all_networks: bool,
    /// It is podman, which may be unable to change a restart policy.
    pub podman: bool,
    /// The new one's anonymous volumes are fresh.
    pub fresh_volumes: bool,
    /// How long the new one may take to become healthy; `None`: as long as its health check needs.
    pub healthy_within: Option<Duration>,
    /// How long one without a health check must stay up.
    pub stay_up: Duration,
    /// Remove the old one at the end.
    pub remove_old: bool,
    /// The machine that does it, eight hexadecimal digits.
    pub by: String,
}

impl Plan {
    /// A plan from the old container as it is and the request for the new one.
    pub fn new(old: &Source, request: Request) -> Result<Self, RecreateError> {
        let text = |pointer: &str| {
            old.container
                .pointer(pointer)
                .and_then(Value::as_str)
                .unwrap_or_default()
                .to_owned()
        };
        let flag = |pointer: &str| {
            old.container
                .pointer(pointer)
                .and_then(Value::as_bool)
                .unwrap_or_default()
        };
        let name = text("/Name").trim_start_matches('/').to_owned();
        if flag("/State/Paused") {
            return Err(RecreateError::Unfit {
                why: "it is paused".to_owned(),
                hint: format!("unpause it first with `docker unpause {name}`"),
                name,
            });
        }
        let (policy, retries) = restart_policy(&old.container);
        let up = flag("/State/Running") || flag("/State/Restarting");
        let vanishing = (flag("/HostConfig/AutoRemove") && up).then(|| {
            let mut request = Request::from_source(old);
            request.keep_volumes();
            let command = typed_command(&request, &old.engine);
            Vanishing { request, command }
        });
        Ok(Self {
            old_id: text("/Id"),
            name,
            request,
            vanishing,
            up,
            start: up,
            policy: (policy.to_owned(), retries),
            all_networks: old.engine.speaks(1, 44),
            podman: old.engine.podman,
            fresh_volumes: false,
            healthy_within: None,
            stay_up: Duration::from_secs(3),
            remove_old: false,
            by: "00000000".to_owned(),
        })
    }

    /// The restart policy that the new container gets at the end.
    pub(super) fn new_policy(&self) -> (String, i64) {
        let policy = self.request.host_config.get("RestartPolicy");
        let name = policy
            .and_then(|policy| policy.get("Name"))
            .and_then(Value::as_str);
        let retries = policy.and_then(|policy| policy.get("MaximumRetryCount"));
        (
            name.unwrap_or_default().to_owned(),
            retries.and_then(Value::as_i64).unwrap_or_default(),
        )
    }
}

/// `request` with a restart policy that does nothing: a container that waits for its turn must not
/// be started by an engine that restarts.
pub(super) fn dormant(request: &Request) -> Request {
    let mut request = request.clone();
    let policy = json!({ "Name": "no", "MaximumRetryCount": 0 });
    request
        .host_config
        .insert("RestartPolicy".to_owned(), policy);
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_vanishes_can_be_made_again_by_hand() -> Result<(), RecreateError> {
        let volume = "a".repeat(64);
        let with = |auto_remove, running| Source {
            container: json!({
                "Id": "0123456789abcdef", "Name": "/web",
                "Config": { "Image": "i", "AttachStdout": true, "AttachStderr": true,
                    "Volumes": { "/data": {} } },
                "HostConfig": { "AutoRemove": auto_remove },
                "Mounts": [{ "Type": "volume", "Name": volume, "Destination": "/data", "RW": true }],
                "State": { "Running": running },
            }),
            ..Source::default()
        };
        let plan = |source: &Source| Plan::new(source, Request::from_source(source));
        let command = plan(&with(true, true))?.vanishing.map(|it| it.command);
        let command = command.unwrap_or_default();
        // It ran in the foreground; typed again, it leaves the shell free.
        assert!(
            command.starts_with("docker run --detach --name web --rm "),
            "{command}"
        );
        assert!(
            command.contains(&format!("--volume {volume}:/data ")),
            "{command}"
        );
        assert_eq!(plan(&with(true, false))?.vanishing, None);
        assert_eq!(plan(&with(false, true))?.vanishing, None);
        Ok(())
    }
}
