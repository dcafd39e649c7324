// SPDX-License-Identifier: Apache-2.0

//! Says whether a member can be started, and whether it would find its data.

use model::{Break, DataHome, OtherData, StartChain, StartFault};

use super::{ClusterView, MemberView};

/// Below this size, the sizes of two databases say nothing about their histories.
const NEARLY_EMPTY_BYTES: u64 = 1 << 20;

impl<'a> MemberView<'a> {
    pub(crate) fn start_chain(&self) -> Option<&'a StartChain> {
        Some(&self.observed.process.as_ref()?.setup.start_chain)
    }

    /// Returns the fault to correct first. That is a missing mount, because etcd would otherwise start without it.
    pub(crate) fn start_break(&self) -> Option<&'a Break> {
        self.missing_mount().or(self
            .start_chain()?
            .breaks
            .first()
            .filter(|_| !self.observed.answered()))
    }

    /// The faults that the member would meet at its next start, and that do not already keep it down.
    pub(crate) fn dormant_breaks(&self) -> Vec<&'a Break> {
        let chain = self.start_chain().into_iter();
        let hidden = chain
            .clone()
            .flat_map(|it| &it.breaks)
            .filter(|_| self.observed.answered());
        let mut found: Vec<&Break> = Vec::new();
        for next in hidden.chain(chain.flat_map(|it| &it.dormant)) {
            // A member that is down has a finding about its data, and one about its first fault.
            let is_about_data = matches!(
                next.fault,
                StartFault::FilesDamaged | StartFault::DataDirectoryChanged
            );
            let is_reported = (is_about_data
                && (!self.observed.answered() || self.displaced_database().is_some()))
                || found.iter().copied().chain(self.start_break()).any(|it| {
                    it.fault == next.fault && (it.message == next.message || is_about_data)
                });
            if !is_reported {
                found.push(next);
            }
        }
        found
    }

    /// Whether it runs on files from which it could not start again.
    pub fn has_damaged_files(&self) -> bool {
        self.dormant_breaks()
            .iter()
            .any(|it| it.fault == StartFault::FilesDamaged)
    }

    /// Returns the fault if etcd does not use the file system that is configured for its data.
    pub(crate) fn missing_mount(&self) -> Option<&'a Break> {
        self.start_chain()?.breaks.iter().find(|found| {
            matches!(
                found.fault,
                StartFault::DataNotMounted | StartFault::DataHidden
            )
        })
    }
}

impl ClusterView<'_> {
    /// Returns another directory that has a longer history of this member than its own.
    pub fn data_elsewhere<'m>(&self, member: &MemberView<'m>) -> Option<&'m OtherData> {
        let (chain, status) = (member.start_chain()?, member.observed.status.value());
        let own_index = match status {
            // Each raft entry adds at most one revision, so this data was restored.
            Some(status) if status.header.revision.unsigned_abs() > status.raft_index + 1 => {
                return None;
            }
            Some(status) => status.raft_index,
            None if chain.data_home == DataHome::Container => 0,
            None => member.storage()?.raft.as_ref()?.commit_index,
        };
        // A restore begins a new log, so restored data can have a low index.
        let is_larger = |other: &OtherData| {
            status.is_some_and(|status| status.header.cluster_id != other.identity.cluster)
                && other.bytes > NEARLY_EMPTY_BYTES.max(4 * member.database_bytes())
        };
        // Beside a quorum that works without this member, only the listed member's data could rejoin. A learner
        // was added by such a quorum.
        let is_outdated = |other: &OtherData| {
            (self.quorum_holds() || member.observed.is_learner())
                && !member.health.is_healthy()
                && (member.listed().is_none() || other.identity.member != member.id())
        };
        // Renaming `member` is the usual way to wipe a member that is down. The operations that bring it back to its
        // peers compare that directory themselves.
        let is_left_to_operations = |other: &OtherData| {
            !other.is_data_directory() && status.is_none() && self.members.len() > 1
        };
        let longer = chain.other_data.iter().filter(|other| {
            (other.commit_index > own_index || is_larger(other))
                && !is_outdated(other)
                && !is_left_to_operations(other)
        });
        longer.max_by_key(|other| other.commit_index)
    }
}
