// SPDX-License-Identifier: Apache-2.0

//! Reads the events of a pod.

use k8s_openapi::api::core::v1::Event;
use kube::Api;
use kube::api::ListParams;
use model::PodEvent;

use crate::{KubeError, KubeTarget};

/// Lists a pod's events, oldest first. The API server keeps them for an hour.
pub async fn pod_events(
    target: &KubeTarget,
    namespace: &str,
    pod: &str,
) -> Result<Vec<PodEvent>, KubeError> {
    let events: Api<Event> = Api::namespaced(target.client.clone(), namespace);
    let selector = format!("involvedObject.kind=Pod,involvedObject.name={pod}");
    let params = ListParams::default().fields(&selector);
    let list = events.list(&params).await.map_err(|error| {
        let what = format!("the events of pod {namespace}/{pod}");
        KubeError::from_request(&target.server, &what, &error)
    })?;
    let mut sorted: Vec<PodEvent> = list.items.iter().map(to_pod_event).collect();
    sorted.sort_by_key(|event| event.last_at);
    Ok(sorted)
}

fn to_pod_event(event: &Event) -> PodEvent {
    let series = event.series.as_ref();
    // Which time is set depends on the API that recorded the event. Take the first that is present.
    let legacy_time = event.last_timestamp.as_ref().map(|time| time.0);
    let last_at = legacy_time
        .or_else(|| Some(series?.last_observed_time.as_ref()?.0))
        .or_else(|| Some(event.event_time.as_ref()?.0))
        .or_else(|| Some(event.metadata.creation_timestamp.as_ref()?.0))
        .and_then(crate::model::timestamp);
    PodEvent {
        reason: event.reason.clone().unwrap_or_default(),
        message: event.message.clone().unwrap_or_default(),
        count: event.count.or_else(|| series?.count).map_or(1, i64::from),
        last_at,
    }
}
