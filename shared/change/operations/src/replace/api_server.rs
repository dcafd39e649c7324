// SPDX-License-Identifier: Apache-2.0

//! Checks that the API server is ready after its etcd has changed.

use std::time::Duration;

use base::retry::Retry;
use base::stop_flag::StopFlag;
use cluster::access::kube_options;
use engine::Cluster;
use kubernetes::{KubeTarget, is_ready};

/// How long the API server may take to reconnect.
const READY_TIMEOUT_SECONDS: u32 = 20;

/// Polls `/readyz` and describes the result: `Ok` if the server is ready, `Err` if not, and `None` if no
/// kubeconfig is in use. A server that did not respond before the run is asked only once.
pub(crate) async fn readiness(
    cluster: &Cluster,
    stop: &StopFlag,
) -> Option<Result<String, String>> {
    let server = cluster.api_server()?;
    let target = match KubeTarget::load(&kube_options(cluster.settings())).await {
        Ok(target) => target,
        Err(error) => return Some(Err(error.to_string())),
    };
    let mut retry = Retry::for_seconds(if cluster.is_api_server_reachable() {
        READY_TIMEOUT_SECONDS
    } else {
        0
    });
    loop {
        let Err(error) = is_ready(&target).await else {
            return Some(Ok(format!("the API server {server} is ready")));
        };
        if stop.is_set() || !error.is_transient() || !retry.next_attempt() {
            return Some(Err(describe_failed_checks(&server, &error.to_string())));
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Quotes the failed checks from a `/readyz` response, which marks their lines with `[-]`.
fn describe_failed_checks(server: &str, response: &str) -> String {
    let failed: Vec<&str> = response
        .lines()
        .filter_map(|line| Some(line.split_once("[-]")?.1.trim()))
        .collect();
    if failed.is_empty() {
        return response.lines().next().unwrap_or_default().to_owned();
    }
    let failed = failed.join(", ");
    format!("the API server {server} is not ready: {failed}")
}

#[cfg(test)]
mod tests {
    use super::describe_failed_checks;

    #[test]
    fn only_failed_checks_are_quoted() {
        let response = "the API server https://a answered its readiness with 500 : [+]ping ok\n\
                    [-]etcd failed: reason withheld\n[+]log ok\nreadyz check failed";
        assert_eq!(
            describe_failed_checks("https://a", response),
            "the API server https://a is not ready: etcd failed: reason withheld"
        );
        assert_eq!(describe_failed_checks("https://a", "no\nway"), "no");
    }
}
