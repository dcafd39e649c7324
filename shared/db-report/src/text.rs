// SPDX-License-Identifier: Apache-2.0

//! Renders the check of etcd's files as indented text, with one section for each kind of file.

use std::fmt::Write as _;

use base::human::{human_bytes, pluralize};
use cli::output::Style;
use etcd_files::{
    DbReport, DbState, EtcdMessage, Fault, FileFault, FilesReport, HashOutcome, KeyContent,
    LostData, MetaPage, PrefixUse, RaftSnapshot, Severity, Verdict, WalReport,
};

use super::next::next_steps;
use base::terminal::printable;

/// Faults shown in full; the JSON has more.
const SHOWN_FAULTS: usize = 20;
const SHOWN_PREFIXES: usize = 5;
const SHOWN_EXAMPLES: usize = 5;

pub fn render(report: &FilesReport) -> String {
    let mut out = String::new();
    let path = format!("{}: ", report.path);
    write_spans(&mut out, 0, &[(None, &path), verdict_span(report.verdict)]);
    if !report.changed.is_empty() {
        let names = report.changed.join(", ");
        let text =
            format!("these files changed during the check, so the results are unreliable: {names}");
        write_line(&mut out, 1, &text);
    }
    if let Some(database) = &report.database {
        render_database(&mut out, database);
    }
    if let Some(wal) = &report.wal {
        render_wal(&mut out, wal);
    }
    if !report.raft_snapshots.is_empty() {
        render_raft_snapshots(&mut out, &report.raft_snapshots);
    }
    if !report.faults.is_empty() {
        write_heading(&mut out, "consistency between files");
        report
            .faults
            .iter()
            .for_each(|fault| render_file_fault(&mut out, fault));
    }
    let steps = next_steps(report);
    if !steps.is_empty() {
        write_heading(&mut out, "next steps");
        for step in &steps {
            let (text, command) = split_command(step);
            write_line(&mut out, 1, &format!("- {text}"));
            if let Some(command) = command {
                write_line(&mut out, 3, command);
            }
        }
    }
    out
}

/// Splits off the command that ends a step, so that it can be printed on its own line.
fn split_command(step: &str) -> (&str, Option<&str>) {
    match step
        .strip_suffix('`')
        .and_then(|step| step.rsplit_once(" `"))
    {
        Some((text, command)) if text.ends_with(':') => (text, Some(command)),
        _ => (step, None),
    }
}

fn render_database(out: &mut String, database: &DbReport) {
    write_heading(out, "database");
    if database.changed_while_read {
        write_line(
            out,
            1,
            "the file changed during the check, so the results are unreliable",
        );
    }
    if let Some(trailer) = &database.trailer {
        let result = if trailer.matches() {
            "matches"
        } else {
            "does NOT match"
        };
        write_line(
            out,
            1,
            &format!("the sha256 checksum {result} ({})", trailer.stored_sha256),
        );
    }
    for meta in &database.meta_pages {
        write_line(out, 1, &describe_meta_page(meta));
    }
    if let Some(state) = &database.state {
        render_state(out, state);
    }
    let restore = match database.verdict {
        Verdict::Unknown => "it is unknown whether this file can be restored",
        _ if database.can_be_restored_from => "this file can be restored",
        _ => "this file cannot be restored",
    };
    write_line(out, 1, restore);
    if !database.faults.is_empty() {
        write_heading(out, "faults");
        let counts: Vec<String> = database
            .fault_counts
            .iter()
            .map(|(name, count)| format!("{count} {name}"))
            .collect();
        write_line(out, 1, &format!("total: {}", counts.join(", ")));
        for fault in database.faults.iter().take(SHOWN_FAULTS) {
            render_fault(out, fault);
        }
        let listed_faults = database.faults.len();
        if listed_faults > SHOWN_FAULTS {
            write_line(
                out,
                1,
                &format!("{} more with `-o json`", listed_faults - SHOWN_FAULTS),
            );
        }
    }
    if let Some(lost) = &database.lost {
        render_lost(out, lost, database);
    }
}

fn describe_meta_page(meta: &MetaPage) -> String {
    match (meta.txid, meta.fault) {
        (Some(txid), _) => format!("meta page {}: sound, transaction {txid}", meta.page),
        (None, Some(fault)) => format!("meta page {}: not valid ({fault})", meta.page),
        (None, None) => format!("meta page {}: not read", meta.page),
    }
}

