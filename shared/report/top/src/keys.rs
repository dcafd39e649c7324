// SPDX-License-Identifier: Apache-2.0

//! Splits keys into resource, namespace and name.
//!
//! A root is an API server's `--etcd-prefix`, such as `/registry/`. A segment is one component of a
//! key with its final slash, such as `pods/`.

use etcd_files::format::resource_of;

use crate::metadata::is_kubernetes_object;
use crate::report::Object;

const KNOWN_ROOTS: [&[u8]; 3] = [b"/registry/", b"/kubernetes.io/", b"/openshift.io/"];
const MAX_CUSTOM_ROOTS: usize = 256;
/// Resources without a group in their keys, which show where a custom `--etcd-prefix` ends.
const BUILT_IN_RESOURCES: [&[u8]; 10] = [
    b"clusterroles/",
    b"configmaps/",
    b"deployments/",
    b"events/",
    b"leases/",
    b"minions/",
    b"namespaces/",
    b"pods/",
    b"secrets/",
    b"services/",
];
/// Longer than any key of Kubernetes. Only this much of a key is kept.
const MAX_KEY_BYTES: usize = 1024;

/// The roots that were found, other than [`KNOWN_ROOTS`].
#[derive(Default)]
pub(crate) struct KeyRoots(Vec<Vec<u8>>);

/// The parts of a key. All but the name include their final slash.
pub(crate) struct KeyParts<'a> {
    /// The length of the root, if the key belongs to Kubernetes.
    pub root_bytes: Option<usize>,
    /// The key up to the end of the resource.
    pub prefix: &'a [u8],
    pub namespace: &'a [u8],
    pub name: &'a [u8],
}

impl KeyRoots {
    /// Remembers the root of a key whose value is a Kubernetes object. The root ends after `registry/`, or
    /// else before the first built-in resource or API group, which is a segment with a dot.
    pub fn learn(&mut self, key: &[u8], value: &[u8]) {
        if self.root_bytes(key).is_some()
            || !is_kubernetes_object(value)
            || self.0.len() >= MAX_CUSTOM_ROOTS
        {
            return;
        }
        let key = truncate_key(key);
        let (mut offset, mut root) = (first_segment(key).len(), None);
        while let next @ [_, ..] = segment(&key[offset..]) {
            if next == b"registry/" {
                root = Some(offset + next.len());
                break;
            }
            if BUILT_IN_RESOURCES.contains(&next) {
                root = root.or(Some(offset));
                break;
            }
            // Keep looking, because a dot can also be part of the root, as in `/a/example.com/registry/`.
            root = root.or(next.contains(&b'.').then_some(offset));
            offset += next.len();
        }
        self.0.extend(root.map(|end| key[..end].to_vec()));
    }

    /// Returns the length of the root with which `key` starts.
    fn root_bytes(&self, key: &[u8]) -> Option<usize> {
        let known: &[&[u8]] = &KNOWN_ROOTS;
        let custom = self.0.iter().map(Vec::as_slice);
        let mut roots = known.iter().copied().chain(custom);
        Some(roots.find(|root| key.starts_with(root))?.len())
    }

    /// Splits a key. A resource takes two segments if it begins with an API group, or is
    /// `services/specs/` or `services/endpoints/`. A key without a root uses its first segment.
    pub fn split_key<'a>(&self, key: &'a [u8]) -> KeyParts<'a> {
        let key = truncate_key(key);
        let root_bytes = self
            .root_bytes(key)
            .filter(|offset| key[*offset..].contains(&b'/'));
        let end = match root_bytes {
            None => first_segment(key).len(),
            Some(offset) => {
                let first = segment(&key[offset..]);
                let second = segment(&key[offset + first.len()..]);
                let is_service =
                    first == b"services/" && matches!(second, b"specs/" | b"endpoints/");
                let is_api_group = first.contains(&b'.');
                match is_service || is_api_group {
                    true => offset + first.len() + second.len(),
                    false => offset + first.len(),
                }
            }
        };
        let (prefix, rest) = key.split_at(end);
        let (namespace, name) = rest.split_at(segment(rest).len());
        KeyParts {
            root_bytes,
            prefix,
            namespace,
            name,
        }
    }
}

impl KeyParts<'_> {
    /// Returns the resource's name as kubectl accepts it, or `None` for a key outside Kubernetes.
    pub fn resource(&self) -> Option<String> {
        // `resource_of` takes a whole key, so add the default root and a placeholder for the object's name.
        let key = [b"/registry/", &self.prefix[self.root_bytes?..], b"name"].concat();
        Some(resource_of(&key)?.resource)
    }

    pub fn object(&self) -> Object {
        let Some(resource) = self.resource() else {
            let name = lossy_string(&[self.prefix, self.namespace, self.name].concat());
            return Object {
                name,
                ..Object::default()
            };
        };
        Object {
            resource: Some(resource),
            namespace: self.namespace.strip_suffix(b"/").map(lossy_string),
            name: lossy_string(self.name),
            ..Object::default()
        }
    }
}

pub(crate) fn truncate_key(key: &[u8]) -> &[u8] {
    key.get(..MAX_KEY_BYTES).unwrap_or(key)
}

pub(crate) fn lossy_string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The bytes up to and including the first slash, or none if there is no slash.
fn segment(path: &[u8]) -> &[u8] {
    let slash = path.iter().position(|byte| *byte == b'/');
    &path[..slash.map_or(0, |offset| offset + 1)]
}

/// Like [`segment`], but a leading slash does not end it: `/a/b` gives `/a/`.
fn first_segment(key: &[u8]) -> &[u8] {
    let start = usize::from(key.starts_with(b"/"));
    &key[..start + segment(&key[start..]).len()]
}
