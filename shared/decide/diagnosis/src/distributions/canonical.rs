// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for Canonical Kubernetes, which runs etcd as a service of the `k8s` snap.

use base::shell::{join, quote};
use model::ListedMember;
use planner::Remedy;
use planner::script::chain;

use super::{MemberProcedures, Procedures, RepairContext};

pub(super) struct Canonical;

impl Procedures for Canonical {
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        Some(self)
    }

    fn recovery(&self) -> Option<(&'static str, Option<&'static str>)> {
        Some(("follow its disaster recovery procedure", None))
    }
}

impl MemberProcedures for Canonical {
    /// Stops etcd, removes the member, sets its data aside, and joins it again under the same name.
    fn replace_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let RepairContext { broken, suffix, .. } = repair;
        let data = "/var/snap/k8s/common/var/lib/etcd/data/member";
        let arguments = "/var/snap/k8s/common/args/etcd";
        let ListedMember { id, name, .. } = broken.entry;
        let peer_urls = broken.entry.peer_urls.join(",");
        let pairs = repair.view.listed().flat_map(|(entry, _)| {
            let urls = entry.peer_urls.iter();
            urls.map(|url| format!("{}={url}", entry.name))
        });
        let cluster = format!("--initial-cluster={}", pairs.collect::<Vec<_>>().join(","));
        let text = "Canonical Kubernetes manages this member, so take a backup and run these commands. \
                    Do not use `k8s remove-node`, which deletes the node's data and certificates.";
        let commands = [
            broken.ssh("snap stop --disable k8s.etcd"),
            repair.etcdctl(&format!("member remove {id}")),
            broken.ssh(&format!("mv -T {data} {data}.{suffix}")),
            // Insert the two flags for joining at the top of the file, and delete their old lines.
            broken.ssh(&format!(
                "sed -i.{suffix} -e {} -e '1i --initial-cluster-state=existing' \
                 -e /^--initial-cluster=/d -e /^--initial-cluster-state=/d {arguments}",
                quote(&format!("1i {cluster}"))
            )),
            repair.etcdctl(&join(["member", "add", name, "--peer-urls", &peer_urls])),
            broken.ssh("snap start --enable k8s.etcd"),
        ];
        repair.replacement(text, [chain(commands)])
    }

    fn remove_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let text = "Remove the node through a healthy one, which also deletes the node's data if it is \
                    reachable.";
        let remove = format!("k8s remove-node --force {}", quote(repair.broken.node));
        repair.removal(text, [repair.peer.ssh(&remove)])
    }
}
