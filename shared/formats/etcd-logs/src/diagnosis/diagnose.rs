// SPDX-License-Identifier: Apache-2.0

//! Sorts the problems in one member's log into a root cause, its symptoms, and independent, minor and
//! resolved findings.
//!
//! - A *signature* describes a known problem. The lower its `rank`, the more likely it is the cause. One that
//!   is marked `echo` is usually a symptom.
//! - A *hit* summarizes the lines that match one signature.
//! - A *run* lasts from one start of etcd to the next. Its *exit lines* report its abnormal end.

use jiff::{SignedDuration, Timestamp};

use super::finding::{
    has_mostly_waited, signature_finding, unrecognized_exit_finding, unresolved_count,
};
use super::notes::notes;
use super::rank::{can_end_without_intervention, is_symptom_of, root_cause};
use super::state;
use super::types::{DiagnosedWindow, Finding, LogDiagnosis, Verdict};
use crate::catalogue::{Catalogue, Role, START_GROUP, Severity, Signature};
use crate::scan::{ExitReporter, Failure, Hit, Scan};

/// Slowness that ended this long before the end of the log is a minor finding.
const STALE_AFTER: SignedDuration = SignedDuration::from_hours(6);
/// A repeating message has stopped once it has been absent for this many of its intervals.
const MISSED_REPEATS: i64 = 4;
/// Repeated leader losses within this time are a problem even if each election succeeded.
const FLAPPING_WINDOW: SignedDuration = SignedDuration::from_mins(15);

/// If an exit gives no reason, only a problem logged at most this long before the exit can be its cause.
const EXIT_CAUSE_WINDOW: SignedDuration = SignedDuration::from_secs(60);

/// A log that shows no start of etcd and has fewer lines than this counts as an excerpt.
const EXCERPT_LINES: u64 = 100;

/// Fewer rejected connections than this are attributed to a health check. A rejected peer retries many times
/// a second, so it soon reaches this count.
const MIN_PEER_REJECTIONS: u64 = 20;
/// A longer pause between two rejections is not a peer's retry.
const MAX_RETRY_GAP: SignedDuration = SignedDuration::from_secs(1);

type SignatureHit<'d> = (&'d Signature, &'d Hit);

#[derive(Default)]
struct Triage<'d> {
    current: Vec<SignatureHit<'d>>,
    /// Too small, rare or old to act on.
    minor: Vec<SignatureHit<'d>>,
    resolved: Vec<SignatureHit<'d>>,
}

impl Catalogue {
    /// Chooses the cause and the verdict. The result depends only on the scan.
    pub fn diagnose(&self, scan: &Scan) -> LogDiagnosis {
        self.diagnose_hits(scan, /* dismiss_health_checks */ true)
    }

    /// Like [`Self::diagnose`], but for a log that the user saved, which may be a short excerpt. An excerpt
    /// may show only a few of many rejected connections, so they are not dismissed as health checks.
    pub(super) fn diagnose_possible_excerpt(&self, scan: &Scan) -> LogDiagnosis {
        self.diagnose_hits(scan, /* dismiss_health_checks */ !is_excerpt(scan))
    }

    /// Sorts the run's hits into current, minor and resolved. A dismissed health check is never current.
    fn triage<'d>(&'d self, scan: &'d Scan, dismiss_health_checks: bool) -> Triage<'d> {
        let is_health_check =
            |hit: &Hit| dismiss_health_checks && is_rejected_health_check(hit, scan);
        let mut hits = Triage::default();
        for (signature, hit) in self.with_signatures(&scan.hits) {
            let stays_resolved = hit.is_resolved && !is_leader_flapping(signature, hit, scan);
            // etcd can work despite a start error, as it does beside a failed kubelet that does not manage it.
            let has_exited = scan.run.failure.is_some() || scan.run.signal.is_some();
            let runs_despite_it = signature.group == START_GROUP
                && !has_exited
                && state::shows_a_working_member(scan);
            if stays_resolved || runs_despite_it || has_stopped_repeating(signature, hit, scan) {
                hits.resolved.push((signature, hit));
            } else if is_health_check(hit)
                || (is_minor(signature, hit, scan) && !is_stall_before_exit(hit, scan))
            {
                hits.minor.push((signature, hit));
            } else {
                hits.current.push((signature, hit));
            }
        }

        if is_excerpt(scan) {
            // An excerpt is too short to show how often something happens, so rare hits can count too.
            let has_no_other_evidence =
                hits.current.is_empty() && !state::shows_a_working_member(scan);
            let relevant = hits.minor.extract_if(.., |(signature, hit)| {
                signature.severity > Severity::Info
                    && !is_health_check(hit)
                    && !is_stale(signature, hit, scan)
                    && (has_no_other_evidence || took_at_least_a_second(hit))
            });
            hits.current.extend(relevant);
            // People paste lines from both ends of a connection, which were logged at different times.
            let explains = |id| {
                hits.current
                    .iter()
                    .any(|(it, _)| it.explained_by.contains(id))
            };
            let reasons = hits.resolved.extract_if(.., |(signature, hit)| {
                !hit.is_resolved && explains(&signature.id)
            });
            let reasons = Vec::from_iter(reasons);
            hits.current.extend(reasons);
        }
        hits
    }

