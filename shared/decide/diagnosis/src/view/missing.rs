// SPDX-License-Identifier: Apache-2.0

//! Finds members that are in another member's `--initial-cluster`, but not in the member list. The health
//! check and `replace` use this to print a command that also reaches such a member's node.

use base::shell::quote;
use model::Via;
use model::url::{bracket_ipv6, host, is_loopback};

use super::{ClusterView, MemberView, Target, parse_initial_cluster};

/// A member known only from an `--initial-cluster`, which may be so old that `host` is now another machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingMember {
    pub name: String,
    pub host: String,
    /// The member whose `--initial-cluster` names it.
    pub named_by: String,
    /// The `--ssh` or `--docker-host` flag for its node, modelled on how `named_by` was reached.
    flag: Option<String>,
}

impl ClusterView<'_> {
    /// Returns the configured members that are not listed, and whose nodes were not examined.
    pub fn missing_members(&self) -> Vec<MissingMember> {
        if !self.observation.has_current_list() {
            return Vec::new();
        }
        let mut missing: Vec<MissingMember> = Vec::new();
        for member in self.responding_members() {
            let process = member.observed.process.as_ref();
            let list = process.and_then(|it| it.config.get("initial-cluster"));
            for (name, urls) in parse_initial_cluster(list.unwrap_or_default()) {
                let is_seen = self.members.iter().any(|other| {
                    let as_listed = Target::new(other.listed(), None);
                    let as_configured = other.target();
                    [as_listed, as_configured]
                        .iter()
                        .any(|it| it.name == name || it.has_any_peer_url(&urls))
                });
                if let Some(host) = urls.first().and_then(|url| host(url))
                    && !is_seen
                    && missing.iter().all(|other| other.name != name)
                {
                    missing.push(MissingMember {
                        flag: self.access_flag_for(member, &name, host),
                        host: host.to_owned(),
                        named_by: member.label().to_owned(),
                        name,
                    });
                }
            }
        }
        missing
    }

    /// Returns the user's access flags, plus the flag that reaches the node of `missing`.
    /// `None` if that node was already checked, or if its flag cannot be derived.
    pub fn flags_including_node(&self, missing: &MissingMember) -> Option<Vec<String>> {
        let flag = missing.flag.as_ref()?;
        let mut unlisted = self.members.iter().filter(|it| it.listed().is_none());
        let is_included = unlisted.any(|it| {
            let checked_host = host(it.label()).and_then(|host| host.rsplit('@').next());
            checked_host == Some(&missing.host) || checked_host == Some(&missing.name)
        });
        (!is_included).then(|| self.commands().flags_switched_to(flag))
    }

    /// Builds an `--ssh` or `--docker-host` flag for another node, with the user and port that
    /// reached `known_member`.
    fn access_flag_for(
        &self,
        known_member: &MemberView<'_>,
        name: &str,
        address: &str,
    ) -> Option<String> {
        let location = &known_member.observed.process.as_ref()?.seen_on;
        let (flag, login) = match self.observation.access.via {
            Via::Docker if location.starts_with("unix:") => return None,
            Via::Docker => ("--docker-host", location.as_str()),
            _ => ("--ssh", location.strip_prefix("ssh://").unwrap_or_default()),
        };
        // For example, "ssh://root@node1:22" splits into "ssh://root@" and "node1:22".
        let (prefix, authority) =
            login.split_at(login.rfind(['@', '/']).map_or(0, |index| index + 1));
        let port = authority
            .rsplit_once(':')
            .and_then(|(_, port)| port.parse::<u16>().ok());
        let port = port.map(|port| format!(":{port}")).unwrap_or_default();
        // If the known node was reached by its member's name, assume that the other node can be too.
        let new_host = if host(authority) == Some(known_member.label()) {
            name
        } else {
            address
        };
        let is_valid_host = new_host.starts_with(|c: char| c.is_ascii_alphanumeric())
            && new_host
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.:".contains(c));
        let destination = format!("{prefix}{}{port}", bracket_ipv6(new_host));
        (is_valid_host && !is_loopback(address)).then(|| format!("{flag} {}", quote(&destination)))
    }
}
