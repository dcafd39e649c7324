// SPDX-License-Identifier: Apache-2.0

//! What the plan and the report say about a defragmentation.

use base::human::{counted, human_bytes};
use diagnosis::view::{MemberView, labels};
use engine::journal::Outcome;
use engine::{Report, Summary, Table};
use serde_json::json;

use super::Defrag;
use crate::steps::OnCluster as _;

pub(super) fn size(bytes: u64) -> String {
    human_bytes(bytes.cast_signed())
}

impl Defrag {
    pub(super) fn describe_plan(&self) -> Summary {
        let (view, cluster) = (self.view(), self.context.run().cluster);
        let selected =
            |member: &MemberView<'_>| self.members.iter().find(|it| it.id == member.id());
        let gain = |member: &MemberView<'_>| {
            member
                .database_bytes()
                .saturating_sub(member.bytes_in_use())
        };
        let row = |member: &MemberView<'_>| {
            if member.seen.status.value().is_none() {
                return [member.label(), "unknown", "unknown", "unknown", "-"]
                    .map(str::to_owned)
                    .into();
            }
            // The gain and the pause depend on how much the compaction discards.
            let (more, less) = if self.had_alarm {
                ("at least ", "up to")
            } else {
                ("", "about")
            };
            let pause = selected(member)
                .map(|_| format!("{less} {} s", member.expected_defrag_pause().as_secs()));
            vec![
                member.label().to_owned(),
                size(member.database_bytes()),
                member.quota_bytes().map_or_else(|| "-".to_owned(), size),
                format!("{more}{}", size(gain(member))),
                pause.unwrap_or_else(|| "skipped".to_owned()),
            ]
        };
        let detail = |member: &MemberView<'_>| {
            let known = |value: u64| member.seen.status.value().map(|_| value);
            json!({
                "name": member.label(),
                "id": member.id(),
                "is_selected": selected(member).is_some(),
                "size_bytes": known(member.database_bytes()),
                "quota_bytes": member.quota_bytes(),
                "expected_gain_bytes": known(gain(member)),
                "expected_pause_seconds": known(member.expected_defrag_pause().as_secs()),
                "disk_free_bytes": selected(member).and_then(|it| it.space.free_bytes),
            })
        };
        let among = |is_wanted: &dyn Fn(&MemberView<'_>) -> bool| {
            Some(labels(
                view.voters()
                    .filter(|m| selected(m).is_some() && is_wanted(m)),
            ))
            .filter(|names| !names.is_empty())
        };
        let refusals = self.refusals();
        let notes = [
            (!self.has_work() && refusals.is_empty()).then(|| "There is nothing worth reclaiming, so nothing is changed.".to_owned()),
            among(&|_| view.quorum.voters < 3).map(|_| "With fewer than three voting members, the cluster serves nothing during each pause.".to_owned()),
            among(&|_| self.uses_etcdctl()).map(|_| "No snapshot is taken and no lock is held in etcd, because only the pods' etcdctl can reach the members. To get a snapshot, add `--ssh` or a client certificate.".to_owned()),
            among(&|member| member.defrag_may_outlast_probe()).map(|names| format!(
                "On a slow disk, the pause of {names} may outlast a liveness probe, and the kubelet would \
                 then restart it. In that case, stop the member and use `etcdutl defrag`, or replace it."
            )),
            among(&|member| view.defrag_may_stop_k3s(member)).map(|names| format!(
                "On a slow disk, the pause of {names} may exceed ten seconds. k3s then loses its \
                 controllers' leases and exits together with its etcd. In that case, stop k3s and use \
                 `etcdutl defrag`."
            )),
            view.left_by_defrag().filter(|_| !self.has_work() && refusals.is_empty()),
            among(&|member| selected(member).is_some_and(|it| it.space.free_bytes.is_none())).map(|names| format!(
                "The free disk space of {names} was not checked, because that needs access to the node, \
                 as with `--ssh` or `--docker-host`. Each needs space for a second copy of its data."
            )),
        ];
        Summary {
            schema: "kubectl-etcd/defrag-plan/v1",
            cluster_id: self.observation.cluster_id,
            title: match cluster.as_str() {
                "" => String::new(),
                id => format!("defragment cluster {id}"),
            },
            confirmation: cluster,
            facts: Vec::from_iter(
                self.had_alarm
                    .then(|| ("alarm", "NOSPACE, so etcd rejects writes".to_owned())),
            ),
            table: Table {
                columns: &["MEMBER", "SIZE", "QUOTA", "GAIN", "PAUSE"],
                rows: view.voters().map(row).collect(),
            },
            details: json!({ "has_alarm": self.had_alarm, "members": view.voters().map(detail).collect::<Vec<_>>() }),
            notes: notes.into_iter().flatten().collect(),
            refusals,
        }
    }

    pub(super) fn describe_result(&self) -> Report {
        let view = self.view();
        let mut report = Report::new(
            &self.context,
            "kubectl-etcd/defrag-report/v1",
            Outcome::Defragmented,
        );
        let mut members = Vec::new();
        for member in &self.members {
            let after = view.member(member.id).map_or(0, MemberView::database_bytes);
            report.facts.push((
                "size",
                format!(
                    "{} from {} to {}",
                    member.name,
                    size(member.bytes),
                    size(after)
                ),
            ));
            members.push(
                json!({ "name": member.name, "bytes_before": member.bytes, "bytes_after": after }),
            );
        }
        report.subject = counted(self.members.len() as u64, "member");
        report.result = "etcd accepts writes".to_owned();
        match &self.not_compared {
            None if view.quorum.voters > 1 => {
                report.result += ", and all members hold the same data"
            }
            None => {}
            Some(why) => report
                .warnings
                .push(format!("the members' data could not be compared: {why}")),
        }
        report.warnings.extend(view.left_by_defrag());
        if self.uses_etcdctl() {
            report.warnings.push(
                "no snapshot was taken, because only the pods' etcdctl could reach the members"
                    .to_owned(),
            );
        }
        report.details =
            json!({ "members": members, "is_data_compared": self.not_compared.is_none() });
        report
    }
}
