// SPDX-License-Identifier: Apache-2.0
//! Builds the plan summary and the final report of a defragmentation, which can also raise the quota.

use base::human::{human_bytes, pluralize};
use diagnosis::quota::SUGGESTED_MAX_BYTES;
use diagnosis::view::{MemberView, labels};
use engine::journal::Outcome;
use engine::{Report, StepId, Summary, Table};
use member_manager::quota::QuotaChange;
use serde_json::json;

use super::Defrag;
use super::operation::SelectedMember;
use crate::steps::ClusterOperation as _;

pub(super) fn format_size(bytes: u64) -> String {
    human_bytes(bytes.cast_signed())
}

fn reclaimable_bytes(member: &MemberView<'_>) -> u64 {
    member
        .database_bytes()
        .saturating_sub(member.bytes_in_use())
}

impl Defrag {
    pub(super) fn describe_plan(&self) -> Summary {
        let (view, cluster) = (self.context.view(), self.context.run().cluster);
        let refusals = self.refusals();
        let members = Vec::from_iter(view.voters().map(|member| {
            let if_responding = |value: u64| member.observed.status.value().map(|_| value);
            json!({
                "name": member.label(),
                "id": member.id(),
                "is_selected": self.find_selected(member).is_some(),
                "size_bytes": if_responding(member.database_bytes()),
                "quota_bytes": member.quota_bytes(),
                "expected_gain_bytes": if_responding(reclaimable_bytes(member)),
                "expected_pause_seconds": if_responding(member.expected_defrag_pause().as_secs()),
                "disk_free_bytes": self.free_bytes(member),
            })
        }));
        let alarm = ("alarm", "NOSPACE, so etcd rejects writes".to_owned());
        Summary {
            differences: Vec::new(),
            schema: "kubectl-etcd/defrag-plan/v1",
            cluster_id: self.context.observation.cluster_id,
            title: match cluster.as_str() {
                "" => String::new(), // The cluster id is unknown.
                id if self.raises_quota() => format!(
                    "raise the quota of cluster {id} to {}",
                    format_size(self.quota.bytes)
                ),
                id => format!("defragment cluster {id}"),
            },
            confirmation: cluster,
            facts: Vec::from_iter(self.had_alarm.then_some(alarm)),
            table: Table {
                columns: &["MEMBER", "SIZE", "QUOTA", "GAIN", "PAUSE"],
                rows: view.voters().map(|member| self.plan_row(member)).collect(),
            },
            details: json!({ "has_alarm": self.had_alarm, "new_quota_bytes": self.raised_quota(), "members": members }),
            notes: [self.defrag_notes(!refusals.is_empty()), self.quota_notes()].concat(),
            refusals,
        }
    }

    /// Returns the member's measurements if it is to be defragmented.
    fn find_selected(&self, member: &MemberView<'_>) -> Option<&SelectedMember> {
        self.selected.iter().find(|other| other.id == member.id())
    }

    fn free_bytes(&self, member: &MemberView<'_>) -> Option<u64> {
        self.find_selected(member)?.space.free_bytes
    }

    fn plan_row(&self, member: &MemberView<'_>) -> Vec<String> {
        if member.observed.status.value().is_none() {
            return [member.label(), "unknown", "unknown", "unknown", "-"]
                .map(str::to_owned)
                .into();
        }
        // A NOSPACE alarm leads to a compaction first, which may free more and shorten the pause.
        let gain_prefix = if self.had_alarm { "at least " } else { "" };
        let pause_prefix = if self.had_alarm { "up to" } else { "about" };
        let seconds = member.expected_defrag_pause().as_secs();
        let pause = match self.find_selected(member) {
            Some(_) => format!("{pause_prefix} {seconds} s"),
            None if self.quota.includes(member.id()) => "a restart".to_owned(),
            None => "skipped".to_owned(),
        };
        let quota = member.quota_bytes();
        vec![
            member.label().to_owned(),
            format_size(member.database_bytes()),
            quota.map_or_else(|| "-".to_owned(), format_size),
            format!("{gain_prefix}{}", format_size(reclaimable_bytes(member))),
            pause,
        ]
    }

