// SPDX-License-Identifier: Apache-2.0

//! Builds the report of `kubectl etcd-health logs`: a conclusion for the cluster, then each member's section.

use std::fmt::Write as _;

use base::plugin::Plugin;
use base::table::{Align, draw};
use diagnosis::report::{Severity, Verdict as ClusterVerdict};
use diagnosis::rules::grouped;
use diagnosis::saved::{Conclusion, EtcdctlOutput, SavedState, conclude};
use etcd_logs::{
    Catalogue, LogDiagnosis, MemberLog, Note, Platform, Scan, Verdict, report_text, wrap,
};
use serde::Serialize;

#[derive(Debug, Serialize)]
pub struct Report {
    /// The worst member, with the verdict of the whole input. Its fields are at the top level of the
    /// JSON, so that the shape is the same for one member and for several.
    #[serde(flatten)]
    overall: LogDiagnosis,
    /// `None` for the log of a single member.
    pub cluster: Option<Conclusion>,
    pub members: Vec<MemberLog>,
    /// The files of a bundle that could not be read, each with the reason.
    pub unread: Vec<String>,
}

impl Report {
    /// Builds the report from logs, which must be sorted worst first, and saved etcdctl `outputs`.
    /// `is_bundle` says whether they come from a support bundle.
    pub(crate) fn new(
        catalogue: &Catalogue,
        mut members: Vec<MemberLog>,
        outputs: &[EtcdctlOutput],
        unread: Vec<String>,
        is_bundle: bool,
    ) -> Self {
        let cluster = conclude(&members, outputs);
        for log in &mut members {
            reconcile_with_cluster(catalogue, log, &cluster);
        }
        // etcdctl output in which every request failed does not count, because its flags may be at fault.
        let covers_cluster =
            is_bundle || members.len() != 1 || outputs.iter().any(EtcdctlOutput::reached_etcd);
        let cluster = covers_cluster.then_some(cluster);
        // `max_by_key` returns the last of equal elements, so reversing selects the first.
        let diagnoses = members.iter().map(|log| &log.diagnosis);
        let worst = diagnoses.rev().max_by_key(|diagnosis| diagnosis.verdict);
        // Without any log, start from a sound diagnosis, so that the cluster's verdict decides.
        let mut overall = worst.cloned().unwrap_or_else(|| LogDiagnosis {
            verdict: Verdict::Sound,
            notes: Vec::new(),
            ..catalogue.diagnose(&Scan::default())
        });
        if let Some(cluster) = &cluster {
            let mut findings = cluster.findings.iter();
            let has_warning = findings.any(|finding| finding.severity >= Severity::Warning);
            overall.verdict = overall.verdict.max(match cluster.verdict {
                ClusterVerdict::Degraded | ClusterVerdict::QuorumLost => Verdict::Damaged,
                _ if has_warning => Verdict::Warning,
                // An unknown state is ignored for individual log files, which need not cover every member.
                ClusterVerdict::Unknown if is_bundle || !outputs.is_empty() => Verdict::Unknown,
                _ if !unread.is_empty() => Verdict::Unknown,
                _ => Verdict::Sound,
            });
        }
        Self {
            overall,
            cluster,
            members,
            unread,
        }
    }

    pub fn exit_code(&self) -> u8 {
        self.overall.verdict.exit_code()
    }

    pub fn text(&self) -> String {
        let mut sections = Vec::new();
        if let Some(cluster) = &self.cluster {
            sections.push(conclusion_text(cluster, &self.unread));
        }
        for log in &self.members {
            let files = log.files.join(", ");
            let heading = match &log.member {
                Some(member) if self.cluster.is_some() => format!("{member} ({files})"),
                _ => files,
            };
            sections.push(report_text(&log.diagnosis, &heading));
        }
        sections.join("\n---\n\n")
    }
}

/// Corrects a member's section where the rest of the input contradicts its log.
fn reconcile_with_cluster(catalogue: &Catalogue, log: &mut MemberLog, cluster: &Conclusion) {
    if cluster.shows_leader {
        log.diagnosis.assume_leader();
    } else if cluster.verdict == ClusterVerdict::QuorumLost {
        catalogue.assume_lost_quorum(&mut log.diagnosis);
    }
    // The log ends with a working member, but the input as a whole does not show that it still works.
    if let Some(member) = cluster.members.iter().find(|it| it.is_writer_of(log))
        && log.is_working
        && member.state != SavedState::Working
    {
        log.diagnosis.verdict = log.diagnosis.verdict.max(Verdict::Unknown);
        log.diagnosis.notes.push(Note {
            text: format!(
                "This log may be outdated: {} {}. Get a newer log from its node:",
                member.name, member.detail
            ),
            command: match log.diagnosis.window.stats.platform {
                Some(Platform::Talos) => "talosctl --nodes NODE logs etcd".to_owned(),
                Some(Platform::K0s) => "journalctl -u k0scontroller".to_owned(),
                Some(Platform::Workload) => "kubectl logs POD".to_owned(),
                _ => Plugin::Health.line("--ssh USER@NODE"),
            },
            is_recovery: false,
        });
    }
}

fn conclusion_text(cluster: &Conclusion, unread: &[String]) -> String {
    let summary = wrap(&cluster.summary, "  ");
    let mut out = format!("cluster: {}\n{summary}\n", cluster.verdict);
    if !cluster.members.is_empty() {
        let rows = cluster.members.iter().map(|member| {
            let id = member
                .id
                .map_or_else(|| "(ID unknown)".to_owned(), |id| id.to_string());
            // Without its ID, a member's role is unknown.
            let role = if member.is_voter || member.id.is_none() {
                ""
            } else {
                " (not a voting member)"
            };
            let detail = format!("{}{role}", member.detail);
            [String::new(), member.name.clone(), id, detail]
        });
        let _ = writeln!(out, "\n{}", draw(&[0, 0, 16].map(Align::Left), 2, rows));
    }
    for group in grouped(&cluster.findings) {
        let finding = group.merged();
        let (severity, id, title) = (&finding.severity, &finding.id, &finding.title);
        let _ = writeln!(out, "\n{severity} [{id}] {}: {title}", group.subject());
        for evidence in &finding.evidence {
            let _ = writeln!(out, "  {}: {}", evidence.source, evidence.text);
        }
        let _ = writeln!(out, "\n{}", wrap(&finding.remedy.text, "  "));
    }
    if !unread.is_empty() {
        out.push_str("\nThese files could not be read, so a problem may be missing:\n");
        let _ = writeln!(out, "  {}", unread.join("\n  "));
    }
    if let Some(remedy) = &cluster.remedy {
        let commands = remedy.commands.join("\n    ");
        let _ = writeln!(out, "\n{}\n    {commands}", wrap(&remedy.text, ""));
    }
    out
}