    /// Chooses the cause among the current hits, and separates its symptoms from independent problems.
    fn diagnose_hits(&self, scan: &Scan, dismiss_health_checks: bool) -> LogDiagnosis {
        let hits = self.triage(scan, dismiss_health_checks);
        let current = &hits.current;
        let to_finding =
            |(signature, hit): &SignatureHit<'_>| signature_finding(signature, hit, scan);
        let to_findings = |unsorted: &[SignatureHit<'_>]| -> Vec<Finding> {
            let mut sorted = unsorted.to_vec();
            sorted.sort_by_key(|(s, _)| (s.rank, std::cmp::Reverse(s.severity)));
            sorted.iter().map(to_finding).collect()
        };

        let cause_signature = choose_cause(current, scan);
        let is_cause =
            |signature: &Signature| cause_signature.is_some_and(|cause| cause.id == signature.id);
        let cause = match current.iter().find(|(signature, _)| is_cause(signature)) {
            Some(problem) => Some(to_finding(problem)),
            None => scan.run.failure.as_ref().map(unrecognized_exit_finding),
        };
        let (symptoms, others): (Vec<_>, Vec<_>) = current
            .iter()
            .copied()
            .filter(|(signature, _)| !is_cause(signature))
            .partition(|(signature, hit)| is_symptom(signature, hit, cause_signature, scan));

        // A signature that is usually a symptom (`echo`) affects the verdict only if it was chosen as the cause.
        let independent = current.iter().filter(|(signature, _)| !signature.echo);
        let severities = independent.map(|(signature, _)| signature.severity);
        let worst = severities.chain(cause.as_ref().map(|it| it.severity)).max();
        let mut verdict = state::verdict(scan).max(match worst {
            None | Some(Severity::Info) => Verdict::Sound,
            Some(Severity::Refused | Severity::Warning) => Verdict::Warning,
            Some(Severity::Error | Severity::Critical | Severity::Offline | Severity::Fatal) => {
                Verdict::Damaged
            }
        });
        // A wiped or force-started member can work and still have other data than its peers.
        if scan.identity.was_wiped() || scan.identity.has_discarded_entries {
            verdict = verdict.max(Verdict::Unknown);
        }
        let mut earlier = to_findings(&hits.resolved);
        let of_earlier_runs = to_findings(&self.with_signatures(&scan.earlier));
        for finding in of_earlier_runs {
            match earlier.iter_mut().find(|other| other.id == finding.id) {
                Some(other) => {
                    other.count += finding.count;
                    other.first = finding.first;
                }
                None => earlier.push(finding),
            }
        }
        // An election or two belong to every start.
        earlier.retain(|it| it.id != "raft-election" || it.count > 2 * scan.stats.starts.max(1));
        LogDiagnosis {
            verdict,
            state: state::state(&scan.run),
            cause,
            symptoms: to_findings(&symptoms),
            others: to_findings(&others),
            noted: to_findings(&hits.minor),
            earlier,
            notes: notes(scan, verdict, cause_signature),
            panics: scan.panics.clone(),
            exit: state::exit_note(&scan.run),
            identity: scan.identity.clone(),
            window: DiagnosedWindow {
                run: scan.run.number,
                first_line: scan.run.first_line,
                restarting: scan.restarting,
                stats: scan.stats.clone(),
            },
        }
    }

    fn with_signatures<'d>(&'d self, hits: &'d [Hit]) -> Vec<SignatureHit<'d>> {
        hits.iter()
            .filter_map(|hit| Some((self.get(&hit.id)?, hit)))
            .collect()
    }
}

fn is_symptom(signature: &Signature, hit: &Hit, cause: Option<&Signature>, scan: &Scan) -> bool {
    let Some(cause) = cause else {
        return signature.echo;
    };
    let shares_exit = is_in_exit_lines(cause, scan) && is_in_exit_lines(signature, scan);
    is_symptom_of(signature, cause) || hit.together_with.contains(&cause.id) || shares_exit
}

