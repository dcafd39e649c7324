// SPDX-License-Identifier: Apache-2.0
//! Builds the plan summary and the final report of a defragmentation.

use base::human::{human_bytes, pluralize};
use diagnosis::quota::SUGGESTED_MAX_BYTES;
use diagnosis::view::{MemberView, labels};
use engine::journal::Outcome;
use engine::{Report, StepId, Summary, Table};
use node::quota::QuotaChange;
use serde_json::json;

use super::Defrag;
use crate::steps::ClusterOperation as _;

pub(super) fn format_size(bytes: u64) -> String {
    human_bytes(bytes.cast_signed())
}

impl Defrag {
    pub(super) fn describe_plan(&self) -> Summary {
        let (view, cluster) = (self.view(), self.context.run().cluster);
        let selected =
            |member: &MemberView<'_>| self.members.iter().find(|other| other.id == member.id());
        let reclaimable_bytes = |member: &MemberView<'_>| {
            member
                .database_bytes()
                .saturating_sub(member.bytes_in_use())
        };
        let row = |member: &MemberView<'_>| {
            if member.observed.status.value().is_none() {
                return [member.label(), "unknown", "unknown", "unknown", "-"]
                    .map(str::to_owned)
                    .into();
            }
            // The gain and the pause depend on how much the compaction discards.
            let (gain_prefix, pause_prefix) = if self.had_alarm {
                ("at least ", "up to")
            } else {
                ("", "about")
            };
            let restarts = self
                .quota
                .members
                .iter()
                .any(|voter| voter.id == member.id());
            let pause = selected(member).map(|_| {
                format!(
                    "{pause_prefix} {} s",
                    member.expected_defrag_pause().as_secs()
                )
            });
            vec![
                member.label().to_owned(),
                format_size(member.database_bytes()),
                member
                    .quota_bytes()
                    .map_or_else(|| "-".to_owned(), format_size),
                format!("{gain_prefix}{}", format_size(reclaimable_bytes(member))),
                pause.unwrap_or_else(|| if restarts { "a restart" } else { "skipped" }.to_owned()),
            ]
        };
        let detail = |member: &MemberView<'_>| {
            let known = |value: u64| member.observed.status.value().map(|_| value);
            json!({
                "name": member.label(),
                "id": member.id(),
                "is_selected": selected(member).is_some(),
                "size_bytes": known(member.database_bytes()),
                "quota_bytes": member.quota_bytes(),
                "expected_gain_bytes": known(reclaimable_bytes(member)),
                "expected_pause_seconds": known(member.expected_defrag_pause().as_secs()),
                "disk_free_bytes": selected(member).and_then(|member| member.space.free_bytes),
            })
        };
        // The names of the selected members that meet a condition, or `None` if there are none.
        let selected_names = |is_wanted: &dyn Fn(&MemberView<'_>) -> bool| {
            Some(labels(
                view.voters()
                    .filter(|m| selected(m).is_some() && is_wanted(m)),
            ))
            .filter(|names| !names.is_empty())
        };
        let has_selection = selected_names(&|_| true).is_some();
        let refusals = self.refusals();
        let notes = [
            (!self.has_work() && refusals.is_empty()).then(|| "There is nothing worth reclaiming, so nothing is changed. A member is defragmented if its database takes at least 100 MB and over 45% is free. A tenth is enough if you name the member, or if it has reached 80% of its quota.".to_owned()),
            (has_selection && view.quorum.voters < 3 && self.quota.members.is_empty()).then(|| "With fewer than three voting members, the cluster serves nothing during each pause.".to_owned()),
            (has_selection && self.uses_etcdctl()).then(|| "No snapshot is taken and no lock is held in etcd, because only the pods' etcdctl can reach the members. To get a snapshot, add `--ssh` or a client certificate.".to_owned()),
            selected_names(&|member| member.defrag_may_outlast_probe()).map(|names| format!(
                "On a slow disk, the pause of {names} may outlast a liveness probe, and the kubelet would \
                 then restart it. In that case, stop the member and use `etcdutl defrag`, or replace it."
            )),
            selected_names(&|member| view.defrag_may_stop_k3s(member)).map(|names| format!(
                "On a slow disk, the pause of {names} may exceed ten seconds. k3s then loses its \
                 controllers' leases and exits together with its etcd. In that case, stop k3s and use \
                 `etcdutl defrag`."
            )),
            view.remaining_size_warning().filter(|_| !self.has_work() && refusals.is_empty()),
            selected_names(&|member| selected(member).is_some_and(|member| member.space.free_bytes.is_none())).map(|names| format!(
                "The free disk space of {names} was not checked, because that needs access to the node, \
                 as with `--ssh` or `--docker-host`. Each needs space for a second copy of its data."
            )),
        ];
        Summary {
            schema: "kubectl-etcd/defrag-plan/v1",
            cluster_id: self.observation.cluster_id,
            title: match cluster.as_str() {
                "" => String::new(),
                id if !self.quota.members.is_empty() => format!(
                    "raise the quota of cluster {id} to {}",
                    format_size(self.quota.bytes)
                ),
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
            details: json!({ "has_alarm": self.had_alarm, "new_quota_bytes": self.new_quota(), "members": view.voters().map(detail).collect::<Vec<_>>() }),
            notes: notes
                .into_iter()
                .flatten()
                .chain(self.quota_notes())
                .collect(),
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
                    format_size(member.database_bytes),
                    format_size(after)
                ),
            ));
            members.push(
                json!({ "name": member.name, "bytes_before": member.database_bytes, "bytes_after": after }),
            );
        }
        report.subject = pluralize(self.members.len() as u64, "member");
        report.result = "etcd accepts writes".to_owned();
        match &self.not_compared_reason {
            None if view.quorum.voters > 1 => {
                report.result += ", and all members hold the same data"
            }
            None => {}
            Some(why) => report
                .warnings
                .push(format!("the members' data could not be compared: {why}")),
        }
        report.warnings.extend(view.remaining_size_warning());
        if self.uses_etcdctl() {
            report.warnings.push(
                "no snapshot was taken, because only the pods' etcdctl could reach the members"
                    .to_owned(),
            );
        }
        report.facts.extend(
            self.contents
                .iter()
                .map(|contents| ("before", contents.text.clone())),
        );
        if !self.quota.changes.is_empty() {
            self.describe_quota(&mut report);
        }
        report.details = json!({
            "members": members,
            "is_data_compared": self.not_compared_reason.is_none(),
            "contents": self.contents,
            "new_quota_bytes": self.new_quota(),
        });
        report
    }

    fn new_quota(&self) -> Option<u64> {
        (!self.quota.members.is_empty()).then_some(self.quota.bytes)
    }

    fn quota_notes(&self) -> Vec<String> {
        let (view, bytes) = (self.view(), self.quota.bytes);
        if self.quota.members.is_empty() {
            let is_known = bytes > 0 && view.quorum.healthy_voters > 0;
            return Vec::from_iter(
                is_known
                    .then(|| format!("Every voter already has a quota of {}.", format_size(bytes))),
            );
        }
        let unknown_memory = self
            .checked_changes
            .iter()
            .filter(|checked| checked.capacity.memory_available_bytes.is_none());
        let unknown_memory =
            labels(unknown_memory.filter_map(|checked| view.member(checked.change.member.id)));
        let learners = labels(
            view.members
                .iter()
                .filter(|member| member.observed.is_learner()),
        );
        let notes = [
            (view.quorum.voters < 3).then(|| "With fewer than three voting members, the cluster serves nothing during each pause or restart.".to_owned()),
            (bytes > SUGGESTED_MAX_BYTES).then(|| "etcd recommends at most 8 GiB. A larger database takes longer to start, to copy and to defragment.".to_owned()),
            (!unknown_memory.is_empty()).then(|| format!("The available memory of {unknown_memory} could not be read.")),
            (!learners.is_empty()).then(|| format!("The quota of a learner is not changed. Repeat this command after the promotion of {learners}.")),
        ];
        notes.into_iter().flatten().collect()
    }

    fn describe_quota(&self, report: &mut Report) {
        let (view, bytes) = (self.view(), self.quota.bytes);
        report.outcome = Outcome::Raised;
        let gone = self
            .quota
            .members
            .iter()
            .filter(|voter| self.was_removed(voter.id));
        report.warnings.extend(gone.map(|voter| {
            format!(
                "{} has left the cluster since the run began",
                voter.target.name
            )
        }));
        let done_steps = self.context.run().done;
        if done_steps.iter().all(|(id, _)| *id != StepId::Defragment) {
            report.facts.retain(|(label, _)| *label != "size");
        }
        report.subject = format!("the quota to {}", format_size(bytes));
        let mut persistence_advice = view.quota_persistence_note(bytes);
        let (mut cleanups, mut has_drop_in) = (Vec::new(), false);
        for done in &self.quota.changes {
            let name = &done.member.target.name;
            report
                .facts
                .push(("quota", format!("{name} in {}", done.change.location())));
            match &done.change {
                // The only file that a quota change creates is a systemd drop-in.
                QuotaChange::File(edit) => has_drop_in |= edit.before.is_none(),
                QuotaChange::Container { .. } => {
                    cleanups.push(self.context.options.cleanup_command(name))
                }
            }
        }
        if has_drop_in {
            persistence_advice += " Remove the new drop-in when you do, because etcd does not start if both a flag and a variable set the quota.";
        }
        let paragraph = |text: &str, commands: &[String]| {
            commands
                .iter()
                .fold(text.to_owned(), |text, it| format!("{text}\n  $ {it}"))
        };
        let next = view.after_raising_quota(self.contents.as_ref());
        report.next = vec![persistence_advice, paragraph(&next.text, &next.commands)];
        if !cleanups.is_empty() {
            report.next.push(paragraph(
                "The old containers are stopped. Do not start them. To remove them:",
                &cleanups,
            ));
        }
    }
}
