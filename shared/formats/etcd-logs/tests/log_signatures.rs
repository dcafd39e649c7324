// SPDX-License-Identifier: Apache-2.0

//! Tests every signature (known problem) against lines that were written independently of its patterns, or
//! taken from real runs: `data/signature-lines.tsv`.
#![allow(clippy::unwrap_used)] // helpers of tests, not only test functions

use std::collections::{BTreeMap, BTreeSet};

use etcd_logs::{
    Catalogue, Format, LogFile, Project, SavedLogs, TextKind, VersionRange, catalogue, parse_line,
    report_text,
};

const LINES: &str = include_str!("data/signature-lines.tsv");

struct Sample {
    must_match: bool,
    id: &'static str,
    format: &'static str,
    line: String,
}

fn samples() -> Vec<Sample> {
    LINES
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| {
            let mut columns = line.splitn(5, '\t');
            let mut next = || {
                columns
                    .next()
                    .unwrap_or_else(|| panic!("five columns: {line}"))
            };
            let (sign, id, format, _version, text) = (next(), next(), next(), next(), next());
            Sample {
                must_match: sign == "+",
                id,
                format,
                line: text.replace("\\t", "\t"),
            }
        })
        .collect()
}

fn load_catalogue() -> &'static Catalogue {
    catalogue().unwrap_or_else(|error| panic!("{error}"))
}

fn format_name(format: Format) -> String {
    serde_json::to_value(format)
        .unwrap()
        .as_str()
        .unwrap()
        .to_owned()
}

/// Whether a minor version of etcd can be in the range. The releases of its libraries exclude none.
fn covers(range: VersionRange, minor: [u16; 2]) -> bool {
    let VersionRange { first, last } = range;
    (first.project != Project::Etcd || first.version[..2] <= minor[..])
        && (last.project != Project::Etcd || minor[..] <= last.version[..2])
}

fn ids(line: &[u8]) -> BTreeSet<String> {
    let line = parse_line(line);
    load_catalogue()
        .matching_texts(&line)
        .into_iter()
        .map(|(s, _)| s.id.clone())
        .collect()
}

#[test]
fn the_catalogue_is_complete_and_consistent() {
    let catalogue = load_catalogue();
    assert_eq!(catalogue.signatures().len(), 202);
    // 261 texts of the sources, and those that real runs and releases showed beside them.
    let texts: usize = catalogue.signatures().iter().map(|s| s.texts.len()).sum();
    assert!(texts >= 261, "{texts}");
    let ids: BTreeSet<&str> = catalogue
        .signatures()
        .iter()
        .map(|s| s.id.as_str())
        .collect();
    assert_eq!(
        ids.len(),
        catalogue.signatures().len(),
        "an id is used twice"
    );
    for signature in catalogue.signatures() {
        let id = &signature.id;
        assert!(!signature.references.is_empty(), "{id} has no reference");
        assert!(!signature.title.ends_with('.'), "{id}: a title is a clause");
        assert!(
            signature.meaning.ends_with('.') && signature.remedy.ends_with('.'),
            "{id}"
        );
        // Every value that the cause's sentence shows can be captured by some text, or is known
        // from the zap fields and the identity.
        let known = [
            "member",
            "peer",
            "cluster",
            "remote_cluster",
            "local_cluster",
            "version",
            "took",
            "drift",
            "reason",
            "path",
            "url",
            "alarm",
        ];
        let captured: BTreeSet<&str> = signature
            .texts
            .iter()
            .flat_map(|text| text.pattern.gap_names())
            .chain(known)
            .collect();
        for name in signature
            .cause
            .iter()
            .flat_map(|cause| cause.split('{').skip(1))
        {
            let name = name.split('}').next().unwrap();
            assert!(captured.contains(name), "{id}: nothing captures {{{name}}}");
        }
    }
}

