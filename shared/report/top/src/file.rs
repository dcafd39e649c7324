// SPDX-License-Identifier: Apache-2.0

//! Builds the report of `top FILE` by walking the bbolt pages of a database or snapshot.

use std::io;
use std::ops::Range;
use std::path::Path;

use base::error::ShownError;
use base::plugin::Plugin;
use base::shell::quote;
use etcd_files::format::{
    KeyValue, ReadAheadBuffer, Revision, TreeWalker, damaged_page_error, find_files, read_metas,
};
use etcd_files::{FileSource, Source as _};

use crate::metadata::Metadata;
use crate::report::{Cause, Conclusion, Report};
use crate::revisions;
use crate::tally::Tally;

/// Analyses a database, a snapshot or the database of a data directory. It does not verify checksums.
pub fn read_file(path: &Path, quota_bytes: Option<u64>) -> Result<Report, ShownError> {
    let name = path.display().to_string();
    let failed = || ShownError::unknown(format!("cannot read an etcd database from {name:?}"));
    let database = find_files(path, None)?.database;
    let database = database
        .ok_or_else(|| failed().with_hint("name a snapshot, or the file member/snap/db"))?;
    let report = Report {
        source_name: name.clone(),
        quota_bytes,
        ..Report::default()
    };
    tally_database(&database, report).map_err(|error| {
        failed().caused_by(error).with_hint(format!(
            "check it with `{}`. If etcd is running, omit the file",
            Plugin::Health.line(&format!("db {}", quote(&name)))
        ))
    })
}

/// Like [`read_file`], and also checks the file as `db` does. `name` is the path that the user gave.
pub fn read_and_check_file(path: &Path, name: &str) -> Result<Report, ShownError> {
    let find_damage = || {
        let database = find_files(path, None).ok()?.database?;
        let file = FileSource::open(&database).ok()?;
        // The checksum takes longest, and more threads would compete with it.
        let options = etcd_files::CheckOptions {
            threads: 1,
            measures_loss: false,
            ..Default::default()
        };
        let report = etcd_files::check_file(&database, options, &|_| {}).ok()?;
        // A database that etcd is writing to can look damaged.
        Some(etcd_files::DatabaseSummary::from(&report)).filter(|it| {
            (!it.is_sound || !it.fault_kinds.is_empty()) && file.has_changed().is_ok_and(|it| !it)
        })
    };
    let (report, damage) = std::thread::scope(|scope| {
        let check = scope.spawn(find_damage);
        (read_file(path, None), check.join().unwrap_or_default())
    });
    let mut report = report?;
    if let Some(damage) = damage {
        let problem = match damage
            .fault_kinds
            .iter()
            .all(|it| matches!(it.as_str(), "snapshot_hash" | "snapshot_length"))
        {
            true => "has a wrong checksum",
            false => "is damaged",
        };
        report.other_conclusions.clear();
        report.conclusion = Conclusion {
            kind: Cause::Damaged,
            text: format!("The file {problem}, so these figures may be incomplete or wrong."),
            commands: vec![Plugin::Health.line(&format!("db {}", quote(name)))],
            delete: Vec::new(),
        };
    }
    Ok(report)
}

/// Completes `report` with the usage of the file's keys. All buckets are walked, not only `key`,
/// because the pages that remain unvisited count as free space.
pub fn tally_database(path: &Path, mut report: Report) -> io::Result<Report> {
    let file = FileSource::open(path)?;
    let metas = read_metas(&file).into_iter().flatten();
    let meta = metas.max_by_key(|meta| meta.txid);
    let meta = meta.ok_or_else(|| io::Error::other("it has no valid meta page"))?;
    let page_bytes = u64::from(meta.page_size);
    // bbolt extends the file in advance, but only the pages below `high_water` count towards the quota.
    let file_bytes = meta.high_water.saturating_mul(page_bytes).min(file.len());
    let mut walker = TreeWalker {
        reader: ReadAheadBuffer::new(&file),
        page_bytes,
        // The two meta pages have been read.
        unread_bytes: file_bytes.saturating_sub(2 * page_bytes),
    };
    // The records of the root bucket are the headers of etcd's buckets.
    let (root, mut buckets) = (meta.root.root, Vec::new());
    walker.visit_page(root, /* depth */ 0, &mut |name, value, offset| {
        buckets.push((name.to_vec(), value.to_vec(), offset));
        Ok(())
    })?;
    if !buckets.iter().any(|(name, ..)| name == b"key") {
        return Err(io::Error::other("it has no bucket named key"));
    }
    let mut tally = Tally::default();
    let (mut last_revision, mut compacted) = (Revision::first_of(0), 0);
    let keys = revisions::group_by_key(&mut |keys| {
        for (name, bucket, offset) in &buckets {
            walker.visit_bucket(bucket, *offset, &mut |key, value, offset| {
                let damaged = || damaged_page_error(offset / page_bytes);
                // In this bucket, the bbolt key is a revision, and the value holds etcd's key and value.
                if name == b"key" {
                    // A revision that is out of order counts as damage.
                    last_revision = Revision::parse(key)
                        .filter(|revision| *revision > last_revision)
                        .ok_or_else(damaged)?;
                    let pair = KeyValue::parse(value, value.len() as u64).ok_or_else(damaged)?;
                    // `etcdutl snapshot restore --bump-revision` writes a record without a key.
                    if !pair.key.is_empty() {
                        // Learn any custom `--etcd-prefix` now, while the value is in memory.
                        tally.roots.learn(pair.key, pair.value);
                        let record = offset..offset + value.len() as u64;
                        keys.add(&pair, last_revision.is_tombstone, record);
                    }
                } else if name == b"meta" && key == b"finishedCompactRev" {
                    compacted = Revision::parse_main(value).ok_or_else(damaged)?;
                }
                Ok(())
            })?;
        }
        Ok(())
    })?;
    for key in &keys.list {
        let decode = || metadata_at(&file, &key.record).unwrap_or_default();
        tally.add_lazily(&keys.names[key.name.clone()], key.usage, &decode);
    }
    if file.has_changed()? {
        let note = "The file changed while it was read, so the figures may be wrong.";
        report.notes.push(note.to_owned());
    }
    Ok(tally.finish(Report {
        file_bytes: Some(file_bytes),
        free_bytes: Some(walker.unread_bytes),
        // A compaction can also remove the newest record if that is a deletion.
        revision: Some(last_revision.main.max(compacted)),
        compact_revision: Some(compacted),
        ..report
    }))
}

/// Reads the record at these file offsets again, and decodes its Kubernetes writer and owner.
fn metadata_at(file: &FileSource, record: &Range<u64>) -> Option<Metadata> {
    let length = record.end - record.start;
    let mut bytes = vec![0; length as usize];
    file.read_exact_at(record.start, &mut bytes).ok()?;
    let pair = KeyValue::parse(&bytes, length)?;
    Some(Metadata::from_stored_value(pair.value))
}
