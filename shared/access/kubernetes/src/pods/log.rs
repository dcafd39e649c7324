// SPDX-License-Identifier: Apache-2.0

//! Reads the log of a pod's container.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::LogParams;
use tokio::time::timeout;

use super::exec::ContainerRef;
use crate::{KubeError, KubeTarget};

/// Reads the last lines of a container's log, or with `previous` those of its previous run.
pub async fn log_tail(
    target: &KubeTarget,
    container: &ContainerRef<'_>,
    lines: u32,
    previous: bool,
    time_limit: Duration,
) -> Result<Vec<String>, KubeError> {
    let what = format!("the log of pod {}/{}", container.namespace, container.pod);
    let pods: Api<Pod> = Api::namespaced(target.client.clone(), container.namespace);
    let params = LogParams {
        container: Some(container.container.to_owned()),
        tail_lines: Some(i64::from(lines)),
        previous,
        ..LogParams::default()
    };
    let answer = timeout(time_limit, pods.logs(container.pod, &params)).await;
    match answer {
        Ok(Ok(text)) => Ok(text.lines().map(str::to_owned).collect()),
        Ok(Err(error)) => Err(target.request_error(&what, &error)),
        Err(_) => Err(target.timeout_error(&what, time_limit)),
    }
}

/// Reads the last lines of the previous run followed by those of the current one, which in a crash loop
/// may be empty. It fails only if neither can be read.
pub async fn log_with_previous(
    target: &KubeTarget,
    container: &ContainerRef<'_>,
    lines: u32,
    time_limit: Duration,
) -> Result<Vec<String>, KubeError> {
    let read = |previous: bool| log_tail(target, container, lines, previous, time_limit);
    let (previous, current) = tokio::join!(read(/* previous */ true), read(/* previous */ false));
    match (previous, current) {
        // Between two runs, both requests return the same log.
        (Ok(previous), Ok(current)) if previous == current => Ok(current),
        (Ok(previous), Ok(current)) => Ok([previous, current].concat()),
        (Ok(previous), Err(_)) => Ok(previous),
        (Err(_), current) => current,
    }
}
