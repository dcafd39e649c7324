// SPDX-License-Identifier: Apache-2.0

//! Adapts the catalogue's remedy for a known problem (a signature) to the platform and the cluster's state.

use super::types::{FurtherAdvice, LogDiagnosis};
use crate::catalogue::{NO_LEADER, NO_QUORUM, Platform, RemedyCommand, Signature};

const MANUAL_REPAIR: &str = "This member runs in a pod. For a StatefulSet, `kubectl etcd-health --namespace NAMESPACE` \
    prints the command that repairs it. Under an operator, follow the procedure of that operator.";
const MANUAL_RESTORE: &str =
    "Without a quorum, delete no volume claim, because a recovery needs the data.";

impl Signature {
    pub(super) fn advice(
        &self,
        platform: Option<Platform>,
    ) -> (String, FurtherAdvice, Option<&RemedyCommand>) {
        let (remedy, details) = match (platform, &self.rancher_remedy, &self.workload_remedy) {
            (Some(Platform::Rancher), Some(remedy), _) => (remedy, self.rancher_details.clone()),
            (Some(Platform::Workload), _, Some(remedy)) => (remedy, None),
            _ => (&self.remedy, self.details.clone()),
        };
        let mut further = FurtherAdvice {
            details,
            without_quorum: self.without_quorum.clone(),
        };
        let mut command = self.action.as_ref();
        // Without a namespace, these commands would act on the control plane's etcd.
        if platform == Some(Platform::Workload) {
            command.take_if(|it| {
                matches!(it, RemedyCommand::ReplaceMember | RemedyCommand::Replace(_))
            });
            if self.needs_new_data() || self.without_quorum.is_some() {
                further.details = Some(MANUAL_REPAIR.to_owned());
                further.without_quorum = Some(MANUAL_RESTORE.to_owned());
            }
        }
        (remedy.clone(), further, command)
    }

    /// Returns the remedy on `platform`, with all further advice.
    pub fn full_advice(&self, platform: Option<Platform>) -> String {
        let (remedy, further, _) = self.advice(platform);
        further.after(&remedy)
    }
}

impl FurtherAdvice {
    pub(super) fn after(&self, remedy: &str) -> String {
        let parts = self.details.iter().chain(&self.without_quorum);
        parts.fold(remedy.to_owned(), |text, part| text + " " + part)
    }
}

impl LogDiagnosis {
    /// Removes the advice for a lost quorum. Call it if the saved logs or etcdctl output show a leader.
    pub fn assume_leader(&mut self) {
        self.notes.retain(|note| !note.is_recovery);
        let current = self.others.iter_mut().chain(&mut self.symptoms);
        let minor_or_resolved = self.noted.iter_mut().chain(&mut self.earlier);
        for finding in current.chain(&mut self.cause).chain(minor_or_resolved) {
            finding.further.without_quorum = None;
            if [NO_QUORUM, NO_LEADER].contains(&finding.id.as_str()) {
                (finding.further.details, finding.command) = (None, None);
                finding.cause = "the member lost contact with the leader".to_owned();
                finding.remedy =
                    "Check the connections between this member and the others on port 2380."
                        .to_owned();
            }
        }
    }
}
