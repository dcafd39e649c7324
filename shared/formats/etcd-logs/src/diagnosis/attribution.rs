// SPDX-License-Identifier: Apache-2.0

//! Decides whether a problem in a saved log is the fault of its member, or of a peer, a client or the clock.
//! A live check needs none of this, because it can ask the other members.
//!
//! A signature describes a known problem, and a hit summarizes the lines that match it. An echo is a problem
//! that is usually a symptom of another one.

use super::finding::unrecognized_error_finding;
use super::objection::Objection;
use super::state;
use super::types::{Finding, LogDiagnosis, MemberState, Verdict};
use crate::catalogue::{CATCHING_UP, Catalogue, NO_LEADER, NO_QUORUM, Origin, Severity, Signature};
use crate::scan::{Hit, Scan};

const TLS_EXPIRED: &str = "tls-expired";

impl LogDiagnosis {
    /// Returns the problems that last until the end of the log, starting with the cause.
    pub fn current_findings(&self) -> impl Iterator<Item = &Finding> {
        self.cause.iter().chain(&self.others).chain(&self.symptoms)
    }

    pub(crate) fn current_findings_mut(&mut self) -> impl Iterator<Item = &mut Finding> {
        let after_cause = self.others.iter_mut().chain(&mut self.symptoms);
        self.cause.iter_mut().chain(after_cause)
    }

    /// Returns the finding that shows that the member has no leader.
    pub fn no_leader_finding(&self) -> Option<&Finding> {
        self.current_findings()
            .find(|finding| [NO_QUORUM, NO_LEADER].contains(&finding.id.as_str()))
    }

    /// Whether the member is receiving a snapshot from the leader at the end of the log.
    pub fn is_catching_up(&self) -> bool {
        self.current_findings()
            .any(|finding| finding.id == CATCHING_UP)
            && self.no_leader_finding().is_none()
    }

    /// Whether the member serves clients and has a leader at the end of the log.
    pub(crate) fn is_working(&self, scan: &Scan) -> bool {
        matches!(self.state, MemberState::Serving | MemberState::Running)
            && (state::shows_a_working_member(scan) || scan.leader_seen_at.is_some())
            && self.no_leader_finding().is_none()
    }
}

impl Catalogue {
    /// Diagnoses a log that is the only evidence about its member. Lowers the faults of peers and
    /// clients to warnings, and reports recurring unrecognized errors as findings.
    pub(crate) fn diagnose_saved(&self, scan: &Scan) -> LogDiagnosis {
        let mut diagnosis = self.diagnose_possible_excerpt(scan);
        let (is_working, is_catching_up) = (diagnosis.is_working(scan), diagnosis.is_catching_up());
        let mut blames_peer = false;
        // A crash or a restart loop counts as damage, whoever is blamed below.
        let mut is_damaged = state::verdict(scan) == Verdict::Damaged;
        for (position, finding) in diagnosis.current_findings_mut().enumerate() {
            let hit = scan.hits.iter().find(|hit| hit.id == finding.id);
            let Some((signature, hit)) = self.get(&finding.id).zip(hit) else {
                continue;
            };
            // Once a peer is blamed, connection errors that name no peer are attributed to it too.
            let follows_peer_fault = blames_peer && hit.peers.is_empty();
            // Go reports a certificate that is not valid yet with "current time X is before Y".
            if finding.id == TLS_EXPIRED && finding.last.text.contains(" is before ") {
                finding.cause =
                    "a certificate is not valid yet, so this host's clock is probably behind"
                        .to_owned();
                finding.remedy =
                    "Compare the current time in the message with the real time, and correct the \
        clock. Renew the certificate only if this clock is right, and check the clock of the host \
        that issued it first."
                        .to_owned();
                (finding.further.details, finding.command) = (None, None);
            } else if is_catching_up && finding.id == "timeout" {
                // Requests can time out until the member has installed the leader's snapshot.
                finding.severity = Severity::Warning;
            } else if is_working
                && is_connection_error(signature)
                && (follows_peer_fault || is_remote_fault(signature, hit))
            {
                blames_peer |= signature.origin == Origin::Connection && !hit.peers.is_empty();
                blame_remote(finding, hit);
            }
            if let Some(objection) = Objection::in_log(signature, hit, scan) {
                objection.replace_advice(finding);
            }
            let is_cause = position == 0;
            is_damaged |= finding.severity > Severity::Warning && (is_cause || !signature.echo);
        }
        if diagnosis.cause.as_ref().is_some_and(|cause| {
            let mut hits = scan.hits.iter();
            hits.any(|hit| hit.id == cause.id && hit.lacks_reason)
        }) {
            diagnosis.notes.retain(|note| !note.is_recovery);
        }
        // The verdict was chosen before the loop lowered any severity. Lower it if nothing severe is left.
        if !is_damaged {
            diagnosis.verdict = diagnosis.verdict.min(Verdict::Warning);
        }
        // Report each recurring unrecognized error as a finding, and drop any note that quotes it.
        for finding in scan.unknown_errors.iter().map(unrecognized_error_finding) {
            let error = &finding.last.text;
            diagnosis.notes.retain(|note| !note.text.contains(error));
            diagnosis.verdict = diagnosis.verdict.max(Verdict::Warning);
            match diagnosis.cause {
                Some(_) => diagnosis.others.push(finding),
                None => diagnosis.cause = Some(finding),
            }
        }
        diagnosis
    }
}