#[test]
fn every_positive_line_matches_in_the_format_it_is_listed_under() {
    let mut mismatches = Vec::new();
    for sample in samples().iter().filter(|sample| sample.must_match) {
        let line = parse_line(sample.line.as_bytes());
        if format_name(line.format) != sample.format {
            mismatches.push(format!(
                "{} is read as {:?}: {}",
                sample.id, line.format, sample.line
            ));
        }
        if !ids(sample.line.as_bytes()).contains(sample.id) {
            mismatches.push(format!("{} does not match {}", sample.id, sample.line));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn no_near_miss_matches() {
    let mut mismatches = Vec::new();
    for sample in samples().iter().filter(|sample| !sample.must_match) {
        if ids(sample.line.as_bytes()).contains(sample.id) {
            mismatches.push(format!("{} matches {}", sample.id, sample.line));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn every_text_has_a_line_in_each_of_its_formats_and_every_signature_a_near_miss() {
    let mut formats_by_text: BTreeMap<(String, usize), BTreeSet<String>> = BTreeMap::new();
    let mut misses = BTreeSet::new();
    for sample in samples() {
        if !sample.must_match {
            misses.insert(sample.id);
            continue;
        }
        let line = parse_line(sample.line.as_bytes());
        for (signature, text) in load_catalogue().matching_texts(&line) {
            if signature.id == sample.id {
                let formats = formats_by_text
                    .entry((signature.id.clone(), text))
                    .or_default();
                formats.insert(sample.format.to_owned());
            }
        }
    }
    let mut missing = Vec::new();
    for signature in load_catalogue().signatures() {
        if !signature.texts.is_empty() && !misses.contains(signature.id.as_str()) {
            missing.push(format!("{} has no near miss", signature.id));
        }
        for (number, text) in signature.texts.iter().enumerate() {
            let formats = formats_by_text
                .remove(&(signature.id.clone(), number))
                .unwrap_or_default();
            let has_any_format = |names: &[&str]| names.iter().any(|name| formats.contains(*name));
            let may_occur_in = |version| text.versions.is_none_or(|range| covers(range, version));
            // A Go crash is the same in every format.
            let old = has_any_format(&["capnslog", "go-log", "go-panic"]);
            let new = has_any_format(&["zap-json", "zap-console", "go-panic"]);
            let complete = match text.kind {
                TextKind::Capnslog => has_any_format(&["capnslog"]),
                TextKind::ZapMsg => has_any_format(&["zap-json"]),
                TextKind::Plain => has_any_format(&["go-panic", "plain", "logrus"]),
                // "Killed" and the lines of a crash stand on their own.
                TextKind::Any | TextKind::Os => {
                    // A text that was added in 3.6 also needs a zap sample.
                    let newer = may_occur_in([3, 5]) || may_occur_in([3, 6]);
                    (old || !may_occur_in([3, 4])) && (new || !newer)
                }
            };
            if !complete {
                missing.push(format!(
                    "{} text {number} \"{}\" has only {formats:?}",
                    signature.id,
                    text.pattern.readable()
                ));
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

#[test]
fn every_positive_line_matches_inside_every_wrapper() {
    let mut mismatches = Vec::new();
    for sample in samples().iter().filter(|sample| sample.must_match) {
        let line = &sample.line;
        let json = serde_json::to_string(&format!("{line}\n")).unwrap();
        let quoted = serde_json::to_string(line).unwrap();
        for wrapped in [
            format!("{{\"log\":{json},\"stream\":\"stderr\",\"time\":\"2026-11-22T07:32:27.1Z\"}}"),
            format!("2026-11-22T07:32:27.123456789Z stderr F {line}"),
            format!("Nov 22 07:32:27 node-1 etcd[1234]: {line}"),
            format!("2026-11-22T07:32:27+0000 node-1 etcd[1234]: {line}"),
            format!("time=\"2026-11-22 07:32:27\" level=info msg={quoted} component=etcd"),
            format!("2026-11-22T07:32:27.123456789Z {line}"),
            format!("[pod/etcd-node-1/etcd] {line}"),
            format!("etcd-1  | {line}"),
        ] {
            if !ids(wrapped.as_bytes()).contains(sample.id) {
                mismatches.push(format!("{} does not match {wrapped}", sample.id));
            }
        }
    }
    assert!(
        mismatches.is_empty(),
        "{} wrong:\n{}",
        mismatches.len(),
        mismatches.join("\n")
    );
}

/// zap's console encoder (zapcore/console_encoder.go): time, level, logger, caller and message with
/// tabs between, the other fields as one JSON object behind.
fn to_zap_console(json: &str) -> String {
    let mut fields: serde_json::Map<String, serde_json::Value> =
        serde_json::from_str(json).unwrap();
    let mut columns: Vec<String> = ["ts", "level", "logger", "caller", "msg"]
        .iter()
        .filter_map(|name| Some(fields.remove(*name)?.as_str()?.to_owned()))
        .collect();
    if !fields.is_empty() {
        columns.push(serde_json::to_string(&fields).unwrap());
    }
    columns.join("\t")
}

#[test]
fn every_line_in_zaps_json_matches_in_its_console_format_too() {
    let mut mismatches = Vec::new();
    let zap = |sample: &&Sample| sample.must_match && sample.format == "zap-json";
    for sample in samples().iter().filter(zap) {
        let console = to_zap_console(&sample.line);
        let line = parse_line(console.as_bytes());
        if format_name(line.format) != "zap-console" {
            mismatches.push(format!("read as {:?}: {console:?}", line.format));
        } else if !ids(console.as_bytes()).contains(sample.id) {
            mismatches.push(format!("{} does not match {console:?}", sample.id));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

/// The scanner dismisses most lines by their bytes alone; it must not dismiss one that matters.
#[test]
fn the_scanner_finds_in_a_whole_log_what_it_finds_in_a_line() {
    let catalogue = load_catalogue();
    let filler =
        "2026-11-22 07:32:26.000001 I | mvcc: finished scheduled compaction at 5 (took 1ms)\n";
    let mut mismatches = Vec::new();
    for sample in samples().iter().filter(|sample| sample.must_match) {
        let alone = parse_line(sample.line.as_bytes());
        let raw = catalogue.matching_texts(&alone);
        let is_general = raw.iter().any(|(s, text)| s.texts[*text].is_generic);
        let reasons: BTreeSet<&str> = raw
            .iter()
            .filter(|(s, text)| !s.texts[*text].is_generic)
            // A detail counts only inside a general message, which those of other signatures are not.
            .filter(|(s, text)| !s.texts[*text].is_detail || s.id == sample.id || is_general)
            .map(|(s, _)| s.id.as_str())
            .collect();
        let log = format!("{}{}\n{filler}", filler.repeat(100), sample.line);
        let scan = catalogue.scan_reader(log.as_bytes()).unwrap();
        let found: BTreeSet<&str> = scan
            .hits
            .iter()
            .map(|hit| hit.id.as_str())
            .filter(|id| *id != "no-quorum")
            .collect();
        let expected = if reasons.is_empty() {
            BTreeSet::from([sample.id])
        } else {
            reasons
        };
        if found != expected {
            mismatches.push(format!(
                "{found:?} instead of {expected:?}: {}",
                sample.line
            ));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn every_remedy_fits_in_a_step_of_a_plan() {
    for signature in load_catalogue().signatures() {
        let variants = [&signature.rancher_remedy, &signature.workload_remedy];
        for text in variants.into_iter().flatten().chain([&signature.remedy]) {
            assert!(text.len() <= 250 && text.split(". ").count() <= 2, "{text}");
            for phrase in ["no quorum", "replace recover", "have not run", "kubeadm"] {
                assert!(!text.contains(phrase), "{text}");
            }
        }
    }
}

/// Records what `kubectl etcd-health logs` says about each signature, so that a change to it shows in review.
#[test]
fn every_signature_has_a_rendering() {
    let catalogue = load_catalogue();
    let mut logs = BTreeMap::<&str, Vec<String>>::new();
    for sample in samples().into_iter().filter(|sample| sample.must_match) {
        logs.entry(sample.id).or_default().push(sample.line + "\n");
    }
    // Another program's line counts only beside a failure of etcd.
    for line in include_str!("data/general-causes.tsv").lines().skip(1) {
        let columns = Vec::from_iter(line.split('\t'));
        let log = format!("{}\nError: etcdserver: request timed out\n", columns[2]);
        logs.entry(columns[0]).or_default().push(log);
    }
    // No single line shows these.
    let crash = "panic: runtime error: index out of range\n\ngoroutine 1 [running]:\n\
        go.etcd.io/bbolt.(*Cursor).search(0x1)\n";
    for (id, log) in [
        ("db-crash", crash),
        ("no-quorum", include_str!("data/failures/no-leader.log")),
        (
            "restart-loop",
            include_str!("data/failures/never-ready.log"),
        ),
        (
            "unlisted-fatal",
            include_str!("data/failures/silent-exit.log"),
        ),
    ] {
        logs.entry(id).or_default().push(log.to_owned());
    }
    let mut renderings = BTreeMap::new();
    for (id, logs) in logs {
        let diagnoses = logs.iter().filter_map(|log| {
            let mut saved = SavedLogs::new(catalogue);
            saved
                .read(LogFile::default(), &mut log.as_bytes(), &mut |_| None)
                .ok()?;
            Some(saved.diagnose().ok()?.remove(0).diagnosis)
        });
        // Only a cause is shown with its remedy, and a line can match a more precise signature too.
        let best = diagnoses.min_by_key(|it| it.cause.as_ref().is_none_or(|cause| cause.id != id));
        renderings.insert(id, report_text(&best.expect(id), &format!("=== {id}")));
    }
    let mut missing = Vec::new();
    for signature in catalogue.signatures() {
        let id = signature.id.as_str();
        if !renderings
            .get(id)
            .is_some_and(|it| it.contains(&format!("[{id}]")))
        {
            missing.push(id);
        }
    }
    assert!(missing.is_empty(), "no line renders {missing:?}");
    let snapshot = Vec::from_iter(renderings.into_values()).join("\n");
    insta::assert_snapshot!("signatures", snapshot);
}
