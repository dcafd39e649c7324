// SPDX-License-Identifier: Apache-2.0

//! Turns the results of checking a crashed member's files into sentences for a health finding's evidence.

use base::terminal::printable;
use db_report::{DbReport, Fault, FileFault, FilesReport, LostData, Severity, Verdict};

/// The most faults to list. The `db` command shows all of them.
const MAX_FAULTS: usize = 2;
/// The most resources to list, and the most objects of each.
const MAX_RESOURCES: usize = 4;
const MAX_NAMES: usize = 3;

/// Describes the check of a data directory, as sentences for a finding's evidence.
pub(super) fn describe_files(report: &FilesReport) -> Vec<String> {
    let mut sentences = report.database.as_ref().map(describe_database);
    let wal = report.wal.iter().flat_map(|wal| &wal.faults);
    let snapshots = report.raft_snapshots.iter().flat_map(|file| &file.fault);
    let faults = describe_file_faults(wal.chain(snapshots).chain(&report.faults));
    if report.verdict == Verdict::Unknown {
        // The member restarted during the check, so the pages may be from different transactions.
        return Vec::new();
    }
    // A sound database is not worth mentioning if another file is damaged.
    if !faults.is_empty() && report.database.as_ref().is_some_and(is_sound) {
        sentences = None;
    }
    sentences.into_iter().flatten().chain(faults).collect()
}

/// Describes a database's first faults and its lost objects, or says that it is sound.
pub(super) fn describe_database(report: &DbReport) -> Vec<String> {
    if is_sound(report) {
        return vec![
            "every page of the database is sound now; check the node's memory and disk, and \
             which process wrote the log"
                .to_owned(),
        ];
    }
    let damages = report
        .faults
        .iter()
        .filter(|fault| fault.severity == Severity::Damage);
    let mut sentences: Vec<String> = damages.take(MAX_FAULTS).map(describe_fault).collect();
    sentences.extend(report.lost.as_ref().and_then(describe_loss));
    sentences.iter().map(|text| printable(text)).collect()
}

/// Describes the damage in the WAL or the raft snapshots.
pub(super) fn describe_file_faults<'a>(faults: impl Iterator<Item = &'a FileFault>) -> Vec<String> {
    faults
        .filter(|fault| fault.severity == Severity::Damage)
        .take(MAX_FAULTS)
        .map(|fault| {
            let file = fault.file.iter().cloned();
            let offset = fault.offset.map(|offset| format!("offset {offset}"));
            let parts: Vec<String> = file.chain(offset).collect();
            let prefix = if parts.is_empty() {
                String::new()
            } else {
                format!("{}: ", parts.join(", "))
            };
            printable(&format!("{prefix}{}", fault.words))
        })
        .collect()
}

pub(super) fn is_sound(report: &DbReport) -> bool {
    matches!(report.verdict, Verdict::Sound | Verdict::Warning)
}

fn describe_fault(fault: &Fault) -> String {
    if !fault.has_offset() {
        return fault.words.clone();
    }
    let page = fault.page.map(|page| format!("page {page}, "));
    let bucket = fault.place.bucket.as_ref();
    let bucket = bucket.map(|name| format!(", bucket \"{name}\""));
    format!(
        "{}offset {}{}: {}",
        page.unwrap_or_default(),
        fault.offset,
        bucket.unwrap_or_default(),
        fault.words
    )
}

fn describe_loss(lost: &LostData) -> Option<String> {
    let resources = lost.resources.iter().take(MAX_RESOURCES).map(|resource| {
        let names = resource.examples.iter().take(MAX_NAMES);
        let names: Vec<String> = names
            .map(|object| match &object.namespace {
                Some(namespace) => format!("{namespace}/{}", object.name),
                None => object.name.clone(),
            })
            .collect();
        let more = ellipsis_if(resource.objects > names.len() as u64);
        let names = names.join(", ");
        format!("{} {} ({names}{more})", resource.objects, resource.resource)
    });
    let resources: Vec<String> = resources.collect();
    let more = ellipsis_if(lost.resources.len() > MAX_RESOURCES);
    let list = resources.join(", ");
    (!resources.is_empty()).then(|| format!("this file lost the newest state of {list}{more}"))
}

fn ellipsis_if(has_more: bool) -> &'static str {
    if has_more { ", …" } else { "" }
}
