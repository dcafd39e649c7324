// SPDX-License-Identifier: Apache-2.0

//! A stored Node, and the changes with which it is added to a restored backup.

use serde::{Deserialize, Serialize};

use crate::wire::{MAGIC, Message, encode};

const METADATA: u32 = 1;
const LABELS: u32 = 11;
const SPEC: u32 = 2;
const POD_RANGE: u32 = 1;
const POD_RANGES: u32 = 7;
const TAINTS: u32 = 5;
/// The field of `runtime.Unknown` that holds the object.
const RAW: u32 = 2;
const ROLE_PREFIX: &str = "node-role.kubernetes.io/";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Node {
    pub name: String,
    pub kubelet_version: String,
    pub is_control_plane: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pod_ranges: Vec<String>,
    #[serde(skip)]
    pub has_role_taint: bool,
    /// The value in etcd. It is empty if it could not be decrypted.
    #[serde(skip)]
    pub stored: Vec<u8>,
}

impl Node {
    pub fn parse(name: &str, stored: &[u8], plain: &[u8]) -> Self {
        let node = Message::stored(plain);
        let spec = node.at(&[SPEC]);
        let is_role = |label: &str| {
            matches!(
                label.strip_prefix(ROLE_PREFIX),
                Some("control-plane" | "controlplane" | "master")
            )
        };
        Self {
            name: name.to_owned(),
            // status.nodeInfo.kubeletVersion
            kubelet_version: node.at(&[3, 7, 7]).text().to_owned(),
            is_control_plane: node.at(&[METADATA]).entries(LABELS).any(|it| is_role(it.0)),
            pod_ranges: spec
                .all(POD_RANGES)
                .map(|it| it.text().to_owned())
                .collect(),
            has_role_taint: spec.entries(TAINTS).any(|it| it.0.starts_with(ROLE_PREFIX)),
            stored: if plain.is_empty() {
                Vec::new()
            } else {
                stored.to_vec()
            },
        }
    }

    /// Adds the labels and taints that only `earlier` has, except the taints that describe a machine's state.
    /// An encrypted Node stays as it is.
    #[must_use]
    pub fn with_marks_of(&self, earlier: &Self) -> Self {
        let missing = |part, number| {
            let own = Message::stored(&self.stored).at(&[part]);
            let mut added = Vec::new();
            for field in Message::stored(&earlier.stored).at(&[part]).fields() {
                let key = field.payload.at(&[1]).text();
                if field.number == number
                    && own.entries(number).all(|it| it.0 != key)
                    && !(number == TAINTS && key.starts_with("node."))
                {
                    added.extend(field.encoded);
                }
            }
            [own.0, &added].concat()
        };
        self.with_part(METADATA, &missing(METADATA, LABELS))
            .with_part(SPEC, &missing(SPEC, TAINTS))
    }

    /// The controller manager then gives it a free range. An encrypted Node stays as it is.
    #[must_use]
    pub fn without_pod_range(&self) -> Self {
        let spec = Message::stored(&self.stored).at(&[SPEC]);
        self.with_part(SPEC, &spec.without(&[POD_RANGE, POD_RANGES]))
    }

    fn with_part(&self, number: u32, part: &[u8]) -> Self {
        let Some(envelope) = self.stored.strip_prefix(MAGIC) else {
            return self.clone();
        };
        let node = [
            Message::stored(&self.stored).without(&[number]),
            encode(number, part),
        ]
        .concat();
        let value = [
            MAGIC,
            &Message(envelope).without(&[RAW]),
            &encode(RAW, &node),
        ]
        .concat();
        Self::parse(&self.name, &value, &value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(labels: &[(&str, &str)], taints: &[&str]) -> Node {
        let entry = |number, key: &str, value: &str| {
            encode(
                number,
                &[encode(1, key.as_bytes()), encode(2, value.as_bytes())].concat(),
            )
        };
        let metadata = Vec::from_iter(labels.iter().flat_map(|it| entry(LABELS, it.0, it.1)));
        let mut spec = [POD_RANGE, POD_RANGES]
            .map(|it| encode(it, b"10.0.1.0/24"))
            .concat();
        spec.extend(taints.iter().flat_map(|it| entry(TAINTS, it, "")));
        let status = encode(3, &encode(7, &encode(7, b"v1.34.0")));
        let node = [encode(METADATA, &metadata), encode(SPEC, &spec), status].concat();
        let value = [MAGIC, &encode(RAW, &node)].concat();
        Node::parse("a", &value, &value)
    }

    #[test]
    fn a_node_gets_only_the_marks_that_it_lacks() {
        let role = "node-role.kubernetes.io/control-plane";
        let earlier = node(
            &[("zone", "old"), ("disk", "ssd")],
            &[role, "gpu", "node.kubernetes.io/unreachable"],
        );
        let merged = node(&[("zone", "new")], &[role])
            .with_marks_of(&earlier)
            .without_pod_range();
        let stored = Message::stored(&merged.stored);
        assert_eq!(
            Vec::from_iter(stored.at(&[METADATA]).entries(LABELS)),
            [("zone", "new"), ("disk", "ssd")]
        );
        assert_eq!(
            Vec::from_iter(stored.at(&[SPEC]).entries(TAINTS)),
            [(role, ""), ("gpu", "")]
        );
        assert_eq!(stored.at(&[SPEC, POD_RANGE]).text(), "");
        assert!(merged.pod_ranges.is_empty() && merged.kubelet_version == "v1.34.0");
    }
}
