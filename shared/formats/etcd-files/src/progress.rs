// SPDX-License-Identifier: Apache-2.0

//! The progress events of a check or a salvage.

/// A progress event, which any thread of a check may send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// A phase starts, and will read at most `bytes`.
    PhaseStarted { phase: CheckPhase, bytes: u64 },
    /// This many more bytes were read.
    Bytes(u64),
}

/// The phases of a check. Most files need only a few of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckPhase {
    /// Walking every page in use.
    Pages,
    /// Repeating the walk on one thread, so that a page with two parents is always reported the same way.
    PagesAgain,
    /// Counting the keys that did not fit in memory in an earlier pass.
    Keys,
    /// Rereading records for the hash.
    Hash,
    /// After damage to the tree: searching for copies of the records that it no longer reaches.
    FindLostCopies,
    /// Comparing those copies with the reachable records.
    CompareCopies,
    /// Checking the state before the last commit.
    OlderState,
    /// For a well-formed tree: searching the unused pages for revisions that it lacks.
    FindMissingRevisions,
    /// Checking the write-ahead log.
    Log,
    /// Reading every page, whether or not the tree references it, to rebuild a damaged database.
    AllPages,
    /// Writing a new database.
    Writing,
}
