// SPDX-License-Identifier: Apache-2.0

//! Counts keys by Kubernetes resource and namespace, or else by prefix.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use base::human::pluralize;
use base::terminal::printable;
use etcd_files::format::resource_of;

const SHOWN_NAMES: usize = 5;
const MAX_NAME_CHARS: usize = 100;
const ROOTS: [&str; 3] = ["/registry/", "/kubernetes.io/", "/openshift.io/"];

/// Kubernetes rewrites leases and events all the time, so they are counted apart from the objects.
#[derive(Default)]
pub(crate) struct Groups {
    pub objects: u64,
    leases: u64,
    events: u64,
    groups: BTreeMap<String, (usize, Vec<String>)>,
}

impl Groups {
    pub fn of<'k>(keys: impl IntoIterator<Item = &'k String>) -> Self {
        let mut all = Self::default();
        for key in keys {
            let rest = ROOTS.iter().find_map(|root| key.split_once(root));
            let object =
                rest.and_then(|(_, rest)| resource_of(format!("/registry/{rest}").as_bytes()));
            match object {
                Some(object)
                    if matches!(
                        &*object.resource,
                        "leases" | "masterleases" | "peerserverleases"
                    ) =>
                {
                    all.leases += 1
                }
                Some(object) if object.resource == "events" => all.events += 1,
                Some(object) => {
                    let namespace = object.namespace.map(|name| format!(" in {name}"));
                    all.add(
                        object.resource + &namespace.unwrap_or_default(),
                        &object.name,
                    );
                }
                None => match key.match_indices('/').find(|(at, _)| *at > 0) {
                    Some((at, _)) => all.add(format!("keys under {}", &key[..=at]), &key[at + 1..]),
                    None => all.add("other keys".to_owned(), key),
                },
            }
        }
        all
    }

    fn add(&mut self, group: String, name: &str) {
        let (count, names) = self.groups.entry(shortened(&group)).or_default();
        (*count, self.objects) = (*count + 1, self.objects + 1);
        if names.len() < SHOWN_NAMES {
            names.push(shortened(name));
        }
    }

    /// For example, "3 objects (and 12 leases, 1 event)".
    pub fn total(&self) -> String {
        let routine = [(self.leases, "lease"), (self.events, "event")]
            .into_iter()
            .filter(|(count, _)| *count > 0);
        let routine: Vec<_> = routine
            .map(|(count, noun)| pluralize(count, noun))
            .collect();
        match &routine[..] {
            [] => pluralize(self.objects, "object"),
            _ => format!(
                "{} (and {})",
                pluralize(self.objects, "object"),
                routine.join(", ")
            ),
        }
    }

    /// One line for each of the `limit` largest groups.
    pub fn lines(&self, limit: usize) -> Vec<String> {
        let mut groups: Vec<_> = self.groups.iter().collect();
        groups.sort_by_key(|(_, (count, _))| Reverse(*count));
        let rest: usize = groups.iter().skip(limit).map(|(_, (count, _))| count).sum();
        let lines = groups.iter().take(limit).map(|(group, (count, names))| {
            let more = if *count > names.len() { ", ..." } else { "" };
            format!("{group} ({count}): {}{more}", names.join(", "))
        });
        lines
            .chain((rest > 0).then(|| format!("{rest} more in other resources or namespaces")))
            .collect()
    }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(MAX_NAME_CHARS) {
        Some((end, _)) => printable(&text[..end]) + "...",
        None => printable(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_and_events_are_counted_apart() {
        let keys = [
            "/registry/secrets/shop/a",
            "/tenant/registry/secrets/shop/b",
            "/registry/minions/n1",
            "/apisix/routes/1",
            "/registry/leases/kube-node-lease/n1",
            "/registry/masterleases/10.0.0.1",
            "/registry/events/shop/a.1",
        ];
        let groups = Groups::of(&keys.map(str::to_owned));
        assert_eq!(groups.total(), "4 objects (and 2 leases, 1 event)");
        assert_eq!(
            groups.lines(2),
            [
                "secrets in shop (2): a, b",
                "keys under /apisix/ (1): routes/1",
                "1 more in other resources or namespaces"
            ]
        );
    }
}
