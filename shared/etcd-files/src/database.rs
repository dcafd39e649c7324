// SPDX-License-Identifier: Apache-2.0

use super::fault::{EtcdText, Fault, FaultKind, FaultLog};
use super::history::check_revisions;
use super::layout::{Meta, MetaFault, PAGE_HEADER_BYTES, PageHeader, PageKind, detect_page_size};
use super::mvcc::HashWish;
use super::progress::{Part, Progress};
use super::report::{DbReport, MetaPage, OlderState, Verdict};
use super::salvage::find_lost;
use super::source::Source;
use super::state::walk_state;

/// The size of a meta page's header and fields.
const META_BYTES: usize = 80;
/// The page size that bbolt assumes if neither meta page is valid.
pub const USUAL_PAGE_BYTES: u32 = 4096;

/// The number of pages that are examined to recognise a database.
const SNIFFED_PAGES: u64 = 64;

#[derive(Clone, Copy, Debug)]
pub struct CheckOptions {
    pub hash: HashWish,
    pub threads: usize,
}

impl CheckOptions {
    /// Uses one thread per processor, up to eight.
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
            hash: HashWish::default(),
            threads: 2,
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
    let meta_pages = meta_pages(&metas);
    if source.is_empty() {
        faults.push(Fault::new(FaultKind::EmptyFile, None, 0));
    } else {
        tell_metas(&metas, source.len(), &mut faults);
    }
    let mut valid: Vec<Meta> = metas.iter().filter_map(|meta| meta.ok()).collect();
    valid.sort_by_key(|meta| std::cmp::Reverse(meta.txid));
    let mut report = DbReport {
        verdict: Verdict::Unknown,
        file_bytes: source.len(),
        trailer: None,
        meta_pages,
        state: None,
        faults: Vec::new(),
        fault_counts: std::collections::BTreeMap::new(),
        lost: None,
        older_state: None,
        changed_while_read: false,
        can_be_restored_from: false,
    };
    let mut walked = None;
    let begins = |part| {
        progress(Progress::Begins {
            part,
            bytes: source.len(),
        });
    };
    if let Some(newest) = valid.first() {
        begins(Part::Pages);
        let mut walk = walk_state(source, newest, options.hash, options.threads, progress);
        let is_damaged = walk.faults.is_damaged();
        faults.merge(std::mem::take(&mut walk.faults));
        if is_damaged {
            begins(Part::Lost);
            report.lost = Some(find_lost(&walk, options.threads));
            report.older_state = valid.get(1).map(|older| {
                begins(Part::OlderState);
                let hash = HashWish::default();
                let walk = walk_state(source, older, hash, options.threads, progress);
                OlderState {
                    txid: older.txid,
                    is_sound: !walk.faults.is_damaged() && check_revisions(&walk).is_none(),
                    current_revision: walk.content().map_or(0, |held| held.current_revision),
                    consistent_index: walk.identity().consistent_index,
                }
            });
        } else if let Some(fault) = check_revisions(&walk) {
            faults.push(fault);
        }
        report.state = Some(walk.state.clone());
        walked = Some(walk);
    }
    report.fault_counts = faults
        .counts()
        .iter()
        .map(|(name, count)| ((*name).to_owned(), *count))
        .collect();
    let mut told = faults.into_faults();
    if let Some(walk) = walked {
        walk.complete_texts(&mut told);
    }
    report.faults = told;
    report.judge();
    report
}

impl DbReport {
    /// Adds a fault that was found after the walk.
    pub(crate) fn add_fault(&mut self, fault: Fault) {
        let name = fault.kind.name().to_owned();
        *self.fault_counts.entry(name).or_default() += 1;
        self.faults.push(fault);
        self.judge();
    }