    /// Lists the plan's notes on risks and skipped safeguards. A "pause" is the time in which a
    /// member serves nothing because it is being defragmented.
    fn defrag_notes(&self, is_refused: bool) -> Vec<String> {
        let view = self.context.view();
        let selected_names = |is_wanted: &dyn Fn(&MemberView<'_>) -> bool| {
            let members = view.voters().filter(|m| self.find_selected(m).is_some());
            Some(labels(members.filter(|m| is_wanted(m)))).filter(|names| !names.is_empty())
        };
        let has_selection = selected_names(&|_| true).is_some();
        let has_nothing_to_do = !self.has_work() && !is_refused;
        let mut notes = Vec::new();
        if has_nothing_to_do {
            notes.push("There is nothing worth reclaiming, so nothing is changed. A member is defragmented if its database takes at least 100 MB and over 45% is free. A tenth is enough if you name the member, or if it has reached 80% of its quota.".to_owned());
        }
        if has_selection && view.quorum.voters < 3 && !self.raises_quota() {
            notes.push("With fewer than three voting members, the cluster serves nothing during each pause.".to_owned());
        }
        if has_selection && self.uses_talosctl() {
            notes.push("Only talosctl reaches the members, so no lock is held, no old revision is discarded, the leader is not moved and the data is not compared.".to_owned());
        }
        if has_selection && self.uses_etcdctl() {
            notes.push("No snapshot is taken and no lock is held in etcd, because only the pods' etcdctl can reach the members. To get a snapshot, add `--ssh` or a client certificate.".to_owned());
        }
        if let Some(names) = selected_names(&|member| member.defrag_may_outlast_probe()) {
            notes.push(format!(
                "On a slow disk, the pause of {names} may outlast a liveness probe, and the kubelet would \
                 then restart it. In that case, stop the member and use `etcdutl defrag`, or replace it."
            ));
        }
        if view.has_nospace_alarm()
            && view
                .observation
                .distribution()
                .is_some_and(|it| it.writes_to_start())
        {
            notes.push("During the alarm, the servers restart etcd every few minutes, which can interrupt this run. In that \
                 case, raise the quota first, as `kubectl etcd-health --ssh USER@SERVER` describes.".to_owned());
        }
        if let Some(names) = selected_names(&|member| view.defrag_may_stop_k3s(member)) {
            notes.push(format!(
                "On a slow disk, the pause of {names} may exceed ten seconds. k3s then loses its \
                 controllers' leases and exits together with its etcd. In that case, stop k3s and use \
                 `etcdutl defrag`."
            ));
        }
        if self.had_alarm
            && !self.raises_quota()
            && let Some(names) =
                selected_names(&|member| member.stays_full(/* live_share */ 1.0))
        {
            notes.push(format!(
                "The data in use on {names} fills 90% of the quota or more. GAIN omits the history \
                 that the compaction discards. If that frees too little, the alarm stays, and the run \
                 says how to raise the quota."
            ));
        }
        if has_nothing_to_do {
            notes.extend(view.remaining_size_warning());
        }
        if let Some(names) = selected_names(&|member| self.free_bytes(member).is_none()) {
            notes.push(format!(
                "The free disk space of {names} was not checked, because that needs access to the node, \
                 as with `--ssh` or `--docker-host`. Each needs space for a second copy of its data."
            ));
        }
        notes
    }

    pub(super) fn describe_result(&self) -> Report {
        let view = self.context.view();
        let schema = "kubectl-etcd/defrag-report/v1";
        let mut report = Report::new(&self.context, schema, Outcome::Defragmented);
        let mut members = Vec::new();
        for member in &self.selected {
            let after = view.member(member.id).map_or(0, MemberView::database_bytes);
            let (name, before) = (&member.name, member.database_bytes);
            let sizes = format!("from {} to {}", format_size(before), format_size(after));
            report.facts.push(("size", format!("{name} {sizes}")));
            members.push(json!({ "name": name, "bytes_before": before, "bytes_after": after }));
        }
        report.subject = pluralize(self.selected.len() as u64, "member");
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
        if !self.quota.changes.is_empty() {
            self.describe_quota(&mut report);
        }
        report.details = json!({
            "members": members,
            "is_data_compared": self.not_compared_reason.is_none(),
            "contents": self.contents,
            "new_quota_bytes": self.raised_quota(),
        });
        report
    }

