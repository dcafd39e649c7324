// SPDX-License-Identifier: Apache-2.0

//! Sums the space used by each key prefix, and maps keys to Kubernetes resources.

use std::collections::HashMap;

use serde::Serialize;

/// Prefixes beyond this number are counted together as `(others)`. A real cluster has a few hundred.
const MAX_PREFIXES: usize = 2048;
const MAX_PREFIX_BYTES: usize = 128;
const OTHER_PREFIXES: &[u8] = b"(others)";

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PrefixUse {
    /// For Kubernetes, the prefix of one resource, such as `/registry/pods/`.
    pub prefix: String,
    /// The Kubernetes resource, if the prefix belongs to one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource: Option<String>,
    /// The size of the keys and values of all revisions.
    pub bytes: u64,
    pub revisions: u64,
}

/// The Kubernetes object that a key stores.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Resource {
    /// The plural name and group, as `kubectl get` accepts them.
    pub resource: String,
    /// `None` for a cluster-scoped object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    pub name: String,
}

/// Sums the usage of each prefix in bounded memory.
#[derive(Debug, Default)]
pub(crate) struct PrefixTally {
    /// The bytes and the number of revisions of each prefix.
    uses: HashMap<Box<[u8]>, (u64, u64)>,
}

impl PrefixTally {
    pub(crate) fn add(&mut self, key: &[u8], bytes: u64, revisions: u64) {
        self.add_prefix(prefix_of(key), bytes, revisions);
    }

    pub(crate) fn merge(&mut self, other: Self) {
        for (prefix, (bytes, revisions)) in other.uses {
            self.add_prefix(&prefix, bytes, revisions);
        }
    }

    fn add_prefix(&mut self, prefix: &[u8], bytes: u64, revisions: u64) {
        // Look the prefix up first, because `entry` below allocates a copy of it.
        if let Some((total_bytes, total_revisions)) = self.uses.get_mut(prefix) {
            *total_bytes += bytes;
            *total_revisions += revisions;
            return;
        }
        let name = if self.uses.len() < MAX_PREFIXES {
            prefix
        } else {
            OTHER_PREFIXES
        };
        let (total_bytes, total_revisions) = self.uses.entry(name.into()).or_default();
        *total_bytes += bytes;
        *total_revisions += revisions;
    }

    /// All prefixes, the largest first.
    pub(crate) fn by_bytes(&self) -> Vec<PrefixUse> {
        let mut uses: Vec<PrefixUse> = self
            .uses
            .iter()
            .map(|(prefix, &(bytes, revisions))| PrefixUse {
                resource: resource_name(prefix),
                prefix: String::from_utf8_lossy(prefix).into_owned(),
                bytes,
                revisions,
            })
            .collect();
        uses.sort_by(|a, b| b.bytes.cmp(&a.bytes).then_with(|| a.prefix.cmp(&b.prefix)));
        uses
    }
}

/// Returns a key up to its third slash, as in `/registry/pods/`, or its fourth after an API group,
/// as in `/registry/example.com/widgets/`. With fewer slashes, it ends at the last one, if any.
fn prefix_of(key: &[u8]) -> &[u8] {
    let mut slashes = key
        .iter()
        .enumerate()
        .filter(|&(_, &byte)| byte == b'/')
        .map(|(index, _)| index);
    let end = match [slashes.next(), slashes.next(), slashes.next()] {
        [None, ..] => return b"",
        [Some(last), None, _] | [_, Some(last), None] => last,
        [_, Some(second), Some(third)] => {
            let is_api_group = key.get(second..third).is_some_and(|it| it.contains(&b'.'));
            slashes.next().filter(|_| is_api_group).unwrap_or(third)
        }
    };
    key.get(..=end.min(MAX_PREFIX_BYTES)).unwrap_or(key)
}

/// Converts a resource's storage name to the name that `kubectl get` accepts.
fn kubectl_name(stored: &str) -> &str {
    match stored {
        "minions" => "nodes",
        "controllers" => "replicationcontrollers",
        "services/specs" => "services",
        "services/endpoints" => "endpoints",
        "ingress" => "ingresses",
        "podsecuritypolicy" => "podsecuritypolicies",
        other => other,
    }
}

fn resource_name(prefix: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(prefix).ok()?;
    let rest = text.strip_prefix("/registry/")?.trim_end_matches('/');
    match rest.split_once('/') {
        Some((group, resource)) if group.contains('.') => Some(format!("{resource}.{group}")),
        _ if rest.is_empty() => None,
        _ => Some(kubectl_name(rest).to_owned()),
    }
}

/// Parses a key of the form `/registry/[group/]resource/[namespace/]name`.
pub fn resource_of(key: &[u8]) -> Option<Resource> {
    let text = std::str::from_utf8(key).ok()?;
    if text.chars().any(char::is_control) {
        return None;
    }
    let rest = text.strip_prefix("/registry/")?;
    let parts: Vec<&str> = rest.split('/').collect();
    let (resource, object) = match parts.as_slice() {
        [group, resource, object @ ..] if group.contains('.') && !object.is_empty() => {
            (format!("{resource}.{group}"), object)
        }
        ["services", kind @ ("specs" | "endpoints"), object @ ..] if !object.is_empty() => {
            (kubectl_name(&format!("services/{kind}")).to_owned(), object)
        }
        [resource, object @ ..] => (kubectl_name(resource).to_owned(), object),
        [] => return None,
    };
    let (namespace, name) = match object {
        [name] => (None, (*name).to_owned()),
        [namespace, name @ ..] => (Some((*namespace).to_owned()), name.join("/")),
        [] => return None,
    };
    Some(Resource {
        resource,
        namespace,
        name,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn show(key: &str) -> String {
        let r = resource_of(key.as_bytes()).unwrap();
        format!("{} {:?} {}", r.resource, r.namespace, r.name)
    }

    #[test]
    fn keys_of_kubernetes_are_named_as_kubectl_does() {
        assert_eq!(
            show("/registry/pods/kube-system/dns"),
            "pods Some(\"kube-system\") dns"
        );
        assert_eq!(show("/registry/minions/node1"), "nodes None node1");
        assert_eq!(
            show("/registry/services/specs/default/a"),
            "services Some(\"default\") a"
        );
        assert_eq!(
            show("/registry/example.com/widgets/ns/w"),
            "widgets.example.com Some(\"ns\") w"
        );
        assert_eq!(resource_of(b"/other/pods/a"), None);
    }

    #[test]
    fn the_prefix_is_the_resource() {
        assert_eq!(prefix_of(b"/registry/pods/ns/name"), b"/registry/pods/");
        assert_eq!(
            prefix_of(b"/registry/a.io/widgets/ns/n"),
            b"/registry/a.io/widgets/"
        );
        assert_eq!(prefix_of(b"foo"), b"");
        assert_eq!(prefix_of(b"a/b"), b"a/");
    }

    #[test]
    fn prefixes_beyond_the_limit_are_counted_together() {
        let mut tally = PrefixTally::default();
        for n in 0..10_000 {
            tally.add(format!("/p{n}/x").as_bytes(), 1, 1);
        }
        let uses = tally.by_bytes();
        assert!(uses.len() <= MAX_PREFIXES + 1);
        assert_eq!(uses.iter().map(|u| u.revisions).sum::<u64>(), 10_000);
        assert_eq!(uses.first().unwrap().prefix, "(others)");
    }
}
