// SPDX-License-Identifier: Apache-2.0

//! Turns the results of checking a crashed member's files into sentences for a health finding's evidence.
//! They can contain any character from the files.

use crate::{DbReport, Fault, FileFault, LostData, Severity};

/// The most faults to list. The `db` command shows all of them.
const MAX_FAULTS: usize = 2;
/// The most resources to list, and the most objects of each.
const MAX_RESOURCES: usize = 4;
const MAX_NAMES: usize = 3;

/// Describes a database's first faults and its lost objects.
pub(crate) fn describe_database(report: &DbReport) -> Vec<String> {
    let damages = report
        .faults
        .iter()
        .filter(|fault| fault.severity == Severity::Damage);
    let mut sentences: Vec<String> = damages.take(MAX_FAULTS).map(describe_fault).collect();
    if !sentences.is_empty() {
        sentences.extend(report.lost.as_ref().and_then(describe_loss));
    }
    sentences
}

/// Describes the damage in the WAL or the raft snapshots.
pub(crate) fn describe_file_faults<'a>(faults: impl Iterator<Item = &'a FileFault>) -> Vec<String> {
    faults
        .filter(|fault| fault.severity == Severity::Damage)
        .take(MAX_FAULTS)
        .map(describe_file_fault)
        .collect()
}

pub(crate) fn describe_file_fault(fault: &FileFault) -> String {
    let prefix = match (&fault.file, fault.offset) {
        (Some(file), Some(offset)) => format!("{file}, offset {offset}: "),
        (Some(file), None) => format!("{file}: "),
        (None, Some(offset)) => format!("offset {offset}: "),
        (None, None) => String::new(),
    };
    format!("{prefix}{}", fault.words)
}

pub(crate) fn describe_fault(fault: &Fault) -> String {
    if !fault.has_offset() {
        return fault.words.clone();
    }
    let mut position = match fault.page {
        Some(page) => format!("page {page}, offset {}", fault.offset),
        None => format!("offset {}", fault.offset),
    };
    if let Some(bucket) = &fault.place.bucket {
        position += &format!(", bucket \"{bucket}\"");
    }
    format!("{position}: {}", fault.words)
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