fn render_state(out: &mut String, state: &DbState) {
    let sizes = &state.sizes;
    write_line(
        out,
        1,
        &format!(
            "size {}, in use {} ({:.0} % free), pages of {} bytes",
            bytes(sizes.db_bytes),
            bytes(sizes.in_use_bytes),
            sizes.free_percent(),
            sizes.page_bytes
        ),
    );
    if let Some(content) = &state.content {
        render_content(out, content);
    }
    match &state.hash_kv {
        HashOutcome::Computed(hash) => write_line(
            out,
            1,
            &format!(
                "hashkv {} at revision {} (compact revision {})",
                hash.hash, hash.revision, hash.compact_revision
            ),
        ),
        HashOutcome::NotComparable {
            revision,
            compact_revision,
            current_revision,
        } if compact_revision > current_revision => write_line(
            out,
            1,
            &format!(
                "hashkv: not comparable, revision {compact_revision} is after the file's latest, \
                 {current_revision}"
            ),
        ),
        HashOutcome::NotComparable {
            revision,
            compact_revision,
            current_revision,
        } => write_line(
            out,
            1,
            &format!(
                "hashkv at revision {revision}: not comparable, the file holds revisions \
                 {compact_revision} to {current_revision}"
            ),
        ),
        HashOutcome::NotComputed => write_line(out, 1, "hashkv: not computed, the file is damaged"),
    }
    if let Some(hash) = state.snapshot_status_hash {
        write_line(out, 1, &format!("hash of `snapshot status`: {hash:x}"));
    }
    let identity = &state.identity;
    if let Some(index) = identity.consistent_index {
        let term = identity
            .term
            .map_or_else(String::new, |term| format!(", term {term}"));
        write_line(out, 1, &format!("applied up to raft entry {index}{term}"));
    }
    if let Some(version) = &identity.cluster_version {
        write_line(out, 1, &format!("cluster version {version}"));
    }
    for member in &identity.members {
        let learner = if member.is_learner { " (learner)" } else { "" };
        let urls = member.peer_urls.join(", ");
        write_line(
            out,
            1,
            &format!("member {} {:?}{learner}: {urls}", member.id, member.name),
        );
    }
    for id in &identity.removed_members {
        write_line(out, 1, &format!("removed member {id}"));
    }
    for alarm in &identity.alarms {
        write_line(
            out,
            1,
            &format!("alarm {:?} of member {:x}", alarm.alarm, alarm.member_id),
        );
    }
    let buckets: Vec<String> = state
        .buckets
        .iter()
        .map(|b| format!("{} {}", b.name, b.records))
        .collect();
    write_line(
        out,
        1,
        &format!("records by bucket: {}", buckets.join(", ")),
    );
}

fn render_content(out: &mut String, content: &KeyContent) {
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
    write_line(
        out,
        1,
        &format!(
            "revision {}, compact revision {}{unfinished}",
            content.current_revision, content.compact_revision
        ),
    );
    write_line(
        out,
        1,
        &format!(
            "{} keys{at_revision}, {} revisions kept ({} deletions)",
            content.live_keys, content.revisions, content.deletions
        ),
    );
    let describe_prefix = |prefix: &PrefixUse| {
        let name = prefix.resource.as_deref().unwrap_or(&prefix.prefix);
        let name = if name.is_empty() { "(no prefix)" } else { name };
        format!(
            "{name} {} in {} revisions",
            bytes(prefix.bytes),
            prefix.revisions
        )
    };
    let list = |uses: &[PrefixUse]| {
        uses.iter()
            .take(SHOWN_PREFIXES)
            .map(describe_prefix)
            .collect::<Vec<_>>()
            .join("; ")
    };
    if !content.largest_by_bytes.is_empty() {
        write_line(
            out,
            1,
            &format!("largest prefixes: {}", list(&content.largest_by_bytes)),
        );
        write_line(
            out,
            1,
            &format!("most revisions: {}", list(&content.largest_by_revisions)),
        );
    }
}

fn render_fault(out: &mut String, fault: &Fault) {
    let page = fault
        .page
        .map_or_else(String::new, |page| format!("page {page}, "));
    let position = match fault.has_offset() {
        true => format!(": {page}offset {}", fault.offset),
        false => ":".to_owned(),
    };
    write_spans(out, 1, &[severity_span(fault.severity), (None, &position)]);
    write_line(out, 2, &fault.words);
    if let Some(place) = describe_place(fault) {
        write_line(out, 2, &place);
    }
    for EtcdMessage {
        age,
        text,
        is_uncertain,
    } in &fault.etcd_says
    {
        let says = if *is_uncertain {
            "may report"
        } else {
            "reports"
        };
        write_line(out, 2, &format!("{} {says}: {text}", age.etcd_versions()));
    }
}

