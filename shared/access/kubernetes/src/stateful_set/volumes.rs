// SPDX-License-Identifier: Apache-2.0

//! Reads the state and the size of the volume claims that hold the members' data.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use model::VolumeSpace;
use serde_json::Value;

use super::requests::get;
use crate::{EtcdPod, KubeTarget};

/// The kubelet of a node that is down must not delay the check.
const KUBELET_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn describe(target: &KubeTarget, namespace: &str, pods: &mut [EtcdPod]) {
    let claims = pods.iter().map(async |pod| {
        let name = pod.process.replica()?.claim.as_ref()?;
        let path = format!("/api/v1/namespaces/{namespace}/persistentvolumeclaims/{name}");
        get(target, &path).await.ok()
    });
    let nodes = BTreeSet::from_iter(pods.iter().filter_map(|it| it.node.clone()));
    // Few users may read this, and the claim then gives the size.
    let summaries = nodes.into_iter().map(async |node| {
        let path = format!("/api/v1/nodes/{node}/proxy/stats/summary");
        let request = http::Request::get(path).body(Vec::new()).ok()?;
        let response = target.client.request::<Value>(request);
        let summary = tokio::time::timeout(KUBELET_TIMEOUT, response)
            .await
            .ok()?
            .ok()?;
        Some((node, summary))
    });
    let (claims, summaries) = tokio::join!(join_all(claims), join_all(summaries));
    let summaries = BTreeMap::from_iter(summaries.into_iter().flatten());
    for (pod, claim) in pods.iter_mut().zip(claims) {
        let summary = pod.node.as_ref().and_then(|node| summaries.get(node));
        let (Some(status), Some(claim)) = (&mut pod.process.pod, claim) else {
            continue;
        };
        let Some(replica) = &mut status.replica else {
            continue;
        };
        let phase = claim["status"]["phase"].as_str().unwrap_or("missing");
        if status.phase == "Pending" && phase != "Bound" {
            replica.unbound_phase = Some(phase.to_owned());
        }
        replica.volume = space(&claim, summary.unwrap_or(&Value::Null));
    }
}

fn space(claim: &Value, summary: &Value) -> Option<VolumeSpace> {
    let pods = summary["pods"].as_array().into_iter().flatten();
    for volume in pods.flat_map(|pod| pod["volume"].as_array()).flatten() {
        let is_same = |field| volume["pvcRef"][field] == claim["metadata"][field];
        if volume["pvcRef"].is_object()
            && is_same("namespace")
            && is_same("name")
            && let Some(total_bytes) = volume["capacityBytes"].as_u64()
            && let Some(free_bytes) = volume["availableBytes"].as_u64()
        {
            return Some(VolumeSpace::Kubelet {
                total_bytes,
                free_bytes,
            });
        }
    }
    let total_bytes = quantity_bytes(claim["status"]["capacity"]["storage"].as_str()?)?;
    Some(VolumeSpace::Claim { total_bytes })
}

/// Parses the form in which the API server writes a size: a whole number and a unit.
fn quantity_bytes(text: &str) -> Option<u64> {
    let (digits, unit) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit())
            .unwrap_or(text.len()),
    );
    let (prefix, base) = unit
        .strip_suffix('i')
        .map_or((unit, 1000_u64), |it| (it, 1024));
    let power = ["", "k", "m", "g", "t", "p"]
        .iter()
        .position(|it| it.eq_ignore_ascii_case(prefix))?;
    if unit == "m" {
        return Some(digits.parse::<u64>().ok()? / 1000);
    }
    digits
        .parse::<u64>()
        .ok()?
        .checked_mul(base.pow(power as u32))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_kubelets_measurement_is_preferred_to_the_capacity() {
        let name = json!({"namespace": "a", "name": "data"});
        let claim = |size| json!({"metadata": name, "status": {"capacity": {"storage": size}}});
        for (size, total_bytes) in [
            ("8Gi", 8 << 30),
            ("500M", 500_000_000),
            ("4096", 4096),
            ("1500m", 1),
        ] {
            assert_eq!(
                space(&claim(size), &Value::Null),
                Some(VolumeSpace::Claim { total_bytes })
            );
        }
        let volume =
            |name, free| json!({"pvcRef": name, "capacityBytes": 9, "availableBytes": free});
        let other = json!({"namespace": "b", "name": "data"});
        let summary = json!({"pods": [{"volume": [volume(&other, 1), volume(&name, 2)]}]});
        let (total_bytes, free_bytes) = (9, 2);
        assert_eq!(
            space(&claim("8Gi"), &summary),
            Some(VolumeSpace::Kubelet {
                total_bytes,
                free_bytes
            })
        );
    }
}