    /// Derives the verdict from the faults.
    pub(crate) fn judge(&mut self) {
        self.verdict = Verdict::of_worst(self.faults.iter().map(|fault| fault.severity).max());
        // Pages that were read at different times can disagree even in a sound file.
        if self.changed_while_read {
            self.verdict = Verdict::Unknown;
        }
        self.can_be_restored_from =
            matches!(self.verdict, Verdict::Sound | Verdict::Warning) && self.state.is_some();
    }
}

/// Reads and validates both meta pages.
pub fn read_metas(source: &dyn Source) -> [Result<Meta, MetaFault>; 2] {
    let read = |offset| {
        let left = source
            .len()
            .checked_sub(offset)
            .filter(|&left| left >= META_BYTES as u64)?;
        let mut bytes = vec![0; META_BYTES.min(usize::try_from(left).unwrap_or(META_BYTES))];
        source.read_exact_at(offset, &mut bytes).ok()?;
        Some(bytes)
    };
    let page_bytes = detect_page_size(read).unwrap_or(USUAL_PAGE_BYTES);
    let meta = |offset| {
        read(offset).map_or(Err(MetaFault::Missing), |bytes| {
            let meta = Meta::parse(&bytes)?;
            if meta.page_size == page_bytes {
                Ok(meta)
            } else {
                Err(MetaFault::PageSize {
                    found: meta.page_size,
                })
            }
        })
    };
    [meta(0), meta(u64::from(page_bytes))]
}

fn meta_pages(metas: &[Result<Meta, MetaFault>; 2]) -> Vec<MetaPage> {
    (0u8..)
        .zip(metas)
        .map(|(page, meta)| MetaPage {
            page,
            txid: meta.ok().map(|meta| meta.txid),
            fault: meta.err(),
        })
        .collect()
}

fn tell_metas(metas: &[Result<Meta, MetaFault>; 2], file_bytes: u64, faults: &mut FaultLog) {
    let page_bytes = metas
        .iter()
        .find_map(|meta| meta.ok())
        .map_or(USUAL_PAGE_BYTES, |m| m.page_size);
    let other_is_valid = metas.iter().any(Result::is_ok);
    // bbolt reads one page, then requires two pages, and then reports the first invalid meta.
    let opens_with = if file_bytes < u64::from(USUAL_PAGE_BYTES) {
        "invalid database".to_owned()
    } else if file_bytes < 2 * u64::from(page_bytes) {
        "file size too small".to_owned()
    } else {
        metas
            .iter()
            .find_map(|meta| meta.err())
            .map(|why| why.to_string())
            .unwrap_or_default()
    };
    for (number, meta) in (0u8..).zip(metas) {
        let Err(why) = *meta else { continue };
        let kind = FaultKind::MetaInvalid {
            meta: number,
            why,
            other_is_valid,
        };
        let offset = u64::from(number) * u64::from(page_bytes);
        let says = if other_is_valid && file_bytes >= 2 * u64::from(page_bytes) {
            Vec::new()
        } else {
            EtcdText::both(&opens_with)
        };
        faults.push(Fault::new(kind, Some(u64::from(number)), offset).says(says));
    }
}

/// Returns whether the source may be a bbolt file, however damaged. It must be empty, have the
/// magic number, or have an early page whose header holds its own id.
pub(crate) fn looks_like_bbolt(source: &dyn Source) -> bool {
    let page_bytes = u64::from(USUAL_PAGE_BYTES);
    let has_magic = |meta: &Result<Meta, MetaFault>| {
        !matches!(meta, Err(MetaFault::Magic { .. } | MetaFault::Missing))
    };
    if source.is_empty() || read_metas(source).iter().any(has_magic) {
        return true;
    }
    (0..SNIFFED_PAGES.min(source.len() / page_bytes)).any(|page| {
        let mut head = [0; PAGE_HEADER_BYTES];
        source.read_exact_at(page * page_bytes, &mut head).is_ok()
            && PageHeader::parse(&head)
                .is_some_and(|header| header.id == page && header.kind() != PageKind::Unknown)
    })
}