/// Whether this is an error between members (`Origin::Connection`), or one that may involve a client.
fn is_connection_error(signature: &Signature) -> bool {
    signature.origin == Origin::Connection
        || matches!(
            signature.id.as_str(),
            "net-refused" | "net-timeout" | "no-answer" | "tls-no-client-cert"
        )
}

/// Whether the other end of a failing connection is at fault. This member can be at fault even though it
/// works, because its established connections stay open after its own certificate expires.
fn is_remote_fault(signature: &Signature, hit: &Hit) -> bool {
    let remote_count = hit.peers.len().max(hit.clients.len());
    // A local client is usually the API server, whose certificate expires together with etcd's.
    let is_loopback = |host: &String| host == "127.0.0.1" || host == "[::1]";
    let is_local = hit.peers.is_empty() && hit.clients.iter().any(is_loopback);
    let is_reported_by_remote = hit.last.text.contains("remote error: ");
    let is_expired = hit.id == TLS_EXPIRED;
    // An error with several remote ends suggests that this member is the common cause.
    let may_be_own_fault = match (is_reported_by_remote, is_expired) {
        // The other end reports that this member's certificate has expired.
        (true, true) => true,
        // The other end reports a different error, or this member saw an expired certificate.
        (true, false) | (false, true) => is_local || remote_count > 1,
        // This member saw any other error.
        (false, false) => signature.origin == Origin::Connection && hit.peers.len() > 1,
    };
    (remote_count > 0 || dialed_peer(hit).is_some()) && !may_be_own_fault
}

/// Returns the address of a peer in an error such as `dial tcp 10.0.0.2:2380: ...`. 2380 is the peer port.
fn dialed_peer(hit: &Hit) -> Option<&str> {
    let (_, after_dial) = hit.last.text.split_once("dial tcp ")?;
    let (address, _) = after_dial.split_once(": ")?;
    address.ends_with(":2380").then_some(address)
}

/// Lowers a finding to at most a warning, and names the peer or client at fault in its text.
fn blame_remote(finding: &mut Finding, hit: &Hit) {
    finding.severity = finding.severity.min(Severity::Warning);
    let hosts = hit.clients.join(", ");
    let remote = match dialed_peer(hit) {
        _ if !hit.peers.is_empty() => format!("peer {}", hit.peers.join(", ")),
        Some(address) => format!("the peer at {address}"),
        None if hosts.is_empty() => return,
        None if hit.last.text.contains("on peer endpoint") => format!("the peer at {hosts}"),
        None if hit.id == "tls-plain" => return blame_plaintext_client(finding, hit, &hosts),
        None => hosts,
    };
    finding.cause = format!("connections with {remote} fail: {}", finding.cause);
    finding.remedy = format!(
        "This member is working, so start with {remote}. {}",
        finding.remedy
    );
}

fn blame_plaintext_client(finding: &mut Finding, hit: &Hit, hosts: &str) {
    let verb = if hit.clients.len() == 1 {
        "connects"
    } else {
        "connect"
    };
    finding.cause = format!("{hosts} {verb} without TLS");
    if let Some(seconds) = period_seconds(hit) {
        finding.cause += &format!(" every {seconds} s, probably to scrape metrics or check health");
    }
    finding.remedy = format!(
        "This member is working. Configure the client at {hosts} to use https:// and a client certificate."
    );
}

/// Returns the rounded time between the recent occurrences, if it is regular and too long for a retry.
fn period_seconds(hit: &Hit) -> Option<i128> {
    let pairs = hit.recent.windows(2);
    let gaps = pairs.map(|pair| (pair[1].duration_since(pair[0]).as_millis() + 500) / 1000);
    let (shortest, longest) = (gaps.clone().min()?, gaps.max()?);
    let is_regular = hit.recent.len() > 2 && longest - shortest <= 1;
    let is_retry = shortest < 5;
    (is_regular && !is_retry).then_some(shortest)
}
