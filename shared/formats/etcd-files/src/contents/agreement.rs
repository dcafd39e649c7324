// SPDX-License-Identifier: Apache-2.0

//! Decides whether two databases of one history store the same records. Either may be ahead, or compacted further.

use super::{Condition, Depth, Outline, Overlap};
use crate::Comparison;

impl Overlap {
    /// Whether the kept database has each of the member's records that it has reached, and that its compaction has
    /// not removed.
    pub fn compare_records(&self, member: &Outline) -> Comparison {
        if [member.facts.database, self.kept.database] != [Condition::Whole; 2] {
            return Comparison::not_compared("a database is damaged or in use");
        }
        let stored = self.stored;
        // A member that has reached the compaction knows of every deletion that was compacted away.
        let lacks_key = stored.absent > 0 && member.facts.revision >= self.kept.compact_revision;
        if lacks_key || stored.own + stored.altered + stored.moved > 0 {
            Comparison::Differs(())
        } else if member.depth == Depth::All {
            Comparison::Agrees
        } else {
            Comparison::not_compared("only a sample of the records was read")
        }
    }
}
