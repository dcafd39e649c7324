// SPDX-License-Identifier: Apache-2.0

//! After the restore of a backup, verifies that the API servers can use it.

use std::time::{Duration, Instant};

use base::error::ShownError;
use cluster::access::kube_options;
use cluster::control_plane::connect_from_node;
use diagnosis::rules::Commands;
use engine::Failure;
use kubernetes::KubeTarget;
use model::REVISION_BUMP;
use planner::RefusalId;
use serde_json::Value;

use crate::recover::Recovery;

/// The server must decrypt every Secret to apply the selector, and sends none.
const ALL_SECRETS: &str = "/api/v1/secrets?labelSelector=kubectl-etcd.invalid";
/// The last depends on a role binding, which an older backup lacks.
const ADMIN_CONFIGS: [&str; 4] = [
    "/etc/rancher/k3s/k3s.yaml",
    "/etc/rancher/rke2/rke2.yaml",
    "/etc/kubernetes/super-admin.conf",
    "/etc/kubernetes/admin.conf",
];
const TIMEOUT: Duration = Duration::from_secs(90);

/// The answer to a list of the Secrets.
enum Secrets {
    Readable,
    Unreadable(String),
    NotAllowed,
    NoAnswer(String),
}

impl Secrets {
    fn of(status: u16, body: &str) -> Self {
        let body: Value = serde_json::from_str(body).unwrap_or_default();
        let revision = body["metadata"]["resourceVersion"]
            .as_str()
            .and_then(|it| it.parse().ok());
        match status {
            200 if revision >= Some(REVISION_BUMP) => Self::Readable,
            200 => Self::NoAnswer("it does not serve the restored data".to_owned()),
            401 | 403 => Self::NotAllowed,
            // The server's message can quote a stored value.
            _ => Self::Unreadable(format!(
                "it answers a list of the Secrets with status {status}"
            )),
        }
    }
}

impl Recovery {
    pub(crate) async fn verify_kubernetes(&mut self) -> Result<(), Failure> {
        // An earlier release has started the cluster, or the data was still on the node then.
        if let Some(nodes) = self.missing_own_nodes().await? {
            let member = self.joined_member().unwrap_or(self.first_member());
            let client = self
                .context
                .cluster
                .client(&self.endpoint_of(member)?.to_string())
                .await?;
            self.add_own_nodes(&client, Some(nodes)).await?;
        }
        let servers = self.api_servers().await;
        let mut results = Vec::new();
        for (node, machine, address) in &servers.addresses {
            for config in ADMIN_CONFIGS {
                if machine.exists(config).await {
                    let list = async || {
                        let mut connection = connect_from_node(machine, config, address).await?;
                        let page = connection
                            .get(ALL_SECRETS, TIMEOUT)
                            .await
                            .map_err(|error| error.to_string())?;
                        Ok(Secrets::of(page.status, &page.body))
                    };
                    results.push((node.clone(), self.wait_for_secrets(list).await?));
                    break;
                }
            }
        }
        if results.is_empty()
            && let Some(server) = self.context.cluster.api_server()
        {
            let list = async || {
                let target = KubeTarget::load(&kube_options(self.context.cluster.settings()))
                    .await
                    .map_err(|error| error.to_string())?;
                match target.get_text(ALL_SECRETS, "the Secrets").await {
                    Ok(body) => Ok(Secrets::of(200, &body)),
                    Err(kubernetes::KubeError::Answered { code, .. }) => Ok(Secrets::of(code, "")),
                    Err(error) if error.is_transient() => Err(error.to_string()),
                    Err(_) => Ok(Secrets::NotAllowed),
                }
            };
            results.push((server, self.wait_for_secrets(list).await?));
        }
        if !servers.found.is_empty() {
            results.extend(servers.unread.iter().map(|node| {
                (
                    node.clone(),
                    Secrets::NoAnswer("none was found there".to_owned()),
                )
            }));
        }
        let secrets = Some(self.judge_secrets(results)?);
        let remaining_steps = self
            .remaining_steps(&servers)
            .await
            .unwrap_or_else(|error| {
                self.context.warn(&format!(
                    "the remaining steps are unknown: {}",
                    error.message()
                ));
                Vec::new()
            });
        let progress = self.record.kubernetes.get_or_insert_default();
        (progress.secrets, progress.remaining_steps) = (secrets, remaining_steps);
        Ok(())
    }

    async fn wait_for_secrets(
        &self,
        list: impl AsyncFn() -> Result<Secrets, String>,
    ) -> Result<Secrets, ShownError> {
        let (_progress, began) = (
            self.context
                .progress("waiting for an API server to read the Secrets", None),
            Instant::now(),
        );
        let poll = async {
            loop {
                let (result, waited) = (
                    list().await.unwrap_or_else(Secrets::NoAnswer),
                    began.elapsed(),
                );
                // A server that has just started may not have loaded its roles.
                let is_final = matches!(result, Secrets::Readable)
                    || matches!(result, Secrets::NotAllowed) && waited > TIMEOUT / 6;
                if is_final || waited > TIMEOUT.min(self.context.options.wait_timeout()) {
                    return Ok(result);
                }
                self.context.pause().await?;
            }
        };
        // Waiting for the nodes ends the back-off of their API servers.
        let end_back_off = async {
            self.wait_for_joined_nodes().await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            result = poll => result,
            result = end_back_off => result,
        }
    }

    fn judge_secrets(&self, results: Vec<(String, Secrets)>) -> Result<String, Failure> {
        let mut readable = Vec::new();
        for (server, result) in results {
            match result {
                Secrets::Readable => readable.push(server),
                Secrets::Unreadable(reason) if !self.context.options.overrides(RefusalId::WouldFail) => {
                    return Err(Failure::failed_with_hint(
                        format!("etcd has the restored data, but the API server on {server} cannot use it: {reason}"),
                        "Its log has the cause. Correct its encryption configuration or its KMS plugin, restart it, and resume.",
                    ));
                }
                Secrets::Unreadable(reason) | Secrets::NoAnswer(reason) => self.context.warn(&format!("the API server on {server} was not verified: {reason}")),
                Secrets::NotAllowed => self.context.warn(&format!("the API server on {server} was not verified, because it rejects the credentials")),
            }
        }
        Ok(if readable.is_empty() {
            format!(
                "not verified through an API server. Run `{}`",
                Commands(&self.context.observation).kubectl("get secrets --all-namespaces")
            )
        } else {
            format!("readable through the API server on {}", readable.join(", "))
        })
    }
}
