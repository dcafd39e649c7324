// SPDX-License-Identifier: Apache-2.0

//! Describes the pod that the controller would create in place of a running one.

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::member_pod::named;
use super::requests::get;
use super::{MemberPod, PodError, PodState};
use crate::EtcdPod;
use crate::model::pod::resolved_pod;

pub struct Successor {
    /// `None` if the template has no etcd container.
    pub etcd: Option<EtcdPod>,
    /// Whether etcd's container has the same command and variables as now, and none of them comes from another object.
    pub has_same_settings: bool,
    /// Why the pod would not be created or started.
    pub obstacles: Vec<String>,
    /// Why it would not get its data again.
    pub data_loss: Option<String>,
    /// What could not be read.
    pub unknown: Vec<String>,
}

impl MemberPod {
    /// Makes only reads and dry runs.
    pub async fn describe_successor(&self, state: &PodState) -> Result<Successor, PodError> {
        let pod = self.successor(state).await?;
        let (mut obstacles, mut unknown) = (Vec::new(), Vec::new());
        match self.try_create(&pod).await {
            Ok(()) => {}
            // The controller has rights that the user may lack.
            Err(error) if error.to_string().contains("cannot create resource") => {
                unknown.push(error.to_string())
            }
            Err(error @ PodError::NotAdmitted { .. }) => obstacles.push(error.to_string()),
            Err(error) => unknown.push(error.to_string()),
        }
        let mut needed = Vec::new();
        collect_references(&pod["spec"], &mut needed);
        for (resource, name, key) in needed {
            let path = format!("/api/v1/namespaces/{}/{resource}/{name}", self.namespace);
            match (get(&self.api, &path).await, key) {
                (Ok(Value::Null), _) => obstacles.push(format!("{resource}/{name} does not exist")),
                (Ok(object), Some(key))
                    if object["data"][key].is_null() && object["binaryData"][key].is_null() =>
                {
                    obstacles.push(format!("{resource}/{name} has no key {key:?}"));
                }
                (Ok(_), _) => {}
                (Err(_), _) => unknown.push(format!("{resource}/{name} cannot be read")),
            }
        }

        // The variables can name the pod's address and node, which the template lacks.
        let mut object = state.object.clone();
        for field in ["containers", "volumes"] {
            object["spec"][field] = pod["spec"][field].clone();
        }
        let parsed: Vec<Pod> = Vec::from_iter(serde_json::from_str(&object.to_string()));
        let (references, _) = super::read_references(&self.api, &parsed, &mut Vec::new()).await;
        let next = named(&pod["spec"]["containers"], &state.etcd.container);
        let now = state.container();
        let has_same_settings = ["command", "args", "env"]
            .iter()
            .all(|field| next[field] == now[field])
            && next["envFrom"].is_null()
            && !next["env"].to_string().contains("configMapKeyRef");
        Ok(Successor {
            etcd: parsed
                .first()
                .and_then(|pod| resolved_pod(pod, &references)),
            has_same_settings,
            obstacles,
            data_loss: self.data_loss(state, &mut unknown).await,
            unknown,
        })
    }

    async fn data_loss(&self, state: &PodState, unknown: &mut Vec<String>) -> Option<String> {
        let Some(mount) = state
            .etcd
            .data_mount()
            .filter(|it| it.volume.empty_dir.is_none())
        else {
            return Some(
                "its data is deleted with the pod, because no persistent volume holds it"
                    .to_owned(),
            );
        };
        let name = &mount.volume.persistent_volume_claim.as_ref()?.claim_name;
        let (claim, _) = self.claim_and_volume(name).await;
        unknown.extend(
            claim
                .is_null()
                .then(|| format!("its claim {name} cannot be read")),
        );
        (!claim["metadata"]["deletionTimestamp"].is_null())
            .then(|| format!("its claim {name} is deleted as soon as the pod ends"))
    }
}

/// Finds the Secrets and ConfigMaps without which the kubelet does not start a pod: the resource, the name and any key.
fn collect_references<'a>(
    value: &'a Value,
    found: &mut Vec<(&'static str, &'a str, Option<&'a str>)>,
) {
    for item in value.as_array().into_iter().flatten() {
        collect_references(item, found);
    }
    for (field, inner) in value.as_object().into_iter().flatten() {
        let resource = match field.as_str() {
            "secret" | "secretRef" | "secretKeyRef" => "secrets",
            "configMap" | "configMapRef" | "configMapKeyRef" => "configmaps",
            _ => {
                collect_references(inner, found);
                continue;
            }
        };
        if let Some(name) = inner["name"].as_str().or(inner["secretName"].as_str())
            && inner["optional"] != true
        {
            base::list::add_new(found, [(resource, name, inner["key"].as_str())]);
        }
    }
}
