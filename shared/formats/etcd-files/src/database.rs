// SPDX-License-Identifier: Apache-2.0

//! Checks a bbolt database: its meta pages, its newest tree and, if that is damaged, the lost data
//! and the previous commit.

use super::fault::{Fault, FaultKind, FaultLog, Verdict};
use super::history::check_revisions;
use super::layout::Meta;
use super::lost_data::find_lost_data;
use super::meta_pages::{meta_pages, read_metas, report_invalid_metas};
use super::mvcc::HashOptions;
use super::progress::{CheckPhase, Progress};
use super::report::{DbReport, OlderState};
use super::source::Source;
use super::state::walk_state;

#[derive(Clone, Copy, Debug)]
pub struct CheckOptions {
    pub hash: HashOptions,
    pub threads: usize,
    /// Whether to find out what a damaged file has lost, which takes two more passes over it.
    pub measures_loss: bool,
}

impl CheckOptions {
    pub fn for_this_machine() -> Self {
        let threads = std::thread::available_parallelism().map_or(2, |count| count.get().min(8));
        Self {
            threads,
            ..Self::default()
        }
    }
}

impl Default for CheckOptions {
    fn default() -> Self {
        Self {
            hash: HashOptions::default(),
            threads: 2,
            measures_loss: true,
        }
    }
}

/// Checks the bbolt database in `source`, which must not include a snapshot's trailer. Read errors
/// are reported as faults.
pub fn check_source(
    source: &dyn Source,
    options: CheckOptions,
    progress: &(dyn Fn(Progress) + Sync),
) -> DbReport {
    let mut faults = FaultLog::default();
    let metas = read_metas(source);
    if source.is_empty() {
        faults.push(Fault::new(FaultKind::EmptyFile, None, 0));
    } else {
        report_invalid_metas(&metas, source.len(), &mut faults);
    }
    // The two meta pages describe the last two commits. bbolt uses the newest valid one.
    let mut valid_metas: Vec<Meta> = metas.iter().filter_map(|meta| meta.ok()).collect();
    valid_metas.sort_by_key(|meta| std::cmp::Reverse(meta.txid));
    let mut report = DbReport {
        verdict: Verdict::Unknown,
        file_bytes: source.len(),
        trailer: None,
        meta_pages: meta_pages(&metas),
        state: None,
        faults: Vec::new(),
        fault_counts: std::collections::BTreeMap::new(),
        lost: None,
        older_state: None,
        changed_while_read: false,
        can_be_restored_from: false,
    };
    let mut newest_walk = None;
    let bytes = source.len();
    let begin_phase = |phase| progress(Progress::PhaseStarted { phase, bytes });
    if let Some(newest) = valid_metas.first() {
        begin_phase(CheckPhase::Pages);
        let mut walk = walk_state(source, newest, options.hash, options.threads, progress);
        let is_damaged = walk.faults.is_damaged();
        faults.merge(std::mem::take(&mut walk.faults));
        if is_damaged && options.measures_loss {
            begin_phase(CheckPhase::FindLostCopies);
            report.lost = Some(find_lost_data(&walk, options.threads));
            report.older_state = valid_metas.get(1).map(|older| {
                begin_phase(CheckPhase::OlderState);
                let hash = HashOptions::default();
                let older_walk = walk_state(source, older, hash, options.threads, progress);
                let content = older_walk.content();
                OlderState {
                    txid: older.txid,
                    is_sound: !older_walk.faults.is_damaged()
                        && check_revisions(&older_walk).is_none(),
                    current_revision: content.map_or(0, |content| content.current_revision),
                    consistent_index: older_walk.state.identity.consistent_index,
                }
            });
        } else if !is_damaged && let Some(fault) = check_revisions(&walk) {
            // The tree is well formed, but it lacks revisions.
            faults.push(fault);
        }
        report.state = Some(walk.state.clone());
        newest_walk = Some(walk);
    }
    for (&name, &count) in faults.counts() {
        report.fault_counts.insert(name.to_owned(), count);
    }
    report.faults = faults.into_faults();
    if let Some(walk) = newest_walk {
        // Add the predictions of etcd's error messages that can be made only once all used pages are known.
        walk.add_old_bbolt_messages(&mut report.faults);
    }
    report.update_verdict();
    report
}
