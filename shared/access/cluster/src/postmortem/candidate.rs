// SPDX-License-Identifier: Apache-2.0

//! Selects the crashed members whose data files are worth checking.

use diagnosis::report::{Assessment, Finding, Subject};
use model::{MemberId, MemberObservation, ProcessObservation, ProcessState};

/// A crashed member whose files may explain a finding.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    /// The index of the finding in the assessment.
    pub(super) finding_index: usize,
    pub(super) member_id: Option<MemberId>,
    pub(super) process: ProcessObservation,
}

/// Returns the stopped or crash-looping members whose logs report damaged files.
pub(super) fn candidates(assessment: &Assessment) -> Vec<Candidate> {
    let members = assessment.observation.members.iter();
    members
        .filter(|member| !member.answered())
        .filter_map(|member| candidate(member, &assessment.findings))
        .collect()
}

fn candidate(member: &MemberObservation, findings: &[Finding]) -> Option<Candidate> {
    let process = member.process.as_ref()?;
    let has_crashed = match process.state {
        ProcessState::Exited | ProcessState::Restarting => true,
        // A crash loop can be observed during one of its short runs.
        ProcessState::Running => process.restart_count.is_some_and(|count| count > 0),
        ProcessState::Paused | ProcessState::Created | ProcessState::Unknown => false,
    };
    let subject = Subject::Member {
        id: member.id(),
        name: member.label.clone(),
    };
    let finding_index = findings
        .iter()
        .position(|finding| finding.subject == subject && finding.reports_damaged_files())?;
    has_crashed.then(|| Candidate {
        finding_index,
        member_id: member.id(),
        process: process.clone(),
    })
}
