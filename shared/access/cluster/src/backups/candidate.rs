// SPDX-License-Identifier: Apache-2.0

//! Decides whether a file that a search has found is a backup, and makes it readable.
//!
//! A file is passed over only if it is certainly something else. Otherwise an older one would pass as the newest.

use std::path::Path;

use archive::{Format, HEAD_BYTES, Problem, TemporarySnapshot};
use base::error::Explain as _;
use etcd_files::format::{DEFAULT_PAGE_BYTES, PageHeader, PageKind, is_raft_snapshot};

use super::search::Backup;

/// A job that failed can leave an empty file or an error message under such a name.
const BACKUP_NAMES: [&str; 14] = [
    ".db", "snap", ".zip", ".tar", ".tgz", ".gz", ".xz", ".zst", ".bz2", ".lz4", ".7z", ".age",
    ".gpg", ".enc",
];

pub(super) enum Candidate {
    /// A database, which may be damaged, with its copy if it was packed.
    Readable(Option<TemporarySnapshot>),
    /// With the reason.
    NotRead(String),
    Unrelated,
}

/// `is_named` says whether the user has named this very file.
pub(super) async fn examine(file: &Backup, is_named: bool) -> Candidate {
    let name = file.path.rsplit('/').next().unwrap_or_default();
    // A copy of a data directory is judged by its database.
    if !is_named && (is_raft_snapshot(name) || file.path.contains("/member/wal/")) {
        return Candidate::Unrelated;
    }
    let Some(head) = file.read(0, HEAD_BYTES).await else {
        return Candidate::NotRead("it cannot be read. Check its permissions".to_owned());
    };
    let is_meant = is_named || BACKUP_NAMES.iter().any(|part| name.contains(part));
    match Format::of(&head) {
        Format::Packed(packing) if file.node.as_ref().is_some_and(|node| !node.is_local()) => {
            Candidate::NotRead(format!(
                "it is {}, and nothing is unpacked on a node. Copy it to this machine, and name it with `--backups`",
                packing.description()
            ))
        }
        Format::Packed(_) => unpack(file.path.clone(), is_named).await,
        Format::Blank | Format::Text if !is_meant => Candidate::Unrelated,
        Format::Unknown if !is_meant && head.starts_with(b"\x7fELF") => Candidate::Unrelated,
        Format::Database | Format::Blank => Candidate::Readable(None),
        Format::Unknown if has_database_page(&head) => Candidate::Readable(None),
        Format::Text => Candidate::NotRead("it is text. If it is an encoded snapshot, decode it and name the result with `--backups`".to_owned()),
        Format::Unknown => Candidate::NotRead("its format is unknown. If it is encrypted, decrypt it and name the result with `--backups`".to_owned()),
    }
}

async fn unpack(path: String, is_named: bool) -> Candidate {
    match tokio::task::spawn_blocking(move || TemporarySnapshot::unpack(Path::new(&path))).await {
        Ok(Ok(unpacked)) => Candidate::Readable(unpacked),
        Ok(Err(error)) if matches!(error.problem, Problem::OnlyText) && !is_named => {
            Candidate::Unrelated
        }
        Ok(Err(error)) => Candidate::NotRead(match error.hint() {
            Some(hint) => format!("{}. {}", error.problem, hint.trim_end_matches('.')),
            None => error.problem.to_string(),
        }),
        Err(error) => Candidate::NotRead(error.to_string()),
    }
}

/// Recognizes a database that has lost both meta pages, because every page begins with its own number.
fn has_database_page(head: &[u8]) -> bool {
    (0..)
        .zip(head.chunks(DEFAULT_PAGE_BYTES as usize))
        .any(|(number, page)| {
            PageHeader::parse(page)
                .is_some_and(|header| header.id == number && header.kind() != PageKind::Unknown)
        })
}
