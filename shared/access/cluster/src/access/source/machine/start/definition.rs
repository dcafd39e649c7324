// SPDX-License-Identifier: Apache-2.0

//! Identifies a member whose definition cannot be loaded.

use machine::Machine;
use model::EtcdConfig;

use super::super::process::read_config_file;
use super::other_data::{directories, stored_member};

/// Collects the flags that are still legible in `text`. If they lack the member's address, it comes from the
/// only data directory in the usual places. Operations load the definition themselves, and refuse.
pub async fn remaining_settings(
    machine: &dyn Machine,
    text: &str,
    environment: &[String],
) -> Option<EtcdConfig> {
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let words = lines
        .flat_map(str::split_whitespace)
        .map(|word| word.trim_matches(['"', '\'', ',']));
    let words = Vec::from_iter(words.filter(|word| *word != "-" && *word != ";"));
    let flags = words.iter().enumerate().filter(|(index, word)| {
        word.starts_with("--")
            || words[..*index]
                .last()
                .is_some_and(|flag| flag.starts_with("--") && !flag.contains('='))
    });
    let mut config = EtcdConfig::from_command(
        flags.map(|(_, word)| *word),
        environment.iter().map(String::as_str),
    );
    if let Some(path) = &config.config_file {
        config = read_config_file(machine, "", path)
            .await
            .unwrap_or_default();
    }
    config.flags.retain(|_, value| !value.contains('$'));
    if config.flags.contains_key("initial-advertise-peer-urls") {
        return Some(config);
    }
    let [path] = &directories(machine, &[]).await.ok()?[..] else {
        return None;
    };
    let (_, own, raft) = stored_member(machine, path).await?;
    // etcd 3.5.1 to 3.5.19 store no name for a member that joined later.
    let name = |it: &model::ListedMember| {
        if it.name.is_empty() {
            it.id.to_string()
        } else {
            it.name.clone()
        }
    };
    let peers = raft.members.iter().flat_map(|peer| {
        peer.peer_urls
            .iter()
            .map(|url| format!("{}={url}", name(peer)))
    });
    let stored = [
        ("name", name(&own)),
        ("data-dir", path.clone()),
        ("initial-advertise-peer-urls", own.peer_urls.join(",")),
        ("advertise-client-urls", own.client_urls.join(",")),
        ("initial-cluster", Vec::from_iter(peers).join(",")),
    ];
    config
        .flags
        .extend(stored.map(|(flag, value)| (flag.to_owned(), value)));
    Some(config)
}
