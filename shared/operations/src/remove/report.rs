// SPDX-License-Identifier: Apache-2.0

//! What the plan and the report say about a removal.

use base::human::counted;
use diagnosis::blockers::Machine;
use diagnosis::model::{ApiServer, EtcdConfig, Observation};
use diagnosis::view::{labels, tolerance};
use engine::journal::Outcome;
use engine::{Context, Report, Summary};
use etcd_api::Endpoint;
use serde_json::json;

use super::Removal;
use crate::steps::OnCluster as _;

impl Removal {
    pub(super) fn describe_plan(&self) -> Summary {
        let (run, candidate, view) = (self.context.run(), self.candidate(), &self.state.node);
        let (name, member) = (&run.member, candidate.member());
        let (healthy, voters) = (
            candidate.survivors().count(),
            candidate.other_voters().count(),
        );
        let (now, after) = (candidate.view.quorum.tolerance, tolerance(healthy, voters));
        let status = member.map_or("it is not in the member list", |m| {
            m.health.reason().unwrap_or("it is healthy")
        });
        let mut facts = vec![("state", status.to_owned())];
        let mut notes = Vec::new();
        if self.machine == Machine::Reached {
            facts.push(("process", format!("{}: {}", view.place, view.runtime_text)));
        } else if run.old_id.is_none() {
            notes.push(format!("There is nothing to do: {name} is not a member, and no etcd process of it was reached."));
        } else if !candidate.is_joining() {
            notes.push(format!(
                "The node of {name} was not reached, so nothing is stopped or renamed there. By \
                 confirming, you state that its machine is permanently gone."
            ));
        }
        if self.machine != Machine::Reached
            && candidate
                .survivors()
                .all(|m| m.seen.metrics.value().is_none())
        {
            notes.push("The members' metrics could not be read, so it is unknown whether one of them is still connected to it.".to_owned());
        }
        facts.push((
            "failures tolerated",
            format!("{} now, {} afterwards", now.max(0), after.max(0)),
        ));
        let id = run
            .old_id
            .filter(|id| id.to_string() != *name)
            .map_or_else(String::new, |id| format!(" ({id})"));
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
                "tolerance": { "now": now, "after": after },
            }),
            notes,
            refusals: self.refusals(),
            ..Summary::default()
        }
    }

    pub(super) fn describe_result(&self) -> Report {
        let (run, candidate, options) =
            (self.context.run(), self.candidate(), &self.context.options);
        let quorum = candidate.view.quorum;
        let mut report = Report::new(
            &self.context,
            "kubectl-etcd/remove-report/v1",
            Outcome::Removed,
        );
        report.subject = format!("member \"{}\"", run.member);
        report.result = format!(
            "the cluster has {}, and tolerates {}",
            counted(quorum.voters as u64, "voting member"),
            match quorum.tolerance {
                ..=0 => "no failure".to_owned(),
                count => counted(count.unsigned_abs(), "failure"),
            }
        );
        report.facts.push((
            "members",
            labels(candidate.view.listed().map(|(_, member)| member)),
        ));
        for (_, path) in &run.set_aside {
            report
                .facts
                .push(("old data", format!("{path} in {}", run.place)));
        }
        let unhealthy = labels(
            candidate
                .view
                .voters()
                .filter(|member| !member.health.is_healthy()),
        );
        if !unhealthy.is_empty() {
            report.next.push(format!(
                "Still not healthy: {unhealthy}. For the next step, run:\n  {}",
                options.health_command()
            ));
        }
        let stale = self.stale_api_servers();
        match &stale {
            None => report.next.push(format!(
                "No API server's flags could be read. Check that `--etcd-servers` no longer has {}.",
                self.old_hosts().join(" or ")
            )),
            Some(nodes) if nodes.is_empty() => {}
            Some(nodes) => report.next.push(format!(
                "Remove {} from `--etcd-servers` of the API servers on: {}.",
                self.old_hosts().join(" and "),
                nodes.join(", ")
            )),
        }
        let goal = match quorum.voters {
            ..3 => "To get back to three members",
            _ => "To add a member in its place",
        };
        let steps = (1..).zip(candidate.steps_after_removal(&self.record.node));
        let mut steps: String = steps
            .map(|(number, step)| format!("\n  {number}. {step}"))
            .collect();
        if !steps.contains(&candidate.join_command()) {
            steps += &format!(
                "\nIf the machine already has its etcd definition and certificates, this joins it:\n  {}",
                candidate.join_command()
            );
        }
        if !run.set_aside.is_empty() {
            let cleanup = options.cleanup_command(&self.state.target.name);
            report.next.push(format!(
                "To delete the old data once you no longer need it:\n  {cleanup}"
            ));
        }
        report.next.push(format!("{goal}:{steps}"));
        report.details = json!({
            "old_id": run.old_id,
            "voters": quorum.voters,
            "tolerance": quorum.tolerance,
            "api_servers_with_old_address": stale,
        });
        report
    }

    fn old_hosts(&self) -> Vec<String> {
        let target = &self.record.target;
        let urls = target.peer_urls.iter().chain(&target.client_urls);
        let hosts = urls.filter_map(|url| Some(Endpoint::parse(url, true).ok()?.host));
        let hosts =
            hosts.filter(|host| !["127.0.0.1", "localhost", "::1"].contains(&host.as_str()));
        hosts
            .collect::<std::collections::BTreeSet<_>>()
            .into_iter()
            .collect()
    }

    /// The nodes whose API server still names the removed member. `None` if no flags were read.
    fn stale_api_servers(&self) -> Option<Vec<&str>> {
        let hosts = self.old_hosts();
        let is_old = |url: &String| {
            Endpoint::parse(url, true).is_ok_and(|endpoint| hosts.contains(&endpoint.host))
        };
        let stale = self
            .api_servers
            .as_ref()?
            .iter()
            .filter(|server| server.etcd_servers.iter().any(is_old));
        Some(stale.map(|server| server.node.as_str()).collect())
    }
}

/// The API servers that the Kubernetes API shows, or else those that run on the reachable nodes.
pub(super) async fn find_api_servers(
    context: &Context,
    observation: &Observation,
) -> Option<Vec<ApiServer>> {
    let listed = observation
        .kubernetes
        .iter()
        .flat_map(|kubernetes| &kubernetes.api_servers);
    let mut servers: Vec<_> = listed.cloned().collect();
    let nodes = context.cluster.settings().nodes.all().into_iter();
    for machine in nodes.filter_map(|node| node.machine.ok()).filter(|_| {
        observation
            .kubernetes
            .iter()
            .all(|k| k.api_servers.is_empty())
    }) {
        for pid in machine
            .process_ids(&["kube-apiserver"])
            .await
            .unwrap_or_default()
        {
            let command = machine.process_strings(pid, "cmdline").await;
            // The API server's flags have the same syntax as etcd's.
            let flags = EtcdConfig::from_command(command.iter().map(String::as_str), []);
            servers.push(ApiServer {
                node: machine.name().trim_start_matches("ssh://").to_owned(),
                etcd_servers: flags.urls("etcd-servers"),
            });
        }
    }
    Some(servers).filter(|servers| !servers.is_empty())
}