/// Describes where in the database's tree a fault is: its bucket, the pages that lead to it, and its keys.
fn describe_place(fault: &Fault) -> Option<String> {
    let place = &fault.place;
    let mut parts = Vec::new();
    if let Some(bucket) = &place.bucket {
        parts.push(format!("bucket \"{bucket}\""));
    }
    if !place.path.is_empty() {
        let steps: Vec<String> = place
            .path
            .iter()
            .map(|step| format!("{}[{}]", step.page, step.element))
            .collect();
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

fn render_lost(out: &mut String, lost: &LostData, database: &DbReport) {
    write_heading(out, "unreachable data");
    if let Some(content) = database
        .state
        .as_ref()
        .and_then(|state| state.content.as_ref())
    {
        write_line(
            out,
            1,
            &format!(
                "still readable: {} revisions of {} keys",
                content.revisions, content.distinct_keys
            ),
        );
    }
    if lost.lost_ranges > 0 {
        write_line(
            out,
            1,
            &format!(
                "{} key ranges are unreachable; {} revisions of {} keys in those ranges \
                     were found in damaged or unlinked pages",
                lost.lost_ranges, lost.found_revisions, lost.found_keys
            ),
        );
    }
    if lost.history_only_keys > 0 {
        write_line(
            out,
            1,
            &format!(
                "{} of these keys lost only history: a newer revision can be read, or they were \
                 deleted",
                lost.history_only_keys
            ),
        );
    }
    if !lost.resources.is_empty() || !lost.other_keys.is_empty() {
        write_line(
            out,
            1,
            "found only in those pages, where a salvage reads them:",
        );
    }
    for resource in &lost.resources {
        let names: Vec<String> = resource
            .examples
            .iter()
            .take(SHOWN_EXAMPLES)
            .map(|object| match &object.namespace {
                Some(namespace) => format!("{namespace}/{}", object.name),
                None => object.name.clone(),
            })
            .collect();
        let more = if resource.objects > names.len() as u64 {
            ", …"
        } else {
            ""
        };
        write_line(
            out,
            2,
            &format!(
                "{} {}: {}{more}",
                resource.objects,
                resource.resource,
                names.join(", ")
            ),
        );
    }
    if !lost.other_keys.is_empty() {
        let keys: Vec<&str> = lost
            .other_keys
            .iter()
            .take(SHOWN_EXAMPLES)
            .map(String::as_str)
            .collect();
        write_line(out, 2, &format!("other keys: {}", keys.join(", ")));
    }
    if !lost.other_buckets.is_empty() {
        write_line(
            out,
            1,
            &format!("other damaged buckets: {}", lost.other_buckets.join(", ")),
        );
    }
    match &database.older_state {
        Some(older) if older.is_sound => write_line(
            out,
            1,
            &format!(
                "the state before the last commit (transaction {}, revision {}) is sound",
                older.txid, older.current_revision
            ),
        ),
        Some(_) => write_line(out, 1, "the state before the last commit is damaged too"),
        None => {}
    }
}

fn render_wal(out: &mut String, wal: &WalReport) {
    out.push('\n');
    let title = (Some(Style::Heading), "write-ahead log: ");
    write_spans(out, 0, &[title, verdict_span(wal.verdict)]);
    if let Some(identity) = wal.identity {
        let (member, cluster) = (identity.member_id, identity.cluster_id);
        write_line(out, 1, &format!("member {member:x} in cluster {cluster:x}"));
    }
    let used: u64 = wal.segments.iter().map(|segment| segment.used_bytes).sum();
    write_line(
        out,
        1,
        &format!(
            "{}, {} written",
            pluralize(wal.segments.len() as u64, "segment"),
            bytes(used)
        ),
    );
    if let (Some(first), Some(last)) = (wal.first_entry, wal.last_entry) {
        let (first, last, term) = (first.index, last.index, last.term);
        write_line(out, 1, &format!("entries {first} to {last} (term {term})"));
    }
    if let Some(state) = wal.hard_state {
        let (commit, term) = (state.commit, state.term);
        write_line(
            out,
            1,
            &format!("committed up to entry {commit}, term {term}"),
        );
    }
    wal.faults
        .iter()
        .for_each(|fault| render_file_fault(out, fault));
}

fn render_raft_snapshots(out: &mut String, snapshots: &[RaftSnapshot]) {
    write_heading(out, "raft snapshots");
    for snapshot in snapshots {
        match (&snapshot.fault, snapshot.index) {
            (Some(fault), _) => render_file_fault(out, fault),
            (None, Some(index)) => {
                write_line(out, 1, &format!("{}: sound, entry {index}", snapshot.name));
            }
            (None, None) => {}
        }
    }
}

fn render_file_fault(out: &mut String, fault: &FileFault) {
    let mut place = fault.file.clone().unwrap_or_default();
    if let Some(offset) = fault.offset {
        let _ = write!(place, ", offset {offset}");
    }
    let place = if place.is_empty() {
        ":".to_owned()
    } else {
        format!(": {place}")
    };
    write_spans(out, 1, &[severity_span(fault.severity), (None, &place)]);
    write_line(out, 2, &fault.words);
    if !fault.etcd_says.is_empty() {
        write_line(
            out,
            2,
            &format!("etcd reports: {}", fault.etcd_says.join(" / ")),
        );
    }
}

/// A piece of a line, with its style.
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

fn write_heading(out: &mut String, text: &str) {
    out.push('\n');
    write_spans(out, 0, &[(Some(Style::Heading), text)]);
}

fn write_line(out: &mut String, indent_level: usize, text: &str) {
    write_spans(out, indent_level, &[(None, text)]);
}

/// Writes one line. Every line passes through here, so that no text from a file can control the terminal.
fn write_spans(out: &mut String, indent_level: usize, spans: &[Span<'_>]) {
    out.push_str(&"  ".repeat(indent_level));
    for (style, text) in spans {
        let text = printable(text);
        match style {
            Some(style) => out.push_str(&style.paint(text)),
            None => out.push_str(&text),
        }
    }
    out.push('\n');
}

fn bytes(bytes: u64) -> String {
    human_bytes(i64::try_from(bytes).unwrap_or(i64::MAX))
}
