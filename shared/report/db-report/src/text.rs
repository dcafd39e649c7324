// SPDX-License-Identifier: Apache-2.0

//! Renders the check of etcd's files as indented text, with one section for each kind of file.

use std::fmt::Write as _;

use base::human::{human_bytes, pluralize};
use cli::output::Style;
use etcd_files::{
    DbReport, DbState, Fault, FileFault, FilesReport, HashOutcome, KeyContent, LostData, PrefixUse,
    Severity, Verdict, WalReport,
};

use super::next::next_steps;
use crate::BackupFacts;
use base::terminal::printable;

/// Faults shown in full; the JSON has more.
const SHOWN_FAULTS: usize = 20;
const SHOWN_PREFIXES: usize = 5;
const SHOWN_EXAMPLES: usize = 5;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// Without the statistics of a sound snapshot's pages.
    Summary,
    Everything,
}

pub fn render(report: &FilesReport) -> String {
    render_backup(report, None, Detail::Everything)
}

pub fn render_backup(
    report: &FilesReport,
    backup: Option<&BackupFacts<'_>>,
    detail: Detail,
) -> String {
    let mut out = Output::default();
    let path = format!("{}: ", report.path);
    out.spans(0, &[(None, &path), verdict_span(report.verdict)]);
    if !report.changed.is_empty() {
        let names = report.changed.join(", ");
        let text =
            format!("these files changed during the check, so the results are unreliable: {names}");
        out.line(&text);
    }
    if let Some(backup) = backup {
        out.heading("backup of Kubernetes");
        backup.lines().iter().for_each(|line| out.line(line));
    }
    if let Some(database) = &report.database {
        let is_brief = detail == Detail::Summary
            && database.trailer.is_some()
            && database.faults.is_empty()
            && database.verdict == Verdict::Sound;
        match &database.state {
            Some(state) if is_brief => {
                out.heading("database");
                if let Some(content) = &state.content {
                    out.line(&format!(
                        "{} at revision {}, {}",
                        pluralize(content.live_keys, "key"),
                        content.current_revision,
                        bytes(state.sizes.db_bytes)
                    ));
                }
                render_identity(&mut out, &state.identity);
                out.line("the sha256 checksum matches, and this file can be restored; `-o wide` shows its pages and hashes");
            }
            _ => render_database(&mut out, database),
        }
    }
    if let Some(wal) = &report.wal {
        render_wal(&mut out, wal);
    }
    if !report.raft_snapshots.is_empty() {
        out.heading("raft snapshots");
        for snapshot in &report.raft_snapshots {
            match (&snapshot.fault, snapshot.index) {
                (Some(fault), _) => render_file_fault(&mut out, fault),
                (None, Some(index)) => {
                    out.line(&format!("{}: sound, entry {index}", snapshot.name))
                }
                (None, None) => {}
            }
        }
    }
    if !report.faults.is_empty() {
        out.heading("consistency between files");
        for fault in &report.faults {
            render_file_fault(&mut out, fault);
        }
    }
    let steps = next_steps(report);
    if !steps.is_empty() {
        out.heading("next steps");
        for step in &steps {
            // A command that ends a step is printed on its own line.
            let unclosed = step.strip_suffix('`');
            let (text, command) = match unclosed.and_then(|step| step.rsplit_once(" `")) {
                Some((text, command)) if text.ends_with(':') => (text, Some(command)),
                _ => (step.as_str(), None),
            };
            out.line(&format!("- {text}"));
            if let Some(command) = command {
                out.spans(3, &[(None, command)]);
            }
        }
    }
    out.0
}

