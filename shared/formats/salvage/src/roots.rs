// SPDX-License-Identifier: Apache-2.0

//! Finds the real roots of the bucket `key` in a damaged file, and chooses the best of their trees.
//!
//! After lost writes, a meta page can lead to an old or reused page while an intact version of the tree lies
//! elsewhere, so every branch is a candidate. A client's value can imitate a branch, so a tree is *verified*
//! only if it *links* (leads to) much of the file, or many *logged* puts, which a WAL also holds. A *list* is
//! one version of bbolt's root bucket, and names a root of the bucket `key`.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;

use etcd_files::format::Revision;

use crate::buckets::{BucketList, Trust};
use crate::keys::KeyId;
use crate::pages::{Node, Pages, Record, next_child_start};
use crate::tree::{MAX_DEPTH, Tree};

/// The most roots to try in one file. Each commit leaves an old root, but bbolt soon reuses those pages.
const MAX_ROOTS: usize = 64;
/// A real inner branch has at least this many leaves below it, because bbolt keeps branches a quarter full.
/// So if fewer leaves come before a branch, that branch cannot have a left sibling.
const MIN_SIBLING_LEAVES: usize = 16;

/// What the verified trees of one file show.
#[derive(Default)]
pub(crate) struct VerifiedTrees {
    /// The *best* tree: the version that covers the most revisions up to the compact revision.
    pub tree: Tree,
    /// Whether a verified tree links the record at each position of [`Pages::records`].
    pub is_linked: Vec<bool>,
    /// The roots of all verified versions.
    pub roots: Vec<u64>,
    pub compact_revision: i64,
    pub highest_revision: i64,
    /// The keys on which two versions disagree, although both are intact up to the compact revision.
    pub ambiguous_keys: BTreeSet<KeyId>,
}

#[derive(Clone, Copy, Default)]
struct SubtreeEvidence {
    leaves: usize,
    logged_puts: usize,
    /// The highest raft index of a logged put.
    last_put_index: u64,
    /// Unlike a deletion, a put repeats its revision in its value, so a flipped bit in it is detected.
    highest_put_revision: i64,
    highest_revision: i64,
    /// The highest revision that is missing inside a leaf.
    highest_skipped: i64,
}

impl SubtreeEvidence {
    fn add(self, other: Self) -> Self {
        Self {
            leaves: self.leaves + other.leaves,
            logged_puts: self.logged_puts + other.logged_puts,
            last_put_index: self.last_put_index.max(other.last_put_index),
            highest_put_revision: self.highest_put_revision.max(other.highest_put_revision),
            highest_revision: self.highest_revision.max(other.highest_revision),
            highest_skipped: self.highest_skipped.max(other.highest_skipped),
        }
    }
}

pub(crate) struct RootVerifier<'a> {
    pub pages: &'a Pages,
    /// The list of the newest meta page comes first.
    pub lists: &'a [BucketList],
    /// For each record, the index of the first WAL entry that puts its value, or 0 if none does.
    pub put_indexes: &'a [u64],
    /// The revisions at which the WALs request a compaction.
    pub compactions: &'a [i64],
    pub key_count: usize,
    /// Whether the file passed the check of `kubectl etcd-health db`.
    pub is_sound: bool,
    /// Whether a meta page is readable. If none is, that alone makes the file unsound even if its tree is
    /// intact, and lists are judged less strictly.
    pub has_meta: bool,
}

