// SPDX-License-Identifier: Apache-2.0

use super::MemberLog;
use crate::diagnosis::{LogDiagnosis, report_text};

/// What `logs` prints. The worst member's fields are at the top level of the JSON, so that it has the
/// same shape for one member and for several.
#[derive(Debug, serde::Serialize)]
pub struct LogsReport<'m> {
    /// The member in the worst state.
    #[serde(flatten)]
    pub worst: &'m LogDiagnosis,
    members: &'m [MemberLog],
}

impl<'m> LogsReport<'m> {
    /// The report on `members`, which are sorted worst first. `None` if there are none.
    pub fn new(members: &'m [MemberLog]) -> Option<Self> {
        Some(Self {
            worst: &members.first()?.diagnosis,
            members,
        })
    }

    /// One section for each member.
    pub fn text(&self) -> String {
        let section = |log: &MemberLog| {
            let files = log.files.join(", ");
            match log.member.as_ref().filter(|_| self.members.len() > 1) {
                Some(member) => report_text(&log.diagnosis, &format!("{member} ({files})")),
                None => report_text(&log.diagnosis, &files),
            }
        };
        self.members
            .iter()
            .map(section)
            .collect::<Vec<_>>()
            .join("\n---\n\n")
    }
}