fn is_excerpt(scan: &Scan) -> bool {
    scan.stats.starts == 0 && scan.stats.recognized_lines < EXCERPT_LINES
}

/// Whether the rejected connections seem to come from a health check, which connects to the peer port to read
/// its certificate. A real peer would retry constantly, so the rejections must either be few, or come from
/// the member's own node with pauses between them.
fn is_rejected_health_check(hit: &Hit, scan: &Scan) -> bool {
    let names_a_member = !hit.peers.is_empty();
    let is_rejection = hit.last.text.contains("rejected connection");
    // A certificate's subject alternative names (SAN) can lack the caller's address.
    const ERROR: &str = "does not match any of DNSNames";
    let is_san_mismatch = match hit.id.as_str() {
        "tls-san" => hit.captured.contains_key("names"),
        // The error matches these instead if etcd 3.4 escapes its quotes or appends a failed reverse lookup.
        "tls-bad-cert" | "net-dns" => {
            hit.first.text.contains(ERROR) && hit.last.text.contains(ERROR)
        }
        _ => false,
    };
    if names_a_member || !is_rejection || !is_san_mismatch {
        return false;
    }
    let own_urls = scan.identity.client_urls.as_deref().unwrap_or_default();
    let is_own_host = |host: &String| own_urls.contains(&format!("://{host}:"));
    let is_from_own_node = !hit.clients.is_empty() && hit.clients.iter().all(is_own_host);
    let mut pairs = hit.recent.windows(2);
    let has_pauses = pairs.any(|pair| pair[1].duration_since(pair[0]) > MAX_RETRY_GAP);
    hit.count < MIN_PEER_REJECTIONS || (is_from_own_node && has_pauses)
}

/// Returns the cause, or `None` if no signature qualifies. After a failed exit it tries,
/// in order: a cause in the exit lines, a disk write error, a problem logged just before the exit,
/// and a symptom in the exit lines.
fn choose_cause<'d>(current: &[SignatureHit<'d>], scan: &Scan) -> Option<&'d Signature> {
    let all: Vec<&Signature> = current.iter().map(|(signature, _)| *signature).collect();
    let Some(failure) = &scan.run.failure else {
        return root_cause(&all, &all);
    };
    let cause_among = |keep: &dyn Fn(&Signature, &Hit) -> bool| {
        let candidates = current.iter().filter(|(s, hit)| keep(s, hit));
        root_cause(&Vec::from_iter(candidates.map(|(s, _)| *s)), &all)
    };
    // A passing error, such as a change of the leader, does not explain why a program gave up.
    if failure.reporter == ExitReporter::Program {
        return cause_among(&|s, _| is_in_exit_lines(s, scan) && s.role.is_cause());
    }
    if let Some(cause) = cause_among(&|s, _| is_in_exit_lines(s, scan) && !s.echo) {
        return Some(cause);
    }
    // An exit line without a signature may itself be the cause, unless systemd wrote it: it knows no cause.
    let is_unrecognized_error =
        failure.ids.is_empty() && failure.reporter != ExitReporter::Supervisor;
    // k3s and RKE2 (`Host`) often say only that etcd failed, and the reason is in an earlier line.
    let host_blames_etcd =
        failure.reporter == ExitReporter::Host && failure.evidence.text.contains("etcd");
    let explains_exit = |problem: &Signature, hit: &Hit| {
        problem.role < Role::Refusal
            && !problem.echo
            && is_shortly_before(hit, failure, scan)
            && (!is_unrecognized_error || (host_blames_etcd && problem.role.is_cause()))
    };
    // etcd often fails in an unrelated place after a write error.
    cause_among(&|s, _| matches!(s.id.as_str(), "disk-full" | "disk-ro"))
        .or_else(|| cause_among(&explains_exit))
        .or_else(|| cause_among(&|s, _| is_in_exit_lines(s, scan)))
}

fn is_in_exit_lines(signature: &Signature, scan: &Scan) -> bool {
    let failure = scan.run.failure.as_ref();
    failure.is_some_and(|failure| failure.ids.contains(&signature.id))
}

/// Whether the hit was last seen within [`EXIT_CAUSE_WINDOW`] of the exit, or a time is unknown.
fn is_shortly_before(hit: &Hit, failure: &Failure, scan: &Scan) -> bool {
    let exit = failure.evidence.time.or(scan.stats.last_time);
    exit.zip(hit.last.time)
        .is_none_or(|(exit, last)| exit.duration_since(last) <= EXIT_CAUSE_WINDOW)
}