fn render_database(out: &mut Output, database: &DbReport) {
    out.heading("database");
    if database.changed_while_read {
        out.line("the file changed during the check, so the results are unreliable");
    }
    if let Some(trailer) = &database.trailer {
        let result = if trailer.matches() {
            "matches"
        } else {
            "does NOT match"
        };
        let stored = &trailer.stored_sha256;
        out.line(&format!("the sha256 checksum {result} ({stored})"));
    }
    for meta in &database.meta_pages {
        let state = match (meta.txid, meta.fault) {
            (Some(txid), _) => format!("sound, transaction {txid}"),
            (None, Some(fault)) => format!("not valid ({fault})"),
            (None, None) => "not read".to_owned(),
        };
        out.line(&format!("meta page {}: {state}", meta.page));
    }
    if let Some(state) = &database.state {
        render_state(out, state);
    }
    let restore = match database.verdict {
        Verdict::Unknown => "it is unknown whether this file can be restored",
        _ if database.can_be_restored_from => "this file can be restored",
        _ => "this file cannot be restored",
    };
    out.line(restore);
    if !database.faults.is_empty() {
        out.heading("faults");
        let counts = database.fault_counts.iter();
        let counts = Vec::from_iter(counts.map(|(name, count)| format!("{count} {name}")));
        out.line(&format!("total: {}", counts.join(", ")));
        for fault in database.faults.iter().take(SHOWN_FAULTS) {
            render_fault(out, fault);
        }
        let hidden_faults = database.faults.len().saturating_sub(SHOWN_FAULTS);
        if hidden_faults > 0 {
            out.line(&format!("{hidden_faults} more with `-o json`"));
        }
    }
    if let Some(lost) = &database.lost {
        render_lost(out, lost, database);
    }
}

fn render_state(out: &mut Output, state: &DbState) {
    let sizes = &state.sizes;
    out.line(&format!(
        "size {}, in use {} ({:.0} % free), pages of {} bytes",
        bytes(sizes.db_bytes),
        bytes(sizes.in_use_bytes),
        sizes.free_percent(),
        sizes.page_bytes
    ));
    if let Some(content) = &state.content {
        render_content(out, content);
    }
    out.line(&describe_hash(&state.hash_kv));
    if let Some(hash) = state.snapshot_status_hash {
        out.line(&format!("hash of `snapshot status`: {hash:x}"));
    }
    let identity = &state.identity;
    if let Some(index) = identity.consistent_index {
        let term = identity
            .term
            .map_or_default(|term| format!(", term {term}"));
        out.line(&format!("applied up to raft entry {index}{term}"));
    }
    render_identity(out, identity);
    let buckets = state.buckets.iter();
    let buckets = Vec::from_iter(buckets.map(|b| format!("{} {}", b.name, b.records)));
    out.line(&format!("records by bucket: {}", buckets.join(", ")));
}

fn render_identity(out: &mut Output, identity: &etcd_files::Identity) {
    if let Some(version) = &identity.cluster_version {
        out.line(&format!("cluster version {version}"));
    }
    for member in &identity.members {
        let learner = if member.is_learner { " (learner)" } else { "" };
        let (id, name, urls) = (&member.id, &member.name, member.peer_urls.join(", "));
        out.line(&format!("member {id} {name:?}{learner}: {urls}"));
    }
    for id in &identity.removed_members {
        out.line(&format!("removed member {id}"));
    }
    for alarm in &identity.alarms {
        let (kind, member) = (&alarm.alarm, alarm.member_id);
        out.line(&format!("alarm {kind:?} of member {member:x}"));
    }
}

/// Describes the hash that `etcdctl endpoint hashkv` would report, or why there is none.
fn describe_hash(outcome: &HashOutcome) -> String {
    match outcome {
        HashOutcome::Computed(hash) => format!(
            "hashkv {} at revision {} (compact revision {})",
            hash.hash, hash.revision, hash.compact_revision
        ),
        // `HashOptions::compacted_at` can name a revision that the file has not reached.
        HashOutcome::NotComparable {
            compact_revision,
            current_revision,
            ..
        } if compact_revision > current_revision => format!(
            "hashkv: not comparable, revision {compact_revision} is after the file's latest, \
             {current_revision}"
        ),
        HashOutcome::NotComparable {
            revision,
            compact_revision,
            current_revision,
        } => format!(
            "hashkv at revision {revision}: not comparable, the file holds revisions \
             {compact_revision} to {current_revision}"
        ),
        HashOutcome::NotComputed => "hashkv: not computed, the file is damaged".to_owned(),
    }
}

