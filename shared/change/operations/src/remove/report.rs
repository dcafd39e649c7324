// SPDX-License-Identifier: Apache-2.0

//! Builds the plan summary and the final report of a removal. A `candidate` is the member to remove with a
//! view of its cluster, and its `survivors` are the other voters that are healthy.

use base::human::pluralize;
use diagnosis::blockers::MachineAccess;
use diagnosis::view::{labels, tolerance};
use engine::journal::Outcome;
use engine::{Report, Summary};
use serde_json::json;

use super::Removal;
use crate::steps::ClusterOperation as _;

impl Removal {
    pub(super) fn describe_plan(&self) -> Summary {
        let (run, candidate, node) = (self.context.run(), self.candidate(), &self.state.node);
        let (name, member) = (&run.member, candidate.member());
        let healthy = candidate.survivors().count();
        let voters = candidate.other_voters().count();
        let (now, after) = (candidate.view.quorum.tolerance, tolerance(healthy, voters));
        let status = match member {
            None => "it is not in the member list",
            Some(it) if candidate.view.has_wrong_data(it.id()) => {
                "its data is corrupt or differs from the other members'"
            }
            Some(it) => it.health.reason().unwrap_or("it is healthy"),
        };
        let mut facts = vec![("state", status.to_owned())];
        let mut notes = self.state.old_data.notes(&self.state.target.name);
        if self.access == MachineAccess::Reached {
            facts.push(("process", format!("{}: {}", node.place, node.runtime_text)));
        } else if run.old_id.is_none() {
            notes.push(format!("There is nothing to do: {name} is not a member, and no etcd process of it was reached."));
            let names: Vec<_> = candidate
                .other_voters()
                .map(|voter| voter.label())
                .collect();
            notes.push(format!("The voting members are {}.", names.join(", ")));
        } else if !candidate.is_joining() {
            // A learner or an unstarted member ("joining") can be removed without this statement.
            notes.push(format!(
                "The node of {name} was not reached, so nothing is stopped or renamed there. By \
                 confirming, you state that its machine is permanently gone."
            ));
        }
        let mut survivors = candidate.survivors();
        let lacks_metrics = survivors.all(|m| m.observed.metrics.value().is_none());
        if self.access != MachineAccess::Reached && lacks_metrics {
            notes.push("The members' metrics could not be read, so it is unknown whether one of them is still connected to it.".to_owned());
        }
        notes.extend(self.dependents_warning());
        // Advise a drain if removing a healthy voter also stops an API server, or a k3s or RKE2 server.
        if self.record.is_shrink && (node.joins_itself || node.dependent_api_server.is_some()) {
            notes.push(
                "Drain the node first, because its kubelet may not report afterwards.".to_owned(),
            );
        }
        notes.extend(self.rejoin_warning());
        let tolerated = format!("{} now, {} afterwards", now.max(0), after.max(0));
        facts.push(("failures tolerated", tolerated));
        // Do not repeat the id in the title if it already serves as the name.
        let id = run.old_id.filter(|id| id.to_string() != *name);
        let id = id.map_or_else(String::new, |id| format!(" ({id})"));
        Summary {
            schema: "kubectl-etcd/remove-plan/v1",
            cluster_id: self.state.observation.cluster_id,
            title: format!("remove member \"{name}\"{id} from cluster {}", run.cluster),
            confirmation: name.clone(),
            facts,
            details: json!({
                "target": self.state.target,
                "old_id": run.old_id,
                "stops_member": self.record.stops_member,
                "stops_api_server": node.dependent_api_server,
                "tolerance": { "now": now, "after": after },
            }),
            notes,
            refusals: self.refusals(),
            differences: self
                .state
                .old_data
                .accepted_differences(&self.context.options),
            ..Summary::default()
        }
    }

