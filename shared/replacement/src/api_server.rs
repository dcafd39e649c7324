// SPDX-License-Identifier: Apache-2.0

//! What the cluster's own API server says of itself at the end: etcd is there for it.

use std::time::Duration;

use cluster::access::kubernetes_selection;
use cluster::kubernetes::{KubeTarget, is_ready};

use super::cluster::Cluster;
use base::retry::Retry;
use base::stop_flag::StopFlag;

/// How many seconds it may take to follow an etcd that has just changed.
const SECONDS: u32 = 20;

/// Asks `/readyz` (from Kubernetes 1.16) where a kubeconfig is in use, until it is ready or has had its time;
/// returns a sentence, as an error where it is not. One that did not answer before, of another context say, is
/// not waited for.
pub(super) async fn readiness(
    cluster: &Cluster,
    stop: &StopFlag,
) -> Option<Result<String, String>> {
    let server = cluster.api_server()?;
    let target = match KubeTarget::load(&kubernetes_selection(cluster.settings())).await {
        Ok(target) => target,
        Err(error) => return Some(Err(error.to_string())),
    };
    let mut retry = Retry::for_seconds(if cluster.has_api_server() { SECONDS } else { 0 });
    loop {
        let Err(error) = is_ready(&target).await else {
            return Some(Ok(format!("the API server {server} is ready")));
        };
        if stop.is_set() || !error.is_passing() || !retry.again() {
            return Some(Err(in_words(&server, &error.to_string())));
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// A server that is not ready answers a line for each check; those that failed say why.
fn in_words(server: &str, said: &str) -> String {
    let failed: Vec<&str> = said
        .lines()
        .filter_map(|line| Some(line.split_once("[-]")?.1.trim()))
        .collect();
    if failed.is_empty() {
        return said.lines().next().unwrap_or_default().to_owned();
    }
    format!(
        "the API server {server} is not ready: {}",
        failed.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::in_words;

    #[test]
    fn the_checks_that_failed_are_named_and_the_others_are_not() {
        let said = "the API server https://a answered its readiness with 500 : [+]ping ok\n\
                    [-]etcd failed: reason withheld\n[+]log ok\nreadyz check failed";
        assert_eq!(
            in_words("https://a", said),
            "the API server https://a is not ready: etcd failed: reason withheld"
        );
        assert_eq!(in_words("https://a", "no\nway"), "no");
    }
}