fn render_content(out: &mut Output, content: &KeyContent) {
    let at_revision = if content.keys_revision == content.current_revision {
        String::new()
    } else {
        format!(" at revision {}", content.keys_revision)
    };
    let unfinished = if content.compaction_unfinished {
        ", compaction unfinished"
    } else {
        ""
    };
    out.line(&format!(
        "revision {}, compact revision {}{unfinished}",
        content.current_revision, content.compact_revision
    ));
    out.line(&format!(
        "{}{at_revision}, {} kept ({})",
        pluralize(content.live_keys, "key"),
        pluralize(content.revisions, "revision"),
        pluralize(content.deletions, "deletion")
    ));
    let describe_prefix = |prefix: &PrefixUse| {
        let name = prefix.resource.as_deref().unwrap_or(&prefix.prefix);
        let name = if name.is_empty() { "(no prefix)" } else { name };
        let size = bytes(prefix.bytes);
        format!("{name} {size} in {} revisions", prefix.revisions)
    };
    let mut list = |title: &str, uses: &[PrefixUse]| {
        let shown = Vec::from_iter(uses.iter().take(SHOWN_PREFIXES).map(describe_prefix));
        out.line(&format!("{title}: {}", shown.join("; ")));
    };
    if !content.largest_by_bytes.is_empty() {
        list("largest prefixes", &content.largest_by_bytes);
        list("most revisions", &content.largest_by_revisions);
    }
}

/// Writes a database fault: its position, its description and the messages that etcd gives for it.
fn render_fault(out: &mut Output, fault: &Fault) {
    let page = fault.page.map_or_default(|page| format!("page {page}, "));
    let position = match fault.has_offset() {
        true => format!(": {page}offset {}", fault.offset),
        false => ":".to_owned(),
    };
    out.spans(1, &[severity_span(fault.severity), (None, &position)]);
    out.detail(&fault.words);
    if let Some(place) = describe_tree_position(fault) {
        out.detail(&place);
    }
    for message in &fault.etcd_says {
        let says = if message.is_uncertain {
            "may report"
        } else {
            "reports"
        };
        let versions = message.age.etcd_versions();
        out.detail(&format!("{versions} {says}: {}", message.text));
    }
}