    pub(super) fn describe_result(&self) -> Report {
        let (run, candidate, options) =
            (self.context.run(), self.candidate(), &self.context.options);
        let quorum = candidate.view.quorum;
        let schema = "kubectl-etcd/remove-report/v1";
        let mut report = Report::new(&self.context, schema, Outcome::Removed);
        report.subject = format!("member \"{}\"", run.member);
        report.result = format!(
            "the cluster has {}, and tolerates {}",
            pluralize(quorum.voters as u64, "voting member"),
            match quorum.tolerance {
                ..=0 => "no failure".to_owned(),
                count => pluralize(count.unsigned_abs(), "failure"),
            }
        );
        let members = labels(candidate.view.listed().map(|(_, member)| member));
        report.facts.push(("members", members));
        report
            .facts
            .extend(crate::member::comparison::report_facts(&self.context));
        for (_, path) in &run.set_aside {
            report
                .facts
                .push(("old data", format!("{path} in {}", run.place)));
        }
        report.next.extend(crate::undelete::return_commands(
            &self.context,
            &self.state.observation,
            |_| Some(&self.state.node),
        ));
        let unhealthy = labels(candidate.view.voters().filter(|m| !m.health.is_healthy()));
        if !unhealthy.is_empty() {
            report.next.push(format!(
                "Still not healthy: {unhealthy}. For the next step, run:\n  {}",
                options.health_command()
            ));
        }
        report.warnings.extend(self.dependents_warning());
        report.warnings.extend(self.rejoin_warning());
        let stale_api_servers = self.stale_api_servers();
        match &stale_api_servers {
            // RKE2 and k3s set that flag themselves.
            _ if self.member_hosts().is_empty() || self.state.observation.distribution().is_some_and(|it| it.sets_etcd_servers()) => {}
            None => report.next.push(format!(
                "No API server's flags could be read. Check that `--etcd-servers` no longer has {}.",
                self.member_hosts().join(" or ")
            )),
            Some(nodes) if nodes.is_empty() => {}
            Some(nodes) => report.next.push(format!(
                "Remove {} from `--etcd-servers` of the API servers on: {}. Make sure that each lists the remaining members.",
                self.member_hosts().join(" and "),
                nodes.join(", ")
            )),
        }
        if !run.set_aside.is_empty() {
            let cleanup = options.cleanup_command(&self.state.target.name);
            report.next.push(format!(
                "To delete the old data once you no longer need it:\n  {cleanup}"
            ));
        }
        report.next.push(self.follow_up_steps());
        report.details = json!({
            "old_id": run.old_id,
            "voters": quorum.voters,
            "tolerance": quorum.tolerance,
            "api_servers_with_old_address": stale_api_servers,
        });
        report
    }

    /// Lists the steps that retire the node of a healthy voter (`is_shrink`), or else add a member instead.
    fn follow_up_steps(&self) -> String {
        let candidate = self.candidate();
        let goal = match candidate.view.quorum.voters {
            _ if self.record.is_shrink => "To retire the node",
            ..3 => "To get back to three members",
            _ => "To add a member in its place",
        };
        let instructions = match self.record.is_shrink {
            true => candidate.steps_to_retire(&self.record.node),
            false => candidate.steps_after_removal(&self.record.node),
        };
        let mut steps: String = (1..)
            .zip(instructions)
            .map(|(number, step)| format!("\n  {number}. {step}"))
            .collect();
        if !self.record.is_shrink && !steps.contains(&candidate.join_command()) {
            steps += &format!(
                "\nIf the machine already has its etcd definition and certificates, this joins it:\n  {}",
                candidate.join_command()
            );
        }
        format!("{goal}:{steps}")
    }

    /// Warns that a removed k3s or RKE2 server which was not stopped joins again at its next start.
    fn rejoin_warning(&self) -> Option<String> {
        let distribution = self.state.observation.distribution()?;
        (distribution.joins_automatically() && self.access != MachineAccess::Reached).then(|| format!(
            "If that machine can start again, disable its {} service first. A removed server sets its \
             data aside and joins again. Without a `server` setting, it can create an empty cluster.",
            distribution.name()
        ))
    }
}
