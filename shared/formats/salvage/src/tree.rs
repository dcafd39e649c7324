// SPDX-License-Identifier: Apache-2.0

//! Walks one version of the B+tree of the bucket `key`, to learn which revisions it still covers. A *gap* is
//! an unreadable page or record, or a child whose revisions differ from the range that its parent lists.
//! Up to the compact revision, nothing but the tree shows which records must exist, so those gaps matter
//! most. Later revisions are consecutive, so a missing revision is evident without a tree.

use std::ops::Range;

use etcd_files::format::Revision;

use crate::pages::{Leaf, Node, Pages, is_before, next_child_start, next_sub_revision};

/// No real tree is this deep, but a damaged one can contain a cycle.
pub(crate) const MAX_DEPTH: usize = 16;
/// The most versions of a lost page that [`Tree::repair_from_other_versions`] tries.
const MAX_VERSIONS: usize = 8;

/// Consecutive readable records of one leaf. The run *covers* the revisions `first..until`, which means that
/// the tree had no other records in that range.
#[derive(Clone)]
pub(crate) struct RecordRun {
    /// Positions in [`Pages::records`].
    pub records: Range<usize>,
    pub first: Revision,
    pub until: Revision,
}

#[derive(Clone, Default)]
pub(crate) struct Tree {
    /// Where the walk began. In a damaged file, this can be an inner page instead of the root.
    pub top_page: u64,
    pub runs: Vec<RecordRun>,
    /// The first revision of each page on the way from `top_page` to the compact revision.
    path_to_compaction: Vec<Revision>,
    /// The first revision in `top_page`. `RootVerifier::verify` sets it only if that page is a real root.
    pub root_start: Option<Revision>,
    /// Whether the end of the rightmost leaf is readable.
    pub has_last_record: bool,
    pub has_gap: bool,
}

/// How much of a tree survives up to the compact revision. A better tree compares as greater.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Coverage {
    is_intact: bool,
    covered_revisions: i64,
}

impl Tree {
    pub fn walk(pages: &Pages, top_page: u64, compact_revision: i64) -> Self {
        let mut tree = Self {
            top_page,
            ..Self::default()
        };
        tree.descend(pages, top_page, None, compact_revision, 0);
        tree
    }

    /// Adds the records below `page`. `subtree_end` is the first revision after them, if there is one.
    fn descend(
        &mut self,
        pages: &Pages,
        page: u64,
        subtree_end: Option<Revision>,
        compact_revision: i64,
        depth: usize,
    ) {
        match pages.nodes.get(&page) {
            None => self.has_gap = true,
            Some(_) if depth >= MAX_DEPTH => self.has_gap = true,
            Some(Node::Leaf(leaf)) => self.add_leaf(pages, leaf, subtree_end),
            Some(Node::Branch(children)) => {
                for (position, &(child_start, child)) in children.iter().enumerate() {
                    let child_end = next_child_start(children, position).or(subtree_end);
                    let spans_compaction = child_start.main <= compact_revision
                        && child_end.is_none_or(|end| end.main > compact_revision);
                    if spans_compaction {
                        self.path_to_compaction.push(child_start);
                    }
                    match pages.fits_parent_range(child, child_start, child_end) {
                        true => self.descend(pages, child, child_end, compact_revision, depth + 1),
                        false => self.has_gap = true,
                    }
                }
            }
        }
    }

    /// Splits a leaf into runs at its unreadable records.
    fn add_leaf(&mut self, pages: &Pages, leaf: &Leaf, next_leaf_start: Option<Revision>) {
        let mut start = leaf.records.start;
        for run in pages.records[leaf.records.clone()].chunk_by(|_, next| !next.follows_gap) {
            let end = start + run.len();
            let ends_leaf = end == leaf.records.end && !leaf.lacks_end;
            let until = match next_leaf_start {
                // The tree has no records between the end of a leaf and the next leaf.
                Some(next_start) if ends_leaf => next_start,
                _ => next_sub_revision(run[run.len() - 1].revision),
            };
            self.runs.push(RecordRun {
                records: start..end,
                first: run[0].revision,
                until,
            });
            self.has_last_record = next_leaf_start.is_none() && ends_leaf;
            self.has_gap |= !ends_leaf || run[0].follows_gap;
            start = end;
        }
    }

    /// The positions of the tree's records in [`Pages::records`], in the order of their revisions.
    pub fn records(&self) -> impl DoubleEndedIterator<Item = usize> + Clone {
        self.runs.iter().flat_map(|run| run.records.clone())
    }

    pub fn is_whole(&self) -> bool {
        self.root_start.is_some() && !self.has_gap
    }

    pub fn coverage(&self, compact_revision: i64) -> Coverage {
        let end = compact_revision + 1;
        // A tree has no records before the start of its root, so those revisions count as covered.
        let mut covered_revisions = self.root_start.map_or(0, |start| start.main.min(end));
        for run in &self.runs {
            covered_revisions += run.until.main.min(end) - run.first.main.min(end);
        }
        Coverage {
            is_intact: self.intact_until().main > compact_revision,
            covered_revisions,
        }
    }

    /// The first revision from which records may be lost. An empty store is at revision 1.
    pub fn intact_until(&self) -> Revision {
        let first_write = Revision::first_of(2);
        match self.root_start {
            Some(start) => self.contiguous_until(start).max(first_write),
            None => first_write,
        }
    }

    /// Advances `until` over consecutive runs, and returns the revision at which the first gap begins.
    fn contiguous_until(&self, mut until: Revision) -> Revision {
        for run in &self.runs {
            if is_before(until, run.first) {
                break;
            }
            until = run.until;
        }
        until
    }

    /// Replaces a lost subtree with another version that is intact up to the compact revision. This helps
    /// after a power cut, which usually damages the pages that lead to the newest records, because every
    /// commit rewrites them. `is_confirmed` says whether the WAL confirms a version's top page.
    pub fn repair_from_other_versions(
        mut self,
        pages: &Pages,
        compact_revision: i64,
        is_confirmed: impl Fn(u64) -> bool,
    ) -> Self {
        let gap_start = self.intact_until();
        if self.root_start.is_none() || gap_start.main > compact_revision {
            return self;
        }
        // Try the subtrees that span both the gap and the compact revision, the smallest first. A page that
        // starts at the same revision as a subtree counts as a version of it.
        for &subtree_start in self.path_to_compaction.iter().rev() {
            if is_before(gap_start, subtree_start) {
                continue;
            }
            let versions = pages.starting_at(subtree_start);
            for page in versions.filter(|&it| is_confirmed(it)).take(MAX_VERSIONS) {
                let version = Self::walk(pages, page, compact_revision);
                if version.contiguous_until(subtree_start).main > compact_revision {
                    self.runs.retain(|run| run.first < subtree_start);
                    self.runs.extend(version.runs);
                    // The tree now mixes two commits and lacks its own later runs, so it is not whole.
                    self.has_last_record = false;
                    self.has_gap = true;
                    return self;
                }
            }
        }
        self
    }
}
