// SPDX-License-Identifier: Apache-2.0

//! Finds general causes in the lines of any program, and uses them to explain a failure of etcd.
//!
//! A *clue* summarizes the lines of one host that show one cause. It never changes a verdict.

use crate::catalogue::Role;
use jiff::{SignedDuration, Timestamp};
use std::sync::Arc;

use crate::catalogue::{Candidate, Catalogue, Signature};
use crate::diagnosis::{Finding, LogDiagnosis, Verdict, signature_finding};
use crate::line::sanitize;
use crate::scan::{Evidence, Hit, Scan};
use crate::wrapper::Unwrapped;

const MAX_CLUES: usize = 256;
const MAX_MINUTES: usize = 50_000;
/// A cause further than this from a failure does not explain it.
const WINDOW: SignedDuration = SignedDuration::from_mins(15);
const DAY_SECONDS: i64 = 86_400;
/// Only these can also slow a working member down, or damage its files.
const HARDWARE: [&str; 4] = ["disk-failing", "disk-ro", "disk-full", "node-memory"];

pub(super) struct Clue {
    /// The position of its signature.
    index: usize,
    /// Empty if the lines name none.
    pub(super) host: String,
    pub(super) file: String,
    hit: Hit,
    /// The time of day of the first and the last line, if they have no date.
    clocks: [Option<u32>; 2],
    minutes: Arc<Minutes>,
}

/// The line at which each minute of the month begins, in a file whose headers have no year.
#[derive(Default)]
struct Minutes(Vec<(u64, i64)>);

impl Minutes {
    /// `None` if a time is unknown, or a month may have ended in between.
    fn between(&self, from_line: u64, to_line: u64) -> Option<SignedDuration> {
        let at = |line| Some(self.0[self.0.partition_point(|it| it.0 <= line).checked_sub(1)?].1);
        let apart = SignedDuration::from_mins(at(to_line)? - at(from_line)?);
        (self.0.len() < MAX_MINUTES && apart.as_secs().abs() < 27 * DAY_SECONDS).then_some(apart)
    }
}

/// The clues of one file.
#[derive(Default)]
pub(super) struct Clues {
    found: Vec<Clue>,
    minutes: Minutes,
    /// The time of a dated line, with the time of day that its wrapper shows.
    anchor: Option<(Timestamp, u32)>,
}

impl Clues {
    #[inline]
    pub(super) fn read(
        &mut self,
        catalogue: &Catalogue,
        line: &Unwrapped<'_>,
        number: u64,
        candidates: &[Candidate],
    ) {
        if let Some(clock) = line.meta.undated_seconds
            && let Some(time) = line.meta.time()
        {
            self.anchor = Some((time, clock));
        }
        if let Some((day, clock)) = line.meta.day.zip(line.meta.undated_seconds) {
            let minutes = &mut self.minutes.0;
            let minute = (i64::from(day) * DAY_SECONDS + i64::from(clock)) / 60;
            if minutes.len() < MAX_MINUTES && minutes.last().is_none_or(|last| last.1 != minute) {
                minutes.push((number, minute));
            }
        }
        for candidate in candidates {
            if let Candidate::Anywhere { index } = *candidate {
                self.add(&catalogue.signatures()[index], index, line, number);
            }
        }
    }

    #[cold]
    fn add(&mut self, signature: &Signature, index: usize, line: &Unwrapped<'_>, number: u64) {
        let text = &*line.text;
        let mut phrases = signature.anywhere.iter();
        // The scanner judges etcd's own lines, and knows whether a peer is at fault.
        if !phrases.any(|it| it.is_in(text) && !it.except.iter().any(|word| text.contains(word)))
            || (line.meta.header.format.is_structured() && line.is_etcd_record())
            // A backup is written to another volume.
            || text.contains("/backup")
        {
            return;
        }
        // Talos puts the node's address first, and the time in brackets.
        let address = text
            .split_once(": ")
            .map(|(first, _)| first)
            .filter(|it| it.parse::<std::net::IpAddr>().is_ok());
        let host = Some(&*line.label)
            .filter(|it| !it.is_empty())
            .or(address)
            .unwrap_or_default();
        let time = line
            .meta
            .time()
            .or_else(|| text.split(['[', ']']).nth(1)?.parse().ok());
        let evidence = Evidence {
            file: None,
            line: number,
            time,
            text: sanitize(text),
        };
        // The kernel's own clock counts from the boot.
        let clock = line.meta.undated_seconds;
        let has_room = self.found.len() < MAX_CLUES;
        match self
            .found
            .iter_mut()
            .find(|it| it.index == index && it.host == host)
        {
            // Only the latest series of lines is kept, so that an old one cannot span a later failure.
            Some(known)
                if known
                    .hit
                    .last
                    .time
                    .zip(time)
                    .map(|(last, time)| time.duration_since(last))
                    .or_else(|| self.minutes.between(known.hit.last.line, number))
                    .is_none_or(|apart| apart <= WINDOW) =>
            {
                known.hit.count += u64::from(known.hit.last.line != number);
                (known.hit.last, known.clocks[1]) = (evidence, clock);
            }
            Some(known) => {
                (known.hit, known.clocks) = (
                    Hit::derived(&signature.id, 1, &evidence, &evidence),
                    [clock; 2],
                )
            }
            None if has_room => self.found.push(Clue {
                index,
                host: host.to_owned(),
                file: String::new(),
                hit: Hit::derived(&signature.id, 1, &evidence, &evidence),
                clocks: [clock; 2],
                minutes: Arc::default(),
            }),
            None => {}
        }
    }

