// SPDX-License-Identifier: Apache-2.0

/// What a check tells of its own progress, from several threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// A part of the work begins.
    Begins {
        /// Which.
        part: Part,
        /// Bytes it will look at, at most.
        bytes: u64,
    },
    /// So many more bytes were looked at.
    Bytes(u64),
}

/// The parts of a check; most files need only the first ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Every page in use.
    Pages,
    /// Every page once more, one after the other.
    PagesAgain,
    /// The keys that found no room in the first count.
    Keys,
    /// What the hash needs to see again.
    Hash,
    /// Copies of what cannot be reached.
    Lost,
    /// What can still be read, to compare.
    Readable,
    /// The state before the last commit.
    OlderState,
    /// The pages that are not in use, for records that the tree has lost.
    Unlinked,
    /// The write-ahead log.
    Log,
    /// Every page, linked or not, for a salvage.
    AllPages,
    /// A new database.
    Writing,
}