/// Describes where in the database's tree a fault is: its bucket, the pages that lead to it, and its keys.
fn describe_tree_position(fault: &Fault) -> Option<String> {
    let place = &fault.place;
    let mut parts = Vec::new();
    if let Some(bucket) = &place.bucket {
        parts.push(format!("bucket \"{bucket}\""));
    }
    if !place.path.is_empty() {
        let steps = place.path.iter();
        let steps = Vec::from_iter(steps.map(|step| format!("{}[{}]", step.page, step.element)));
        parts.push(format!("via pages {}", steps.join(" > ")));
    }
    match (&place.from_key, &place.to_key) {
        (Some(from), Some(to)) => parts.push(format!("keys from {from} to before {to}")),
        (Some(from), None) => parts.push(format!("keys from {from} on")),
        (None, Some(to)) => parts.push(format!("keys before {to}")),
        (None, None) => {}
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Writes which keys the damage made unreachable, and whether the previous commit is sound.
fn render_lost(out: &mut Output, lost: &LostData, database: &DbReport) {
    out.heading("unreachable data");
    let state = database.state.as_ref();
    if let Some(content) = state.and_then(|state| state.content.as_ref()) {
        out.line(&format!(
            "still readable: {} revisions of {} keys",
            content.revisions, content.distinct_keys
        ));
    }
    if lost.lost_ranges > 0 {
        out.line(&format!(
            "unreachable key ranges: {}; {} revisions of {} keys in those ranges \
             were found in damaged or unlinked pages",
            lost.lost_ranges, lost.found_revisions, lost.found_keys
        ));
    }
    if lost.history_only_keys > 0 {
        out.line(&format!(
            "{} of these keys lost only history: a newer revision can be read, or they were \
             deleted",
            lost.history_only_keys
        ));
    }
    if !lost.resources.is_empty() || !lost.other_keys.is_empty() {
        out.line("found only in those pages, where a salvage reads them:");
    }
    for resource in &lost.resources {
        let examples = resource.examples.iter().take(SHOWN_EXAMPLES);
        let names = Vec::from_iter(examples.map(|object| match &object.namespace {
            Some(namespace) => format!("{namespace}/{}", object.name),
            None => object.name.clone(),
        }));
        let more = if resource.objects > names.len() as u64 {
            ", …"
        } else {
            ""
        };
        let (count, kind) = (resource.objects, &resource.resource);
        out.detail(&format!("{count} {kind}: {}{more}", names.join(", ")));
    }
    if !lost.other_keys.is_empty() {
        let keys = &lost.other_keys[..lost.other_keys.len().min(SHOWN_EXAMPLES)];
        out.detail(&format!("other keys: {}", keys.join(", ")));
    }
    if !lost.other_buckets.is_empty() {
        let buckets = lost.other_buckets.join(", ");
        out.line(&format!("other damaged buckets: {buckets}"));
    }
    match &database.older_state {
        Some(older) if older.is_sound => out.line(&format!(
            "the state before the last commit (transaction {}, revision {}) is sound",
            older.txid, older.current_revision
        )),
        Some(_) => out.line("the state before the last commit is damaged too"),
        None => {}
    }
}

fn render_wal(out: &mut Output, wal: &WalReport) {
    out.0.push('\n');
    let title = (Some(Style::Heading), "write-ahead log: ");
    out.spans(0, &[title, verdict_span(wal.verdict)]);
    if let Some(identity) = wal.identity {
        let (member, cluster) = (identity.member_id, identity.cluster_id);
        out.line(&format!("member {member:x} in cluster {cluster:x}"));
    }
    let used: u64 = wal.segments.iter().map(|segment| segment.used_bytes).sum();
    let segments = pluralize(wal.segments.len() as u64, "segment");
    out.line(&format!("{segments}, {} written", bytes(used)));
    if let (Some(first), Some(last)) = (wal.first_entry, wal.last_entry) {
        let (first, last, term) = (first.index, last.index, last.term);
        out.line(&format!("entries {first} to {last} (term {term})"));
    }
    if let Some(state) = wal.hard_state {
        let (commit, term) = (state.commit, state.term);
        out.line(&format!("committed up to entry {commit}, term {term}"));
    }
    for fault in &wal.faults {
        render_file_fault(out, fault);
    }
}

/// Writes a fault of the WAL or a raft snapshot, or a disagreement between files.
fn render_file_fault(out: &mut Output, fault: &FileFault) {
    let mut position = fault.file.clone().unwrap_or_default();
    if let Some(offset) = fault.offset {
        let _ = write!(position, ", offset {offset}");
    }
    position.insert_str(0, if position.is_empty() { ":" } else { ": " });
    out.spans(1, &[severity_span(fault.severity), (None, &position)]);
    out.detail(&fault.words);
    if !fault.etcd_says.is_empty() {
        out.detail(&format!("etcd reports: {}", fault.etcd_says.join(" / ")));
    }
}

type Span<'a> = (Option<Style>, &'a str);

fn verdict_span(verdict: Verdict) -> Span<'static> {
    let style = match verdict {
        Verdict::Sound => Style::Good,
        Verdict::Warning | Verdict::Unknown => Style::Warning,
        Verdict::Damaged => Style::Bad,
    };
    (Some(style), verdict.as_str())
}

fn severity_span(severity: Severity) -> Span<'static> {
    match severity {
        Severity::Note => (Some(Style::Dim), "note"),
        Severity::Warning => (Some(Style::Warning), "warning"),
        Severity::Damage => (Some(Style::Bad), "damage"),
    }
}

#[derive(Default)]
struct Output(String);

impl Output {
    fn heading(&mut self, text: &str) {
        self.0.push('\n');
        self.spans(0, &[(Some(Style::Heading), text)]);
    }

    /// Writes a line that is indented below its heading.
    fn line(&mut self, text: &str) {
        self.spans(1, &[(None, text)]);
    }

    /// Writes a line that is indented below the previous `line`.
    fn detail(&mut self, text: &str) {
        self.spans(2, &[(None, text)]);
    }

    /// Writes one line. Every line passes through here, so that no text from a file can control the terminal.
    fn spans(&mut self, indent_level: usize, spans: &[Span<'_>]) {
        self.0.push_str(&"  ".repeat(indent_level));
        for (style, text) in spans {
            let text = printable(text);
            match style {
                Some(style) => self.0.push_str(&style.paint(text)),
                None => self.0.push_str(&text),
            }
        }
        self.0.push('\n');
    }
}

fn bytes(bytes: u64) -> String {
    human_bytes(i64::try_from(bytes).unwrap_or(i64::MAX))
}
