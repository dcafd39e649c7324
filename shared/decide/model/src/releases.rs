// SPDX-License-Identifier: Apache-2.0

//! Facts that depend on the etcd release, from etcd's changelogs and upgrade guides.

use std::ops::Range;

use crate::Version;

/// A set of releases. Each range ends at the first release that is not part of it.
#[derive(Clone, Copy, Debug)]
pub struct Releases(&'static [Range<Version>]);

impl Releases {
    pub fn contains(self, version: Version) -> bool {
        self.fixed_in(version).is_some()
    }

    /// The next release outside the set, if `version` is in it.
    pub fn fixed_in(self, version: Version) -> Option<Version> {
        let range = self.0.iter().find(|range| range.contains(&version))?;
        Some(range.end)
    }
}

const fn v3(minor: u32, patch: u32) -> Version {
    Version::new(3, minor, patch)
}

/// The plugins may misread the files of these.
pub const UNKNOWN: Releases = Releases(&[v3(8, 0)..Version::new(u32::MAX, 0, 0)]);
/// No longer maintained. The last 3.4 release was 3.4.45 in June 2026.
pub const END_OF_LIFE: Releases = Releases(&[Version::new(0, 0, 0)..v3(5, 0)]);
/// A member that is killed under load can lose or repeat writes (etcd#13766).
pub const INCONSISTENT_AFTER_CRASH: Releases = Releases(&[v3(5, 0)..v3(5, 3)]);
/// The only voter acknowledges a write before it is in the log (etcd#14370).
pub const SINGLE_VOTER_ACKNOWLEDGES_EARLY: Releases =
    Releases(&[v3(0, 0)..v3(4, 21), v3(5, 0)..v3(5, 5)]);
/// `--force-new-cluster` panics if the log adds a learner after the raft snapshot it starts from.
pub const FORCE_PANICS_ON_LEARNER: Releases = Releases(&[v3(4, 0)..v3(4, 14)]);
/// etcd can replay the WAL only from its last snapshot record, even if there are older `.snap` files.
pub const IGNORES_SNAPSHOT_FILES: Releases = Releases(&[v3(7, 0)..v3(u32::MAX, 0)]);
/// Panics when it replays the v2 requests that 3.5 wrote about its own cluster (etcd#22804).
pub const PANICS_ON_OWN_V2_REQUESTS: Releases = Releases(&[v3(7, 0)..v3(7, 4)]);
/// A crash during defragmentation can leave a member at a different revision.
pub const INCONSISTENT_AFTER_DEFRAG_CRASH: Releases = Releases(&[v3(5, 0)..v3(5, 6)]);
/// Defragmenting a member while it receives a snapshot can corrupt its data.
pub const DEFRAG_RACES_SNAPSHOT: Releases =
    Releases(&[v3(4, 0)..v3(4, 38), v3(5, 0)..v3(5, 23), v3(6, 0)..v3(6, 5)]);
/// A defragmentation can corrupt the data.
pub const DEFRAG_CORRUPTS_DATA: Releases = Releases(&[v3(0, 0)..v3(4, 4)]);
/// Panics at the next restart after any member was removed (etcd#13196).
pub const PANICS_AFTER_REMOVAL: Releases = Releases(&[v3(5, 0)..v3(5, 1)]);
/// Can panic at the next restart after a former learner was removed (etcd#20340).
pub const PANICS_AFTER_LEARNER_REMOVAL: Releases = Releases(&[v3(6, 0)..v3(6, 4)]);
/// Learners do not exist (before 3.4), their promotion may not be stored on every member
/// (etcd#19557, #20793, #20967), or it is replayed incorrectly (etcd#20340).
pub const UNSAFE_LEARNERS: Releases =
    Releases(&[v3(0, 0)..v3(4, 0), v3(5, 0)..v3(5, 26), v3(6, 0)..v3(6, 4)]);
/// Adds a member only while every voter is connected. Later releases need only a quorum of the
/// enlarged cluster (etcd#21667, #21669).
pub const ADD_NEEDS_ALL_VOTERS: Releases = Releases(&[v3(0, 0)..v3(5, 30), v3(6, 0)..v3(6, 11)]);
/// etcdctl accepts `ETCDCTL_API=3`, which it needs before 3.4. Later releases warn about it.
pub const ETCDCTL_API_VARIABLE: Releases = Releases(&[v3(0, 0)..v3(6, 0)]);

/// The release that every member must run before a member of the next minor version joins.
const UPGRADE_MINIMUMS: &[Version] = &[v3(5, 32), v3(6, 11)];

/// RKE2 and k3s upgrade to 3.6 from these, and ship no later 3.5 release in some of their versions.
pub const RANCHER_UPGRADES_FROM: Releases = Releases(&[v3(5, 26)..v3(6, 0)]);

/// Flags by the release that removed them. A trailing `*` matches any suffix.
const REMOVED_FLAGS: &[(Version, &[&str])] = &[
    (
        v3(6, 0),
        &["enable-v2", "experimental-enable-v2v3", "proxy", "proxy-*"],
    ),
    (
        v3(7, 0),
        &["discovery", "discovery-proxy", "experimental-*"],
    ),
];

/// The oldest release from which an upgrade to the minor version of `target` is supported, if the
/// upgrade guide names one.
pub fn minimum_before_upgrade_to(target: Version) -> Option<Version> {
    let mut minimums = UPGRADE_MINIMUMS.iter().copied();
    minimums.find(|minimum| (minimum.major, minimum.minor + 1) == target.minor_pair())
}

/// The release that removed `flag` (without dashes). On the command line a removed flag makes etcd
/// exit. As an `ETCD_*` variable or in a configuration file it is ignored.
pub fn flag_removed_in(flag: &str) -> Option<Version> {
    let matches = |pattern: &&str| match pattern.strip_suffix('*') {
        Some(prefix) => flag.starts_with(prefix),
        None => flag == *pattern,
    };
    let (version, _) = REMOVED_FLAGS
        .iter()
        .find(|(_, flags)| flags.iter().any(matches))?;
    Some(*version)
}
