// SPDX-License-Identifier: Apache-2.0

//! Adds *complaints* to the merged findings: the lines that running members log about an unhealthy peer. They
//! only identify that peer, whose own log shows the cause, so they become evidence and not findings.

use etcd_logs::{Finding as LogFinding, RESTART_LOOP};

use super::{ClusterView, MemberView, rank};
use crate::report::{Evidence, Finding};
use crate::view::log_reading::shows_no_own_fault;

/// The most log lines of other members that one finding quotes. More would only repeat them.
const MAX_LINES: usize = 2;

/// Adds the healthy members' messages about an unhealthy member to its finding.
pub(super) fn attach_complaints(view: &ClusterView<'_>, findings: &mut [Finding]) {
    let members = view.listed().map(|(_, member)| member);
    let unhealthy = Vec::from_iter(members.filter(|member| !member.health.is_healthy()));
    let is_only_unhealthy = unhealthy.len() == 1;
    for member in &unhealthy {
        let subject = member.subject();
        // Merging has left the member one finding of such a rank, which is its main problem.
        let finding = findings
            .iter_mut()
            .find(|f| f.subject == subject && f.rank >= rank::SYMPTOM);
        let Some(finding) = finding else { continue };
        let mut lines = Vec::new();
        for witness in view.members.iter().filter(|it| it.subject() != subject) {
            // A member that answers counts as healthy here, so its connection errors are about its peers.
            let is_healthy = witness.observed.answered();
            let Some(log) = witness.log().filter(|_| is_healthy) else {
                continue;
            };
            let is_complaint =
                |it: &&LogFinding| shows_no_own_fault(it, is_healthy) && it.id != RESTART_LOOP;
            for complaint in log.all_findings().filter(is_complaint) {
                if is_about(complaint, member, is_only_unhealthy) {
                    finding.symptoms.push(complaint.into());
                    // A complaint can cover several peers, and its last line may be about another one.
                    let text = &complaint.last.text;
                    if complaint.peers.len() > 1 && !text.contains(&member.id().to_string()) {
                        continue;
                    }
                    lines.push(Evidence {
                        source: format!("log of {}", witness.label()),
                        text: text.clone(),
                    });
                }
            }
        }
        finding.evidence.extend(lines.into_iter().take(MAX_LINES));
    }
}

/// Whether the line names the member's id or address. A line that names no peer also counts if this
/// is the only unhealthy member.
fn is_about(complaint: &LogFinding, member: &MemberView<'_>, is_only_unhealthy: bool) -> bool {
    let id = member.observed.id().map(|id| id.to_string());
    let mentions_id =
        id.is_some_and(|id| complaint.peers.contains(&id) || complaint.last.text.contains(&id));
    let mentions_address = member.listed().is_some_and(|listed| {
        let urls = listed.peer_urls.iter().chain(&listed.client_urls);
        urls.filter_map(|url| url.split_once("://"))
            .any(|(_, address)| complaint.last.text.contains(address))
    });
    mentions_id || mentions_address || (is_only_unhealthy && complaint.peers.is_empty())
}
