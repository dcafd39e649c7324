// SPDX-License-Identifier: Apache-2.0

//! Walks one version of the B+tree of the bucket `key`, to learn which revisions it still covers. A *gap* is
//! an unreadable page or record, or a child whose revisions differ from the range that its parent lists.
//! Up to the compact revision, nothing but the tree shows which records must exist, so those gaps matter
//! most. Later revisions are consecutive, so a missing revision is evident without a tree.

use std::ops::Range;

use etcd_files::format::Revision;

use crate::pages::{Node, Pages, is_before, next_sub_revision};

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
    pub top_page: u64,
    pub runs: Vec<RecordRun>,
    /// The first revision of each page on the way from `top_page` to the compact revision.
    path_to_compaction: Vec<Revision>,
    /// The first revision in `top_page`. `RootVerifier::verify` sets it only if that page is a real root.
    pub root_start: Option<Revision>,
    pub has_last_record: bool,
    pub has_gap: bool,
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

    /// Adds the records below `page`. `next` is the first revision after that subtree, if there is one.
    fn descend(
        &mut self,
        pages: &Pages,
        page: u64,
        next: Option<Revision>,
        compact_revision: i64,
        depth: usize,
    ) {
        match pages.nodes.get(&page).filter(|_| depth < MAX_DEPTH) {
            None => self.has_gap = true,
            Some(Node::Leaf { records, lacks_end }) => {
                let mut start = records.start;
                for run in pages.records[records.clone()].chunk_by(|_, b| !b.follows_gap) {
                    let end = start + run.len();
                    let ends_leaf = end == records.end && !lacks_end;
                    let until = next
                        .filter(|_| ends_leaf)
                        .unwrap_or(next_sub_revision(run[run.len() - 1].revision));
                    self.runs.push(RecordRun {
                        records: start..end,
                        first: run[0].revision,
                        until,
                    });
                    self.has_last_record = next.is_none() && ends_leaf;
                    self.has_gap |= !ends_leaf || run[0].follows_gap;
                    start = end;
                }
            }
            Some(Node::Branch(children)) => {
                for (position, &(child_start, child)) in children.iter().enumerate() {
                    let next = children.get(position + 1).map(|&(start, _)| start).or(next);
                    let ends_after_compaction =
                        next.is_none_or(|next| next.main > compact_revision);
                    if child_start.main <= compact_revision && ends_after_compaction {
                        self.path_to_compaction.push(child_start);
                    }
                    match pages.fits_parent_range(child, child_start, next) {
                        true => self.descend(pages, child, next, compact_revision, depth + 1),
                        false => self.has_gap = true,
                    }
                }
            }
        }
    }

    /// The positions of the tree's records in [`Pages::records`], in the order of their revisions.
    pub fn records(&self) -> impl DoubleEndedIterator<Item = usize> + Clone {
        self.runs.iter().flat_map(|run| run.records.clone())
    }

    pub fn is_whole(&self) -> bool {
        self.root_start.is_some() && !self.has_gap
    }

    /// Ranks the tree's part up to the compact revision: by whether it is intact, then by how many revisions
    /// it covers. The revisions before `root_start` count as covered.
    pub fn coverage(&self, compact_revision: i64) -> (bool, i64) {
        let end = compact_revision + 1;
        let runs = self.runs.iter();
        let covered = runs.map(|run| run.until.main.min(end) - run.first.main.min(end));
        let before_root = self.root_start.map_or(0, |oldest| oldest.main.min(end));
        let is_intact = self.intact_until().main >= end;
        (is_intact, before_root + covered.sum::<i64>())
    }

    /// The first revision from which records may be lost. An empty store is at revision 1.
    pub fn intact_until(&self) -> Revision {
        let start = Revision::first_of(2);
        (self.root_start).map_or(start, |oldest| self.contiguous_until(oldest).max(start))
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
        let deepest_first = self.path_to_compaction.iter().rev();
        for &first in deepest_first.filter(|revision| !is_before(gap_start, **revision)) {
            let nodes = pages.nodes.iter();
            let versions = nodes.filter(|(page, node)| {
                let range = pages.revision_range(node);
                range.is_some_and(|(start, _)| start == first) && is_confirmed(**page)
            });
            let mut versions = (versions.take(MAX_VERSIONS))
                .map(|(page, _)| Self::walk(pages, *page, compact_revision));
            if let Some(other) =
                versions.find(|t| t.contiguous_until(first).main > compact_revision)
            {
                self.runs.retain(|run| run.first < first);
                self.runs.extend(other.runs);
                // The tree now mixes two commits and drops its own later runs, so it must not pass as whole.
                (self.has_last_record, self.has_gap) = (false, true);
                break;
            }
        }
        self
    }
}
