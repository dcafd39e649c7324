// SPDX-License-Identifier: Apache-2.0

//! Parses static pod manifests.

use k8s_openapi::api::core::v1::Pod;

/// Parses a pod manifest as Kubernetes does, by converting the YAML to JSON first.
///
/// This reuses the deserialiser for API responses. A second one for YAML would add megabytes to the
/// binary.
pub fn pod_from_yaml(text: &str) -> Option<Pod> {
    let value: serde_json::Value = base::yaml::parse(text).ok()?;
    serde_json::from_str(&value.to_string()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pod_manifest_is_parsed() {
        let text = "kind: Pod\nmetadata:\n  name: etcd\nspec:\n  containers:\n  - name: etcd\n";
        let pod = pod_from_yaml(text).unwrap();
        assert_eq!(pod.metadata.name.as_deref(), Some("etcd"));
        assert!(pod_from_yaml("- a list").is_none());
        assert!(pod_from_yaml("kind: Secret").is_none());
        assert!(pod_from_yaml("a: [").is_none());
    }
}
