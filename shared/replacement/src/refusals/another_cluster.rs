// SPDX-License-Identifier: Apache-2.0

//! Whether the process is, or was, a member of the very cluster that was looked at. Other clusters run on the
//! same nodes, and a broken member of one must not be joined to the other.

use cluster::etcd::Endpoint;
use diagnosis::model::{EtcdConfig, RefusalId};

use super::Refusal;
use crate::node_view::LockHolder;
use crate::state::{ProcessState, ReplacementState};
use crate::which_cluster::{Company, company};

/// etcd's own where none is given (server/embed/config.go).
const DEFAULT_TOKEN: &str = "etcd-cluster";

pub(super) fn check(state: &ReplacementState) -> Option<Refusal> {
    let cluster = state.observation.cluster_id?;
    if state.process_state() == ProcessState::Absent {
        return None;
    }
    let why = contradiction(state)?;
    Some(Refusal::new(
        RefusalId::NotTheMember,
        format!(
            "{} is no member of cluster {cluster}, and nothing shows that it was one: {why}",
            state.node.place
        ),
        "where it belongs to another cluster on the same nodes, name the members of that one with \
         `--endpoints`; where it was a member of this one, name one that is here in its \
         `--initial-cluster` first",
    ))
}

/// What speaks against it where neither the list, nor its data, nor the lock file beside that speaks for it: a
/// run that has set the data aside began with this check.
fn contradiction(state: &ReplacementState) -> Option<String> {
    let listed = state.observation.listed();
    let listed: Vec<&String> = listed.flat_map(|(entry, _)| &entry.peer_urls).collect();
    let own = &state.target.peer_urls;
    let identity = state.node.data.identity;
    let run = state.earlier.as_ref().map(|earlier| &earlier.run);
    let is_of_run = |lock: &LockHolder| Some(&lock.run) == run;
    if state.node.lock.as_ref().is_some_and(is_of_run)
        || own.is_empty()
        || listed.iter().any(|url| own.contains(url))
        || identity.is_some_and(|identity| Some(identity.cluster) == state.observation.cluster_id)
    {
        return None;
    }
    let settings = &state.node.settings;
    match company(settings, &state.observation) {
        Company::Ours => return None,
        Company::Strangers(url) => {
            return Some(format!(
                "its `--initial-cluster` names {url}, which is not listed"
            ));
        }
        // A member that made a cluster of its own names itself alone: it has to be like the others.
        Company::None => {}
    }
    let (token, theirs) = (token(settings), known_tokens(state));
    if let Some(other) = theirs.first().filter(|_| !theirs.contains(&token)) {
        return Some(format!(
            "its `--initial-cluster-token` is \"{token}\", the others' is \"{other}\""
        ));
    }
    let port = |url: &String| Some(Endpoint::parse(url, true).ok()?.port);
    let ports: Vec<_> = listed.into_iter().map(port).collect();
    let stray = own.iter().find(|url| !ports.contains(&port(url)));
    stray.map(|url| format!("no member has the peer port of {url}"))
}

fn token(settings: &EtcdConfig) -> &str {
    let token = settings.get("initial-cluster-token");
    token.unwrap_or(DEFAULT_TOKEN)
}

/// Those of the members whose settings can be seen.
fn known_tokens(state: &ReplacementState) -> Vec<&str> {
    let members = state.observation.listed();
    let configs = members.filter_map(|(_, seen)| Some(&seen.process.as_ref()?.config));
    let is_known = |config: &&EtcdConfig| config.get("initial-cluster").is_some();
    configs.filter(is_known).map(token).collect()
}