    fn raised_quota(&self) -> Option<u64> {
        self.raises_quota().then_some(self.quota.bytes)
    }

    fn quota_notes(&self) -> Vec<String> {
        let (view, bytes) = (self.context.view(), self.quota.bytes);
        if !self.raises_quota() {
            // A quota was requested, but no voter needs the change.
            let all_have_quota = self.quota.new_quota().is_some() && view.quorum.healthy_voters > 0;
            let note = format!("Every voter already has a quota of {}.", format_size(bytes));
            return Vec::from_iter(all_have_quota.then_some(note));
        }
        let changes = self.checked_changes.iter();
        let unmeasured =
            changes.filter(|checked| checked.capacity.memory_available_bytes.is_none());
        let unknown_memory =
            labels(unmeasured.filter_map(|checked| view.member(checked.change.member.id)));
        let learners = labels(view.members.iter().filter(|m| m.observed.is_learner()));
        let notes = [
            (view.quorum.voters < 3).then(|| "With fewer than three voting members, the cluster serves nothing during each pause or restart.".to_owned()),
            (bytes > SUGGESTED_MAX_BYTES).then(|| "etcd recommends at most 8 GiB. A larger database takes longer to start, to copy and to defragment.".to_owned()),
            (!unknown_memory.is_empty()).then(|| format!("The available memory of {unknown_memory} could not be read.")),
            (!learners.is_empty()).then(|| format!("The quota of a learner is not changed. Repeat this command after the promotion of {learners}.")),
        ];
        notes.into_iter().flatten().collect()
    }

    /// Turns `report` into that of a quota change: where each quota is set, and what to do next.
    fn describe_quota(&self, report: &mut Report) {
        let (view, bytes) = (self.context.view(), self.quota.bytes);
        report.outcome = Outcome::Raised;
        for voter in self.quota.members.iter().filter(|v| self.was_removed(v.id)) {
            let name = &voter.target.name;
            let warning = format!(
                "{name} has left the cluster since the run began. If it was replaced, the new member may have the \
                 old quota. To raise that too, run:\n  {}",
                view.quota_command(bytes)
            );
            report.warnings.push(warning);
        }
        let done_steps = self.context.run().done;
        if done_steps.iter().all(|(id, _)| *id != StepId::Defragment) {
            report.facts.retain(|(label, _)| *label != "size");
        }
        report.subject = format!("the quota to {}", format_size(bytes));
        let mut persistence_advice = view.quota_persistence_note(bytes);
        let (mut cleanups, mut has_drop_in) = (Vec::new(), false);
        for applied in &self.quota.changes {
            let name = &applied.member.target.name;
            let location = format!("{name} in {}", applied.change.location());
            report.facts.push(("quota", location));
            match &applied.change {
                // The only file that a quota change creates is a systemd drop-in.
                QuotaChange::File(edit) => has_drop_in |= edit.before.is_none(),
                QuotaChange::Container { .. } => {
                    cleanups.push(self.context.options.cleanup_command(name))
                }
            }
        }
        if has_drop_in {
            // The advice so far is to set the quota in the cluster's own configuration.
            persistence_advice += " Remove the new drop-in when you do, because etcd does not start if both a flag and a variable set the quota.";
        }
        let paragraph = |text: &str, commands: &[String]| {
            let lines = commands.iter().map(|command| format!("\n  $ {command}"));
            format!("{text}{}", String::from_iter(lines))
        };
        let next = view.after_raising_quota(self.contents.as_ref());
        report.next = vec![
            persistence_advice,
            paragraph(
                &next.text,
                &Vec::from_iter(next.commands.into_iter().map(String::from)),
            ),
        ];
        if !cleanups.is_empty() {
            report.next.push(paragraph(
                "The old containers are stopped. Do not start them. To remove them:",
                &cleanups,
            ));
        }
    }
}