/// Whether the disk stalled just before the exit. One stall can make k3s lose a lease and exit.
fn is_stall_before_exit(hit: &Hit, scan: &Scan) -> bool {
    hit.id == "slow-fsync"
        && scan.run.failure.as_ref().is_some_and(|failure| {
            failure.reporter != ExitReporter::Etcd && is_shortly_before(hit, failure, scan)
        })
}

/// Whether a message that repeats while its problem lasts has stopped appearing.
fn has_stopped_repeating(signature: &Signature, hit: &Hit, scan: &Scan) -> bool {
    let Some(interval_seconds) = signature.repeats_seconds else {
        return false;
    };
    let silence_limit = SignedDuration::from_secs(i64::from(interval_seconds) * MISSED_REPEATS);
    let last_seen = hit.recent.last().copied();
    !is_in_exit_lines(signature, scan) && is_older_than(silence_limit, last_seen, scan)
}

/// Whether the leader was lost so often, and so recently, that the problem is still current.
fn is_leader_flapping(signature: &Signature, hit: &Hit, scan: &Scan) -> bool {
    if signature.id != "raft-lostleader" {
        return false;
    }
    let min_leader_losses = signature.min_count as usize;
    let (Some(end), Some(last)) = (scan.stats.last_time, hit.recent.last()) else {
        return false;
    };
    let first_index = hit.recent.len().checked_sub(min_leader_losses);
    let Some(first) = first_index.and_then(|index| hit.recent.get(index)) else {
        return false;
    };
    last.duration_since(*first) <= FLAPPING_WINDOW && end.duration_since(*last) <= FLAPPING_WINDOW
}

/// Whether a current hit is too small, too rare or too old to be a finding. Expensive reads count as rare if
/// far more slow requests only waited for raft, because the reads then cannot explain the slowness.
fn is_minor(signature: &Signature, hit: &Hit, scan: &Scan) -> bool {
    signature.severity == Severity::Info
        || hit.count < u64::from(signature.min_count)
        // A peer that shuts down forgets the other members a moment before it closes its port.
        || (signature.id == "member-not-found" && is_one_burst(hit))
        // Raft has listed every voter only once the member is ready.
        || (signature.id == "zombie-members" && !hit.peers.is_empty() && scan.run.ready_line.is_none())
        || (signature.id == "expensive-read" && has_mostly_waited(scan))
        // A running etcd container outlives the kubelet.
        || (signature.id == "rke2-kubelet-exits" && !is_unreachable(scan))
        || (signature.is_slow_request() && is_rare_and_brief(hit, scan))
        || is_stale(signature, hit, scan)
}

fn is_one_burst(hit: &Hit) -> bool {
    let times = hit.first.time.zip(hit.last.time);
    times.is_some_and(|(first, last)| last.duration_since(first) < SignedDuration::from_secs(10))
}

fn is_unreachable(scan: &Scan) -> bool {
    unresolved_count(scan, "local-etcd-down") + unresolved_count(scan, "no-answer") > 0
}

/// A healthy member also exceeds 100 ms now and then. Lines without a time cannot show that this is rare.
fn is_rare_and_brief(hit: &Hit, scan: &Scan) -> bool {
    hit.last.time.is_some()
        && (hit.serious_at.is_none() || is_older_than(STALE_AFTER, hit.serious_at, scan))
}

fn is_stale(signature: &Signature, hit: &Hit, scan: &Scan) -> bool {
    // One late occurrence does not revive an old burst.
    let needed = hit
        .recent
        .len()
        .saturating_sub(signature.min_count as usize);
    // etcd survives a full disk during a defragmentation or a snapshot, whose file it then removes.
    let was_survived = signature.id == "disk-full"
        && scan.run.failure.is_none()
        && state::shows_a_working_member(scan);
    (was_survived || can_end_without_intervention(signature))
        && is_older_than(
            STALE_AFTER,
            hit.recent.get(needed).copied().or(hit.last.time),
            scan,
        )
}

/// Whether `time` is known to be more than `age` before the end of the log.
fn is_older_than(age: SignedDuration, time: Option<Timestamp>, scan: &Scan) -> bool {
    let times = scan.stats.last_time.zip(time);
    times.is_some_and(|(end, time)| end.duration_since(time) > age)
}

/// Whether the last slow operation took a second or more: its Go duration is like `1.2s`, not `900ms`.
fn took_at_least_a_second(hit: &Hit) -> bool {
    let took = hit.captured.get("took").map_or("", String::as_str);
    matches!(took.as_bytes(), [.., b'0'..=b'9', b's'])
}