impl RootVerifier<'_> {
    /// Walks each candidate root's tree, chooses the one that has lost the least, and marks linked records.
    pub fn verify(&self) -> VerifiedTrees {
        let mut evidence_by_page = HashMap::new();
        let roots = self.candidate_roots(&mut evidence_by_page);
        let evidence = roots.iter().map(|(_, evidence)| *evidence);
        let total = evidence.fold(SubtreeEvidence::default(), SubtreeEvidence::add);
        // Estimate the compact revision three times, in rising order. Start with the highest that a credible list
        // records. A list is credible if a meta page leads to it. In a damaged file, so is a list that names a page
        // in `roots`, provided that its compact revision is requested in a WAL or reached by the records below it.
        let credible_lists = self.lists.iter().filter(|list| {
            let is_requested = self.compactions.contains(&list.compact_revision);
            let fits_a_root = roots.iter().any(|(page, evidence)| {
                let is_reached = list.compact_revision <= evidence.highest_revision;
                list.key_root == Some(*page) && (is_requested || is_reached)
            });
            list.trust >= Trust::PreviousMeta || (!self.is_sound && fits_a_root)
        });
        let revisions = credible_lists.map(|list| list.compact_revision);
        let stored_compaction = revisions.fold(0, i64::max);
        // A revision that a leaf skips was compacted too. This becomes `VerifiedTrees::compact_revision`.
        let proven_compaction = stored_compaction.max(total.highest_skipped);
        // Judge the trees by the highest estimate, which includes logged compactions that may have been
        // applied.
        let compaction = self
            .possible_compactions(total.highest_put_revision)
            .fold(proven_compaction, i64::max);

        // Walk each tree. A lost page may be replaced by a version whose puts the WAL confirms.
        let (live_puts, inner_pages) = (self.oldest_live_puts(), self.listed_inner_pages());
        let is_confirmed = |page| match self.pages.nodes.get(&page) {
            Some(Node::Leaf(leaf)) => self.are_all_puts_logged(leaf.records.clone()),
            _ => evidence_by_page
                .get(&page)
                .is_some_and(|evidence| evidence.logged_puts > 0),
        };
        let trees = roots.iter().map(|&(page, evidence)| {
            let mut tree = Tree::walk(self.pages, page, compaction);
            if !inner_pages.contains(&page) {
                tree.root_start = self.first_revision_if_root(&tree, &live_puts);
            }
            self.extend_coverage(&mut tree, stored_compaction);
            let tree = tree.repair_from_other_versions(self.pages, compaction, is_confirmed);
            (tree, evidence)
        });

        // Choose the most complete tree, then one whose top page is a root, then the newest.
        let best = trees.clone().max_by_key(|(tree, evidence)| {
            let lists = self.lists_with_root(tree.top_page);
            let list_rank = lists.map(|list| (list.trust, list.consistent_index)).max();
            let is_current =
                tree.is_whole() && list_rank.is_some_and(|(trust, _)| trust == Trust::CurrentMeta);
            (
                tree.coverage(compaction),
                tree.root_start.is_some(),
                evidence.last_put_index,
                is_current,
                tree.intact_until(),
                list_rank,
            )
        });
        let mut verified = VerifiedTrees {
            tree: best.map(|(tree, _)| tree).unwrap_or_default(),
            is_linked: vec![false; self.pages.records.len()],
            roots: roots.iter().map(|(page, _)| *page).collect(),
            compact_revision: proven_compaction,
            highest_revision: total.highest_put_revision.max(stored_compaction).max(1),
            ambiguous_keys: BTreeSet::new(),
        };
        // The other trees can still add records.
        for (tree, _) in trees {
            // Every record of the best tree is linked. Of any other tree, only those are that can fill the best
            // tree's gaps. `highest_revision` rises for as long as the tree has a record of the next revision.
            let (records, best) = (&self.pages.records, &verified.tree);
            let (is_best, best_intact_until) =
                (tree.top_page == best.top_page, best.intact_until());
            for position in tree.records() {
                let revision = records[position].revision;
                // No record above the compact revision was ever removed, so every version of the tree is
                // right about it. Before `best_intact_until`, the best tree has no gap to fill.
                verified.is_linked[position] |=
                    is_best || (revision.main > compaction && revision >= best_intact_until);
                if revision.main == verified.highest_revision + 1 {
                    verified.highest_revision += 1;
                }
            }
            if tree.top_page != verified.tree.top_page {
                self.mark_ambiguous_keys(&mut verified, &tree, compaction);
            }
        }
        verified
    }

    /// Returns the compactions in the WALs that a damaged file may have applied. The file itself may not show
    /// them, because the page that records the last compaction can be lost.
    fn possible_compactions(&self, highest_put_revision: i64) -> impl Iterator<Item = i64> {
        let records = self.pages.records.iter().zip(self.put_indexes);
        let reached = records
            .filter(|(_, index)| **index > 0)
            .map(|(record, _)| record.revision.main)
            .fold(highest_put_revision, i64::max);
        let requested = self.compactions.iter().copied();
        requested.filter(move |revision| *revision <= reached && !self.is_sound)
    }

    /// Extends the range of revisions that the tree covers beyond its last record, if a list names the root
    /// and the end of the rightmost leaf is readable. The range gains:
    /// - The rest of the last revision, because a commit holds only whole transactions.
    /// - All revisions up to the list's compact revision, because a compaction can remove the newest records.
    ///   These are not added if the list may be outdated.
    fn extend_coverage(&self, tree: &mut Tree, stored_compaction: i64) {
        let lists = self.lists_with_root(tree.top_page);
        let listed_compaction = lists.map(|list| list.compact_revision).max();
        let may_be_outdated = self.has_meta && !self.is_sound;
        if tree.has_last_record
            && let Some(last) = tree.runs.last_mut()
            && let Some(listed) = listed_compaction
        {
            let compacted_until = match may_be_outdated {
                true => 0,
                false => listed.min(stored_compaction),
            };
            last.until = Revision::first_of(last.until.main.max(compacted_until) + 1);
        }
    }

    /// Notes keys on which `tree` and the best tree disagree at `compaction`, if `tree` is intact that far.
    fn mark_ambiguous_keys(&self, verified: &mut VerifiedTrees, tree: &Tree, compaction: i64) {
        let (records, best) = (&self.pages.records, &verified.tree);
        let is_compactable = |position: &usize| records[*position].revision.main <= compaction;
        let [in_best, in_tree] = [best, tree].map(|tree| tree.records().take_while(is_compactable));
        if tree.intact_until().main <= compaction || in_best.clone().eq(in_tree.clone()) {
            return;
        }
        let [live_in_best, live_in_tree] = [in_best, in_tree].map(|positions| {
            let mut live = vec![None; self.key_count];
            for record in positions.map(|position| &records[position]) {
                live[record.key.position()] = Some(record).filter(|r| !r.revision.is_tombstone);
            }
            live
        });
        let revision = |record: Option<&Record>| record.map(|record| record.revision);
        for (a, b) in live_in_best.into_iter().zip(live_in_tree) {
            if revision(a) != revision(b) {
                verified.ambiguous_keys.extend(a.or(b).map(|r| r.key));
            }
        }
    }

    fn lists_with_root(&self, page: u64) -> impl Iterator<Item = &BucketList> {
        self.lists
            .iter()
            .filter(move |list| list.key_root == Some(page))
    }

    /// The pages that have enough evidence to be the root of a real version, the largest first.
    fn candidate_roots(
        &self,
        evidence_by_page: &mut HashMap<u64, SubtreeEvidence>,
    ) -> Vec<(u64, SubtreeEvidence)> {
        let branches = self.pages.nodes.iter().filter(|(_, node)| node.is_branch());
        let listed_roots = self.lists.iter().filter_map(|list| list.key_root);
        let branch_pages = branches.map(|(page, _)| *page);
        let pages: BTreeSet<_> = branch_pages.chain(listed_roots).collect();
        let mut roots: Vec<_> = pages
            .into_iter()
            .map(|page| (page, self.subtree_evidence(page, evidence_by_page, 0)))
            .collect();
        let (mut most_leaves, mut most_logged, mut last_put_index) = (0, 0, 0);
        for (_, evidence) in &roots {
            most_leaves = evidence.leaves.max(most_leaves);
            most_logged = evidence.logged_puts.max(most_logged);
            last_put_index = evidence.last_put_index.max(last_put_index);
        }
        let newest_list = self.lists.first();
        let current_list = newest_list.filter(|list| list.trust == Trust::CurrentMeta);
        let current_root = current_list.and_then(|list| list.key_root);
        // If the real branches are lost, a small imitated branch could be the largest one left. So compare
        // each root with at least the size of a minimal inner branch, or with half the nodes in a small file.
        let min_rival_leaves = (self.pages.nodes.len() / 2).min(MIN_SIBLING_LEAVES);
        let most_leaves = min_rival_leaves.max(most_leaves);
        // "Many" and "large" mean at least half as many logged puts or leaves as the best root has.
        roots.retain(|(page, evidence)| {
            let has_logged_put = evidence.logged_puts > 0;
            let has_many_puts = has_logged_put && 2 * evidence.logged_puts >= most_logged;
            let has_newest_put = has_logged_put && evidence.last_put_index == last_put_index;
            let agrees_with_wal = has_logged_put || most_logged == 0;
            let is_current = current_root == Some(*page) && agrees_with_wal;
            let is_large = 2 * evidence.leaves >= most_leaves;
            evidence.leaves > 0 && (has_many_puts || has_newest_put || is_current || is_large)
        });
        if self.is_sound && roots.iter().any(|(page, _)| Some(*page) == current_root) {
            roots.retain(|(page, _)| Some(*page) == current_root);
        }
        roots.sort_by_key(|(page, evidence)| Reverse((evidence.leaves, *page)));
        roots.truncate(MAX_ROOTS);
        roots
    }

    /// Sums the evidence of the leaves below `page`. Skips children outside their parent's range.
    fn subtree_evidence(
        &self,
        page: u64,
        cache: &mut HashMap<u64, SubtreeEvidence>,
        depth: usize,
    ) -> SubtreeEvidence {
        let mut evidence = SubtreeEvidence::default();
        let children = match self.pages.nodes.get(&page) {
            None => return evidence,
            Some(_) if depth >= MAX_DEPTH => return evidence,
            Some(Node::Leaf(leaf)) => return self.leaf_evidence(leaf.records.clone()),
            Some(Node::Branch(_)) if cache.contains_key(&page) => return cache[&page],
            Some(Node::Branch(children)) => children,
        };
        for (position, &(child_start, child)) in children.iter().enumerate() {
            let child_end = next_child_start(children, position);
            if self.pages.fits_parent_range(child, child_start, child_end) {
                evidence = evidence.add(self.subtree_evidence(child, cache, depth + 1));
            }
        }
        cache.insert(page, evidence);
        evidence
    }

    fn leaf_evidence(&self, positions: Range<usize>) -> SubtreeEvidence {
        let mut evidence = SubtreeEvidence::default();
        let mut previous_main = None;
        for position in positions {
            let (record, put_index) = (&self.pages.records[position], self.put_indexes[position]);
            let main = record.revision.main;
            evidence.logged_puts += usize::from(put_index > 0);
            evidence.last_put_index = evidence.last_put_index.max(put_index);
            evidence.highest_revision = main;
            if !record.revision.is_tombstone {
                evidence.highest_put_revision = main;
                // A skipped revision, or the empty record of `--bump-revision`, shows a compaction.
                // After an unreadable element (`follows_gap`), the revision may only seem to be skipped.
                let skips_revision = previous_main.is_some_and(|previous| main > previous + 1);
                if (skips_revision && !record.follows_gap) || record.bytes == 0 {
                    evidence.highest_skipped = main - 1;
                }
            }
            previous_main = Some(main);
        }
        evidence.leaves = 1;
        evidence
    }

    /// Whether these records include a put, and a WAL has each of their puts.
    fn are_all_puts_logged(&self, mut positions: Range<usize>) -> bool {
        let is_logged = |record: usize| self.put_indexes[record] > 0;
        let is_deletion = |record: usize| self.pages.records[record].revision.is_tombstone;
        positions.clone().all(|r| is_logged(r) || is_deletion(r)) && positions.any(is_logged)
    }

    /// Returns the first revision of `tree`, or `None` if its top page may be an inner page. An outdated list
    /// can name an inner page, so a list is no proof. `live_puts` has each leaf's oldest put that is not
    /// known to be replaced or deleted. The top page counts as a root in either of these cases:
    /// - A list names it, and it is a branch with too few `live_puts` before it to have a left sibling.
    /// - No live put comes before it, and no branch starts earlier.
    fn first_revision_if_root(&self, tree: &Tree, live_puts: &[Revision]) -> Option<Revision> {
        let node = self.pages.nodes.get(&tree.top_page)?;
        let (first_revision, _) = self.pages.revision_range(node)?;
        let earlier_leaves = live_puts.partition_point(|revision| *revision < first_revision);
        let is_leftmost_branch = node.is_branch() && earlier_leaves < MIN_SIBLING_LEAVES;
        let is_listed_as_root =
            is_leftmost_branch && self.lists_with_root(tree.top_page).count() > 0;
        let no_branch_starts_earlier = || {
            let branches = self.pages.nodes.values().filter(|node| node.is_branch());
            let mut ranges = branches.map(|branch| self.pages.revision_range(branch));
            ranges.all(|range| range.is_some_and(|(start, _)| start >= first_revision))
        };
        // If the top page is a leaf that starts unreadably (`follows_gap`), its first revision is lost.
        let first_record = self.pages.records_of(node).first();
        let is_start_readable = first_record.is_none_or(|record| !record.follows_gap);
        let is_root = is_listed_as_root || (earlier_leaves == 0 && no_branch_starts_earlier());
        (is_start_readable && is_root).then_some(first_revision)
    }

    /// For each leaf, its oldest put that no page shows to be replaced or deleted. Sorted.
    fn oldest_live_puts(&self) -> Vec<Revision> {
        let mut newest = vec![0; self.key_count];
        for record in &self.pages.records {
            let known = &mut newest[record.key.position()];
            *known = record.revision.main.max(*known);
        }
        let is_live =
            |r: &&Record| !r.revision.is_tombstone && newest[r.key.position()] == r.revision.main;
        let leaves = self.pages.records_by_node();
        let mut oldest: Vec<_> = leaves
            .filter_map(|leaf| Some(leaf.iter().find(is_live)?.revision))
            .collect();
        oldest.sort_unstable();
        oldest
    }

    /// The pages that a list names as the root, but that have a left sibling and so are inner pages.
    fn listed_inner_pages(&self) -> HashSet<u64> {
        let listed_roots: HashSet<_> = self.lists.iter().filter_map(|list| list.key_root).collect();
        let children = self.pages.nodes.values().flat_map(|node| match node {
            Node::Branch(children) => &children[1..],
            Node::Leaf(_) => &[],
        });
        children
            .filter(|(_, page)| listed_roots.contains(page))
            .filter(|(first, page)| self.pages.fits_parent_range(*page, *first, None))
            .map(|(_, page)| *page)
            .collect()
    }
}
