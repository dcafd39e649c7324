// SPDX-License-Identifier: Apache-2.0

//! The manual steps printed for OpenShift, whose etcd operator manages the members.

use base::shell::quote;
use planner::Remedy;
use planner::script::chain;

use super::{MemberProcedures, Procedures, RepairContext};

pub(super) struct OpenShift;

impl Procedures for OpenShift {
    fn member_procedures(&self) -> Option<&dyn MemberProcedures> {
        Some(self)
    }

    fn raise_quota(&self, _: u64) -> String {
        "raise `spec.backendQuotaGiB` of the `etcd/cluster` object, if your release supports it"
            .to_owned()
    }

    fn extra_backup_items(&self) -> &'static str {
        "the static pod resources, which cluster-backup.sh saves"
    }

    fn recovery(&self) -> Option<(&'static str, Option<&'static str>)> {
        Some((
            "shut down the other control-plane nodes and restore the quorum on that member's node",
            Some("sudo -E /usr/local/bin/quorum-restore.sh"),
        ))
    }
}

impl MemberProcedures for OpenShift {
    fn replace_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let (broken, peer, suffix) = (&repair.broken, &repair.peer, &repair.suffix);
        let text = "OpenShift's etcd operator manages this member, so take a backup and run these \
                    commands. Newer releases also turn off the quorum guard and delete the member's \
                    secrets before the last one: see \"Replacing an unhealthy etcd member\" for your \
                    release.";
        let oc = oc(repair);
        let node = quote(broken.node);
        let on_node = |command: String| format!("{oc}debug node/{node} -- chroot /host {command}");
        let commands = [
            on_node(format!(
                "mv -T /etc/kubernetes/manifests/etcd-pod.yaml /var/lib/etcd-pod.yaml.{suffix}"
            )),
            format!(
                "{oc}rsh -n openshift-etcd etcd-{} etcdctl member remove {}",
                quote(peer.node),
                broken.entry.id
            ),
            on_node(format!(
                "mv -T /var/lib/etcd/member /var/lib/etcd-member.{suffix}"
            )),
            format!(
                r#"{oc}patch etcd cluster --type=merge -p '{{"spec":{{"forceRedeploymentReason":"replace-{}"}}}}'"#,
                broken.entry.id
            ),
        ];
        repair.replacement(text, [chain(commands)])
    }

    fn remove_member(&self, repair: &RepairContext<'_>) -> Remedy {
        let text = "Delete its Machine and its Node, so that the etcd operator removes the member.";
        let list_machines = oc(repair) + "get machines --namespace openshift-machine-api -o wide";
        repair.removal(text, [list_machines])
    }
}

/// Returns `oc` and the flags that select the cluster, which are the same as kubectl's.
fn oc(repair: &RepairContext<'_>) -> String {
    let kubectl = repair.view.commands().kubectl("");
    kubectl.replacen("kubectl", "oc", 1)
}