    /// Gives each line without a date the nearest one that the file's other lines allow.
    pub(super) fn finish(mut self) -> Vec<Clue> {
        let minutes = Arc::new(self.minutes);
        for clue in &mut self.found {
            clue.minutes = Arc::clone(&minutes);
            for (evidence, clock) in [&mut clue.hit.first, &mut clue.hit.last]
                .into_iter()
                .zip(clue.clocks)
            {
                if let (None, Some(clock), Some((time, anchor))) =
                    (evidence.time, clock, self.anchor)
                {
                    let apart = (i64::from(clock) - i64::from(anchor) + DAY_SECONDS / 2)
                        .rem_euclid(DAY_SECONDS)
                        - DAY_SECONDS / 2;
                    evidence.time = time.checked_add(SignedDuration::from_secs(apart)).ok();
                }
            }
        }
        self.found
    }
}

impl Clue {
    pub(super) fn set_file(&mut self, name: &str, is_one_of_several: bool) {
        name.clone_into(&mut self.file);
        let shown = is_one_of_several.then(|| name.to_owned());
        (self.hit.first.file, self.hit.last.file) = (shown.clone(), shown);
    }

    /// A static pod's name ends with that of its node.
    fn may_be_on(&self, member: &str) -> bool {
        let names_no_node = member.is_empty()
            || member == "etcd"
            || member
                .strip_prefix("etcd-")
                .is_some_and(|it| it.parse::<u32>().is_ok());
        self.host.is_empty()
            || names_no_node
            || member == self.host
            || member.ends_with(&format!("-{}", self.host))
    }

    /// `None` if a time is unknown.
    fn is_during(&self, failure: &Finding) -> Option<bool> {
        if [&failure.first, &failure.last]
            .iter()
            .all(|it| it.file == self.hit.last.file)
            && let Some(after) = self.minutes.between(failure.last.line, self.hit.first.line)
            && let Some(before) = self.minutes.between(self.hit.last.line, failure.first.line)
        {
            return Some(after <= WINDOW && before <= WINDOW);
        }
        let (first, last) = (self.hit.first.time?, self.hit.last.time?);
        Some(
            first.duration_since(failure.last.time?) <= WINDOW
                && failure.first.time?.duration_since(last) <= WINDOW,
        )
    }
}

/// Adds the clues that fit the failure of `member`, whose lines come from `files`.
pub(super) fn explain(
    catalogue: &Catalogue,
    clues: &[Clue],
    (member, files): (&str, &[String]),
    scan: &Scan,
    diagnosis: &mut LogDiagnosis,
) {
    let signature_of = |clue: &Clue| &catalogue.signatures()[clue.index];
    let mut clues = Vec::from_iter(clues.iter().filter(|it| it.may_be_on(member)));
    clues.sort_by_key(|it| signature_of(it).rank);
    let failure = diagnosis.cause.clone();
    let known = failure.as_ref().and_then(|it| catalogue.get(&it.id));
    let is_down = diagnosis.verdict == Verdict::Damaged
        || (!diagnosis.is_working(scan)
            && (failure.is_some() || scan.run.unmatched_error.is_some()));
    let is_symptom =
        known.is_none_or(|it| it.echo || (Role::Peer..=Role::Slowness).contains(&it.role));
    let is_damage = known.is_some_and(Signature::is_about_files);
    for clue in clues {
        let signature = signature_of(clue);
        let fits = match HARDWARE.contains(&signature.id.as_str()) {
            true => {
                (is_down || failure.is_some())
                    && (is_symptom || is_damage && signature.id != "node-memory")
            }
            false => is_down && is_symptom,
        };
        let is_listed = diagnosis
            .current_findings()
            .chain(&diagnosis.noted)
            .chain(&diagnosis.earlier)
            .any(|it| it.id == signature.id);
        if !fits || is_listed {
            continue;
        }
        let mut finding = signature_finding(signature, &clue.hit, scan);
        // Another program's connection says nothing about why etcd has exited.
        let is_other_connection = (signature.id.starts_with("tls-") || signature.id == "net-dns")
            && diagnosis.exit.is_some()
            && !["etcd", ":2379", ":2380", ":6443"]
                .iter()
                .any(|it| clue.hit.last.text.contains(it));
        let is_explained = diagnosis.current_findings().any(|it| it.is_likely);
        match failure.as_ref().and_then(|it| clue.is_during(it)) {
            Some(false) => continue,
            // Whoever put the lines into one file thought that they belong together.
            None if !files.contains(&clue.file) => diagnosis.noted.push(finding),
            _ if is_explained || is_other_connection => diagnosis.noted.push(finding),
            _ if is_damage => {
                (finding.is_likely, finding.cause) = (
                    true,
                    format!("{}, which is probably why the data broke", finding.cause),
                );
                diagnosis.others.insert(0, finding);
                for cause in diagnosis.cause.iter_mut() {
                    cause.remedy.insert_str(
                        0,
                        "First correct the fault of the node that is shown below. ",
                    );
                }
            }
            _ => {
                (finding.is_likely, finding.cause) =
                    (true, format!("likely cause: {}", finding.cause));
                diagnosis
                    .notes
                    .retain(|it| !it.text.contains(&finding.last.text));
                diagnosis
                    .symptoms
                    .splice(..0, diagnosis.cause.replace(finding));
            }
        }
    }
}
