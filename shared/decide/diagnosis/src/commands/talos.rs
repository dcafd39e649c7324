// SPDX-License-Identifier: Apache-2.0

//! Builds the commands that findings and refusals print for Talos.

use base::shell::quote;
use model::{Distribution, MemberObservation};

use super::Commands;

impl Commands<'_> {
    /// `node` is an address, or the `seen_on` of a process.
    pub fn talosctl(&self, node: &str, words: &str) -> String {
        let access = self.0.access.talos.as_ref();
        let flags = access.map_or_default(|it| format!("{} ", it.flags));
        let node = quote(node.trim_start_matches("talos://"));
        format!("talosctl {flags}--nodes {node} {words}")
    }

    /// The member's node, if it runs Talos.
    pub(crate) fn talos_node<'m>(&self, member: &'m MemberObservation) -> Option<&'m str> {
        let seen_on = member.process.as_ref().map(|it| it.seen_on.as_str());
        let host = || model::url::host(member.endpoint.as_ref()?);
        let node = seen_on
            .filter(|it| it.starts_with("talos://"))
            .or_else(host);
        node.filter(|_| self.0.distribution() == Some(Distribution::Talos))
    }

    /// Uses talosctl's own command if it has one, and otherwise borrows the node's client certificate.
    pub(crate) fn etcdctl_on_talos(
        &self,
        member: &MemberObservation,
        arguments: &str,
    ) -> Option<String> {
        let node = self.talos_node(member)?;
        let words = Vec::from_iter(arguments.split(' ').filter(|it| !it.starts_with("--")));
        let own = match words[..] {
            ["alarm", "list" | "disarm"] | ["defrag"] => words.join(" "),
            ["member", "list"] => "members".to_owned(),
            ["member", "remove", id] => format!("remove-member {id}"),
            ["endpoint", "status" | "health"] => "status".to_owned(),
            _ => {
                let read = self.talosctl(node, "read /system/secrets/etcd/$f");
                let endpoint = quote(member.endpoint.as_deref().unwrap_or("ENDPOINT"));
                return Some(format!(
                    "(cd \"$(mktemp -d)\" && for f in ca.crt admin.crt admin.key; do {read} > $f; done && \
                     etcdctl --endpoints={endpoint} --cacert=ca.crt --cert=admin.crt --key=admin.key {arguments}; rm admin.key)"
                ));
            }
        };
        Some(self.talosctl(node, &format!("etcd {own}")))
    }
}
