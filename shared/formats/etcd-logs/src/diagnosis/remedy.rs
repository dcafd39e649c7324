// SPDX-License-Identifier: Apache-2.0

//! Adapts the catalogue's remedy for a known problem (a signature) to the platform and the cluster's state.
//! A remedy is prose, so advice that does not apply is removed sentence by sentence.

use super::types::LogDiagnosis;
use crate::catalogue::{NO_LEADER, NO_QUORUM, Platform, Signature};

const REPAIR_COMMAND: &str = "kubectl etcd-replace";
const MANUAL_REPAIR: &str = "This member runs in a StatefulSet or under an operator, which is not a \
    supported platform, so follow the procedure of its chart or operator. To replace a member while \
    the others have quorum, run `etcdctl member remove`, move its data directory aside, run \
    `etcdctl member add`, and start it with --initial-cluster-state=existing. Without a quorum, \
    restore a snapshot with `etcdutl snapshot restore`.";

/// Returns the advice and its command.
pub(super) fn remedy(signature: &Signature, platform: Option<Platform>) -> (String, Option<&str>) {
    let (text, command) = (&signature.remedy, signature.command.as_deref());
    match platform {
        None | Some(Platform::Talos) => (text.clone(), command),
        Some(Platform::Rancher) => {
            let text = signature.rancher_remedy.as_ref().unwrap_or(text);
            (text.clone(), command)
        }
        Some(Platform::Workload) => {
            // The plugin cannot repair the pods of a StatefulSet or an operator, so drop the sentences that
            // advise it. If they advised a replacement or a recovery, describe the manual procedure instead.
            let mentions_plugin = |text: &&str| text.contains(REPAIR_COMMAND);
            let (plugin_sentences, other_sentences): (Vec<_>, Vec<_>) =
                text.split_inclusive(". ").partition(mentions_plugin);
            let mut text = other_sentences.concat().trim_end().to_owned();
            let rebuilds_member =
                |text: &str| text.contains("replace node") || text.contains("replace recover");
            let mut plugin_advice = plugin_sentences.into_iter().chain(command);
            if plugin_advice.any(rebuilds_member) {
                text = format!("{text} {MANUAL_REPAIR}").trim_start().to_owned();
            }
            (text, command.filter(|command| !mentions_plugin(command)))
        }
    }
}

impl LogDiagnosis {
    /// Removes the advice for a lost quorum. Call it if the saved logs or etcdctl output show a leader.
    pub fn assume_leader(&mut self) {
        let is_recovery =
            |text: &str| text.contains("replace recover") || text.contains("Without a quorum");
        self.notes.retain(|note| !is_recovery(&note.command));
        let current = self.others.iter_mut().chain(&mut self.symptoms);
        let minor_or_resolved = self.noted.iter_mut().chain(&mut self.earlier);
        for finding in current.chain(&mut self.cause).chain(minor_or_resolved) {
            finding.command.take_if(|command| is_recovery(command));
            if [NO_QUORUM, NO_LEADER].contains(&finding.id.as_str()) {
                finding.cause = "the member lost contact with the leader".to_owned();
                finding.remedy =
                    "Check the connections between this member and the others on port 2380."
                        .to_owned();
            }
            let sentences = finding.remedy.split_inclusive(". ");
            let other_sentences: String = sentences.filter(|it| !is_recovery(it)).collect();
            finding.remedy = other_sentences.trim_end().to_owned();
        }
    }
}
