// SPDX-License-Identifier: Apache-2.0

//! Fits a signature's remedy to the platform that the log shows.

use crate::catalogue::{Platform, Signature};

const REPAIR_COMMAND: &str = "kubectl etcd-replace";
const BY_HAND: &str = "This member runs in a StatefulSet or under an operator, which is not a \
    supported platform, so follow the procedure of its chart or operator. To replace a member while \
    the others have quorum, run `etcdctl member remove`, move its data directory aside, run \
    `etcdctl member add`, and start it with --initial-cluster-state=existing. Without a quorum, \
    restore a snapshot with `etcdutl snapshot restore`.";

/// What to do, and the command that does it.
pub(super) fn remedy(signature: &Signature, platform: Option<Platform>) -> (String, Option<&str>) {
    let (text, command) = (&signature.remedy, signature.command.as_deref());
    match platform {
        None | Some(Platform::Talos) => (text.clone(), command),
        Some(Platform::Rancher) => (
            signature.rancher_remedy.as_ref().unwrap_or(text).clone(),
            command,
        ),
        Some(Platform::Workload) => {
            let is_repair = |text: &str| text.contains(REPAIR_COMMAND);
            if !is_repair(text) && !command.is_some_and(is_repair) {
                return (text.clone(), command);
            }
            let kept = text
                .split_inclusive(". ")
                .filter(|sentence| !is_repair(sentence));
            let text = format!("{} {BY_HAND}", kept.collect::<String>().trim_end());
            (text.trim_start().to_owned(), None)
        }
    }
}
