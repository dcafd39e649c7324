// SPDX-License-Identifier: Apache-2.0

//! Builds the plan summary and the final report of a replacement.

use diagnosis::blockers::CLUSTER_API_WARNING;
use diagnosis::view::{labels, tolerance};
use engine::journal::Outcome;
use engine::{Report, Summary};
use serde_json::json;

use super::Replacement;
use super::start::start as first_changing_step;
use super::verify::describe_health;
use crate::steps::{ClusterOperation as _, MemberOperation as _};

impl Replacement {
    pub(super) fn describe_plan(&self) -> Summary {
        let (state, candidate, join_settings) =
            (&self.state, self.candidate(), self.join_settings());
        let (node, name) = (&state.node, &state.target.name);
        let healthy = candidate.survivors().count();
        let other_voters = candidate.other_voters().count();
        let now = candidate.view.quorum.tolerance;
        // A new voter counts towards the quorum before it has started. A learner does not.
        let voters_during = other_voters + usize::from(!candidate.adds_learner());
        let during = tolerance(healthy, voters_during);
        let after = tolerance(healthy + 1, other_voters + 1);
        let format_tolerance = |tolerance: i64| match tolerance {
            0.. => tolerance.to_string(),
            _ => "no quorum".to_owned(),
        };
        let mut facts = vec![("process", format!("{}: {}", node.place, node.runtime_text))];
        let message = node
            .exit_log_line
            .as_deref()
            .map(member_manager::log_message);
        facts.extend(message.map(|message| ("last log message", message)));
        facts.push((
            "failures tolerated",
            format!(
                "{} now, {} during the replacement, {} afterwards",
                format_tolerance(now),
                format_tolerance(during),
                format_tolerance(after)
            ),
        ));
        let old_id = candidate.removes;
        let id = old_id.map_or_else(String::new, |id| format!(" ({id})"));
        if old_id.is_some_and(|id| candidate.view.has_wrong_data(id)) {
            let loss =
                format!("any writes that only {name} has; its old data is set aside, not deleted");
            facts.push(("loses", loss));
        }
        if let Some((damage, _)) = &state.way_back.damage {
            let reason = format!(
                "it works, but its files are damaged ({}), so it is replaced while the others run",
                damage.message
            );
            facts.push(("reason", reason));
        }
        let mut notes = node.notes.clone();
        notes.extend(state.way_back.doubt.clone());
        notes.extend(state.old_data.notes(&state.target.name));
        if let Some(why) = &node.data.identity_error
            && state.entry().is_none()
            && state.unfinished_run.is_none()
        {
            notes.push(format!(
                "It is not in the member list, and it is unknown which cluster its data belongs to: \
                 {why}. Make sure that nothing needs that data."
            ));
        }
        if state.observation.has_cluster_api() {
            notes.push(CLUSTER_API_WARNING.to_owned());
        }
        let (entry, process) = (state.entry_state(), state.process_state());
        Summary {
            schema: "kubectl-etcd/replace-plan/v1",
            cluster_id: state.observation.cluster_id,
            title: format!(
                "replace member \"{name}\"{id} of cluster {}",
                self.context.run().cluster
            ),
            confirmation: name.clone(),
            facts,
            details: json!({
                "target": state.target,
                "old_id": old_id,
                "place": node.place,
                "entry": entry,
                "process": process,
                "process_text": node.runtime_text,
                "last_words": node.exit_log_line,
                "start": first_changing_step(entry, process),
                "initial_cluster": join_settings.initial_cluster,
                "removed_settings": join_settings.removed,
                "tolerance": { "now": now, "meanwhile": during, "after": after },
            }),
            notes,
            refusals: self.refusals(),
            differences: state.old_data.accepted_differences(&self.context.options),
            ..Summary::default()
        }
    }

    /// Describes the `Observe` step, and warns that unread settings may hide `--force-new-cluster`.
    pub(super) fn describe_checks(&self) -> String {
        let place = &self.state.node.place;
        let effect = format!("Check every member and {place}. This changes nothing.");
        let mut with_unknown_config = self.state.others();
        // `config-file` remains in the settings only if that file was not read.
        with_unknown_config.retain(|member| {
            let process = member.observed.process.as_ref();
            process.is_none_or(|process| process.config.get("config-file").is_some())
        });
        match with_unknown_config.is_empty() {
            true => effect,
            false => format!(
                "{effect} The configuration of {} is not visible: make sure that it does not \
                 contain --force-new-cluster.",
                labels(&with_unknown_config)
            ),
        }
    }

    pub(super) fn describe_result(&self) -> Report {
        let (state, options, run) = (&self.state, &self.context.options, self.context.run());
        let schema = "kubectl-etcd/replace-report/v1";
        let mut report = Report::new(&self.context, schema, Outcome::Replaced);
        // A member is broken if it is unhealthy, lost its files, or was removed by `--also-remove`.
        let mut healthy = state.survivors();
        healthy.retain(|member| member.displaced_database().is_none());
        let others = self.initial_others.iter();
        let broken = others.filter(|(id, _)| healthy.iter().all(|member| member.id() != *id));
        let broken: Vec<_> = broken.map(|(_, label)| label.as_str()).collect();
        report.subject = format!("member \"{}\"", state.target.name);
        let subject = match broken.is_empty() {
            true => "every member is",
            false => "the new member is",
        };
        report.result = describe_health(&state.view(), subject);
        // RKE2 and k3s join under a new name.
        let name = state
            .entry()
            .map_or(&state.target.name, |entry| &entry.name);
        if *name != state.target.name {
            report.facts.push(("new name", name.clone()));
        }
        if let Some((old, new)) = run.old_id.zip(state.entry()) {
            report
                .facts
                .push(("id", format!("{}, before {old}", new.id)));
        }
        for (_, path) in &run.set_aside {
            let place = match state.node.reset {
                Some(_) => "on this machine".to_owned(),
                None => format!("in {}", state.node.place),
            };
            report.facts.push(("old data", format!("{path} {place}")));
        }
        report
            .facts
            .extend(crate::member::comparison::report_facts(&self.context));
        match self.api_server_status.clone() {
            Some(Ok(status)) => report.facts.push(("Kubernetes", status)),
            Some(Err(status)) => report.warnings.push(status),
            None => {}
        }
        report.next.extend(match state.node.reset {
            Some(_) => crate::member_files::saved_copy::deletion_advice(&self.context, None),
            None => Some(format!(
                "To delete the old data once you no longer need it:\n  {}",
                options.cleanup_command(name)
            )),
        });
        report.next.extend(crate::undelete::return_commands(
            &self.context,
            &state.observation,
            |_| Some(&state.node),
        ));
        if !broken.is_empty() && options.choices.repair.is_none() {
            report.next.push(format!(
                "Still to repair: {}. For the next step, run:\n  {}",
                broken.join(", "),
                options.health_command()
            ));
        }
        report
    }
}
