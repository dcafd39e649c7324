// SPDX-License-Identifier: Apache-2.0
//! Derives the size, version and flags of a rehearsal's cluster from a real cluster.

use base::error::ShownError;
use cluster::target;
use model::{EtcdConfig, Observation, Version};

const DEFAULT_MEMBERS: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSpec {
    pub members: usize,
    /// The zero-based index of the member to replace.
    pub target_index: usize,
    /// The name of the real member that the target represents.
    pub real_member_name: Option<String>,
    /// The real cluster's etcd version.
    pub version: Option<Version>,
    /// The image that the real member runs.
    pub image: Option<String>,
    /// The real member's values of the flags in [`COPIED_FLAGS`].
    pub flags: Vec<(String, String)>,
}

impl Default for ClusterSpec {
    fn default() -> Self {
        Self {
            members: DEFAULT_MEMBERS,
            target_index: 1,
            real_member_name: None,
            version: None,
            image: None,
            flags: Vec::new(),
        }
    }
}

/// The flags for timing, sizes, compaction, checks and logging. Names, addresses, paths and
/// certificates are not copied from the real cluster.
const COPIED_FLAGS: &[&str] = &[
    "heartbeat-interval",
    "election-timeout",
    "initial-election-tick-advance",
    "pre-vote",
    "snapshot-count",
    "max-snapshots",
    "max-wals",
    "quota-backend-bytes",
    "max-request-bytes",
    "max-txn-ops",
    "auto-compaction-mode",
    "auto-compaction-retention",
    "backend-batch-interval",
    "backend-batch-limit",
    "backend-bbolt-freelist-type",
    "strict-reconfig-check",
    "enable-v2",
    "grpc-keepalive-min-time",
    "grpc-keepalive-interval",
    "grpc-keepalive-timeout",
    "logger",
    "log-level",
    "log-format",
    "experimental-initial-corrupt-check",
    "experimental-corrupt-check-time",
    "experimental-compact-hash-check-enabled",
    "experimental-compact-hash-check-time",
    "experimental-watch-progress-notify-interval",
    "experimental-bootstrap-defrag-threshold-megabytes",
    "experimental-snapshot-catchup-entries",
    "feature-gates",
    "snapshot-catchup-entries",
    "corrupt-check-time",
    "compact-hash-check-time",
    "watch-progress-notify-interval",
    "bootstrap-defrag-threshold-megabytes",
];

impl ClusterSpec {
    /// Models the cluster on an observed one. Fails if `name`, the member to replace, is unknown.
    pub fn from_observation(
        observation: &Observation,
        name: Option<&str>,
    ) -> Result<Self, ShownError> {
        let voters: Vec<_> = observation
            .members
            .iter()
            .filter(|member| matches!(&member.listed, Some(listed) if !listed.is_learner))
            .collect();
        let defaults = Self::default();
        let members = match voters.len() {
            0 => defaults.members,
            count => count,
        };
        let mut target_index = defaults.target_index.min(members - 1);
        let mut real_member_name = None;
        // The image and flags come from the member to replace, or else from any voter.
        let mut process = voters.iter().find_map(|member| member.process.clone());
        if let Some(name) = name {
            let selected = target::find(observation, name, /* is_node */ false)?;
            let target = selected.target;
            let is_target_url = |url: &String| target.peer_urls.contains(url);
            let mut entries = voters.iter().filter_map(|member| member.listed.as_ref());
            let position = entries.position(|entry| {
                entry.name == target.name || entry.peer_urls.iter().any(is_target_url)
            });
            target_index = position.unwrap_or(target_index);
            real_member_name = Some(target.name);
            process = selected.process.or(process);
        }
        Ok(Self {
            members,
            target_index,
            real_member_name,
            version: voters
                .iter()
                .filter_map(|member| member.status.value()?.version.parse().ok())
                .max(),
            image: process.as_ref().and_then(|process| process.image.clone()),
            flags: process.map(|p| copied_flags(&p.config)).unwrap_or_default(),
        })
    }
}

fn copied_flags(config: &EtcdConfig) -> Vec<(String, String)> {
    COPIED_FLAGS
        .iter()
        .filter_map(|flag| Some(((*flag).to_owned(), config.get(flag)?.to_owned())))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tuning_flags_are_copied() {
        let config = EtcdConfig::from_command(
            [
                "--name=a",
                "--data-dir=/x",
                "--election-timeout=5000",
                "--cert-file=/c",
                "--force-new-cluster",
                "--quota-backend-bytes=6442450944",
                "--discovery=https://x",
            ],
            [],
        );
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        assert_eq!(
            copied_flags(&config),
            [
                pair("election-timeout", "5000"),
                pair("quota-backend-bytes", "6442450944")
            ]
        );
    }
}
