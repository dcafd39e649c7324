// SPDX-License-Identifier: Apache-2.0

//! Finds members that are in another member's `--initial-cluster`, but not in the member list. The health
//! check and `replace` use this to print a command that also reaches such a member's node.

use base::shell::quote;
use model::url::{bracket_ipv6, host, is_loopback};
use model::{ListedMember, ProcessState, Via};

use super::{ClusterView, MemberView, Target, parse_initial_cluster};

/// A member known only from an `--initial-cluster` or from old data, which may be so old that `host` is now another machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingMember {
    pub name: String,
    pub host: String,
    /// The member whose settings or old data name it.
    pub named_by: String,
    /// The `--ssh` or `--docker-host` flag for its node, modelled on how `named_by` was reached.
    flag: Option<String>,
}

impl ClusterView<'_> {
    /// Whether the old data on the nodes is worth reading, to learn who else was a member.
    pub fn may_have_lost_members(&self) -> bool {
        self.quorum_holds()
            && (self.is_recovered()
                || !self.has_usual_size()
                || self.members.iter().any(|it| it.listed().is_none()))
    }

    fn has_usual_size(&self) -> bool {
        self.quorum.voters >= 3 && !self.quorum.voters.is_multiple_of(2)
    }

    /// Whether the member was removed in the regular way and is stopped, and the cluster is complete without it.
    pub(crate) fn is_retired(&self, member: &MemberView<'_>) -> bool {
        let stored = match member.storage().and_then(|it| it.raft.as_ref()) {
            _ if member.has_no_data() => member.host().map(|it| &it.former_voters),
            raft => raft.map(|it| &it.members),
        };
        // A forced start or a recovery keeps the id of at most one member.
        let still_listed = stored.into_iter().flatten().filter(|peer| {
            let mut listed = self.listed();
            listed.any(|(entry, _)| entry.id == peer.id)
        });
        member.listed().is_none()
            && member.process_state() == ProcessState::Exited
            && self.quorum_holds()
            && self.has_usual_size()
            && still_listed.count() >= 2
    }

    /// The voters in the old data of a cluster that was larger, if they are not listed and their nodes were not examined.
    pub(crate) fn left_out_members(&self) -> Vec<MissingMember> {
        self.unseen_among(|member| {
            let former = member.host().map_or(&[][..], |it| &it.former_voters);
            let is_listed = |id| self.listed().any(|(entry, _)| entry.id == id);
            // With two of them still listed, the cluster has removed the others itself.
            let has_broken_off = former.iter().filter(|it| is_listed(it.id)).count() < 2;
            if !has_broken_off || former.len() <= self.quorum.voters {
                return Vec::new();
            }
            let name_of = |it: &ListedMember| match it.peer_urls.first().and_then(|url| host(url)) {
                // The databases of etcd 3.5.1 to 3.5.19 have no name for a member that joined later.
                Some(host) if it.name.is_empty() => host.to_owned(),
                _ => it.name.clone(),
            };
            Vec::from_iter(former.iter().map(|it| (name_of(it), it.peer_urls.clone())))
        })
    }

    /// Returns the configured members that are not listed, and whose nodes were not examined.
    pub fn missing_members(&self) -> Vec<MissingMember> {
        self.unseen_among(|member| {
            let process = member.observed.process.as_ref();
            let list = process.and_then(|it| it.config.get("initial-cluster"));
            Vec::from_iter(parse_initial_cluster(list.unwrap_or_default()))
        })
    }

    /// `peers_of` returns the names and peer URLs that a member knows of.
    fn unseen_among(
        &self,
        peers_of: impl Fn(&MemberView<'_>) -> Vec<(String, Vec<String>)>,
    ) -> Vec<MissingMember> {
        if !self.observation.has_current_list() {
            return Vec::new();
        }
        let mut missing: Vec<MissingMember> = Vec::new();
        for member in self.responding_members() {
            for (name, urls) in peers_of(member) {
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
        (!self.names_node_of(missing)).then(|| self.commands().flags_switched_to(flag))
    }

    /// Whether the access flags name its node, which then showed no etcd.
    pub(crate) fn names_node_of(&self, missing: &MissingMember) -> bool {
        let mut unlisted = self.members.iter().filter(|it| it.listed().is_none());
        unlisted.any(|it| {
            let checked_host = host(it.label()).and_then(|host| host.rsplit('@').next());
            checked_host == Some(&missing.host) || checked_host == Some(&missing.name)
        })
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
