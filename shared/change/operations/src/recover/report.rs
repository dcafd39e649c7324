// SPDX-License-Identifier: Apache-2.0

//! Builds the plan summary and the final report of a recovery. The *bump* raises the restored revision above
//! any that clients may have seen. A *salvage* rebuilds the database from damaged files.

use base::error::ShownError;
use base::human::pluralize;
use cli::output::Style;
use diagnosis::blockers::CLUSTER_API_WARNING;
use diff_report::Difference;
use engine::journal::Outcome;
use engine::{Report, Summary, Table};
use recovery::{Candidate, Lineage, Loss, Presence, Role};
use serde_json::json;

use super::Recovery;
use super::evidence::member::Member;
use super::evidence::survey::NO_DATA;
use super::record::Salvaged;
use crate::member_files::losses;

impl Recovery {
    /// What the operator should know before agreeing, if a member's directory is empty.
    pub(crate) fn missing_data_note(&self) -> Option<&'static str> {
        // The gate has found where the data was moved to.
        if self.members.iter().any(|it| it.files.substitute.is_some())
            || self.plan.refusals.iter().any(|it| !it.choices.is_empty())
        {
            return None;
        }
        let lacks_data = |member: &Candidate| member.problems.iter().any(|it| it == NO_DATA);
        self.plan.candidates.iter().any(lacks_data).then_some(
            "If a member's data was only moved or is not mounted, keep that member stopped, put its data \
             back and start over. That data can hold writes that the others lack.",
        )
    }

    /// Builds the summary to confirm. A resumed run has no plan, so the journal names its cluster.
    pub(super) fn describe_plan(&self) -> Summary {
        let plan = &self.plan;
        let cluster = match plan.cluster_id {
            _ if self.resumed_in.is_some() => Some(self.context.run().cluster),
            id => id.map(|id| id.to_string()),
        };
        // An empty title hides the plan, which has nothing to show until the files have been read.
        let title = match &cluster {
            _ if plan.candidates.is_empty() => String::new(),
            Some(id) if self.is_on_talos() => {
                format!("recover cluster {id}, for which you reset every control-plane node")
            }
            Some(id) => format!("stop every member and recover cluster {id}"),
            None => "stop every member and recover this cluster".to_owned(),
        };
        let source = plan.source.clone().map(|source| ("source", source));
        let loss = plan
            .loss
            .as_ref()
            .map(|loss| styled_loss(loss, &plan.differences));
        let mut facts = Vec::from_iter(source);
        facts.extend(plan.backup.clone().map(|it| ("backup", it)));
        facts.extend(plan.fit.iter().map(|it| (it.aspect.label(), it.text())));
        facts.extend(plan.salvage.iter().flat_map(salvage_lines));
        facts.extend(plan.v2_keys.map(v2_line));
        facts.extend(loss.map(|loss| ("expected result", loss)));
        let problems = plan.candidates.iter().flat_map(|member| {
            let problems = member.problems.iter();
            problems.map(|problem| format!("{}: {problem}", member.name))
        });
        let missing_data = self.missing_data_note().map(str::to_owned);
        Summary {
            schema: "kubectl-etcd/recover-plan/v1",
            cluster_id: plan.cluster_id,
            title,
            confirmation: cluster.unwrap_or_else(|| "recover".to_owned()),
            facts,
            table: Table {
                columns: &[
                    "MEMBER", "ROLE", "STATE", "TERM", "INDEX", "REVISION", "FILES",
                ],
                rows: plan.candidates.iter().map(row).collect(),
            },
            details: json!({
                "candidates": plan.candidates,
                "source": plan.source,
                "loss": plan.loss,
                "salvage": plan.salvage,
                "v2_keys": plan.v2_keys,
                "members": plan.members,
                "fit": plan.fit,
            }),
            notes: problems
                .chain(plan.ledger.iter().flat_map(|it| it.notes("the source")))
                .chain(plan.ledger.iter().flat_map(|it| it.earlier_note()))
                .chain(missing_data)
                .chain(
                    plan.source
                        .as_ref()
                        .and_then(|_| self.unchecked_locks_note()),
                )
                .chain(
                    self.context
                        .observation
                        .distribution()
                        .and_then(|it| it.test_note())
                        .filter(|_| self.is_restored_by_operator())
                        .map(str::to_owned),
                )
                .chain(plan.has_cluster_api.then(|| CLUSTER_API_WARNING.to_owned()))
                .collect(),
            refusals: plan.refusals.clone(),
            differences: plan.differences.clone(),
        }
    }

    pub(super) fn describe_result(&self) -> Result<Report, ShownError> {
        let data = self.record.recovered_data()?;
        let cluster_id = self.record.new_cluster.unwrap_or_default();
        let names = |is_wanted: fn(&&Member) -> bool| -> Vec<&str> {
            Vec::from_iter(self.members.iter().filter(is_wanted).map(Member::name))
        };
        let mut members = names(|member| member.record.has_joined);
        // RKE2 and k3s give a member a new name when it joins, so name its node.
        for name in members
            .iter_mut()
            .filter(|_| self.record.prepared.is_some() && !self.is_on_talos())
        {
            *name = name.rsplit_once('-').map_or(*name, |(node, _)| node);
        }
        // A member that was removed before the recovery is only mentioned if its node was reached.
        let left_out = names(|member| {
            !member.record.has_joined
                && (member.record.role != Role::Removed || member.node.is_some())
        });
        let count = pluralize(members.len() as u64, "member");
        let mut old_data = format!(
            "{} in the data directory of each member that had any",
            self.old_data_name()
        );
        if self
            .reached_nodes()
            .any(|(_, node)| node.view.data.wal_dir.is_some())
        {
            let stamp = &self.record.stamp;
            old_data +=
                &format!("; a separate log is at its old path, with the suffix .before-{stamp}");
        }
        if self.is_on_talos() {
            let saved = self
                .context
                .run()
                .set_aside
                .into_iter()
                .map(|(_, path)| path);
            old_data = format!("on this machine, in {}", Vec::from_iter(saved).join(", "));
        }
        let kubernetes = self.record.kubernetes.clone().unwrap_or_default();
        let schema = "kubectl-etcd/recover-report/v1";
        Ok(Report {
            subject: format!("the cluster with {count}"),
            result: members.join(", "),
            facts: (data.salvage.iter().flat_map(salvage_lines).chain([
                (
                    "result",
                    styled_loss(&data.loss, &losses::load(&self.context.run())),
                ),
                ("source", data.source.clone()),
                ("revision", format!("{} before the bump", data.revision)),
                ("cluster", cluster_id.to_string()),
                ("old data", old_data),
            ]))
            .chain(data.v2_keys.map(v2_line))
            .chain(kubernetes.secrets.clone().map(|it| ("Secrets", it)))
            .chain(crate::member_files::losses::fact(&self.context.run()))
            .chain(
                Some(self.builder().overwritten_snapshot_path())
                    .filter(|path| path.exists())
                    .map(|path| ("snapshot from before", path.display().to_string())),
            )
            .collect(),
            details: json!({
                "cluster_id": cluster_id,
                "source": data.source,
                "revision": data.revision,
                "loss": data.loss,
                "salvage": data.salvage,
                "v2_keys": data.v2_keys,
                "members": members,
                "left_out": left_out,
                "secrets": kubernetes.secrets,
                "remaining_commands": Vec::from_iter(kubernetes.remaining_steps.iter().flat_map(|it| &it.1)),
                "old_data": self.old_data_name(),
            }),
            snapshot: Some(data.snapshot.clone()),
            next: self.next_steps(&members, &left_out, &data.loss),
            ..Report::new(&self.context, schema, Outcome::Recovered)
        })
    }

    /// The command that earlier releases printed left it to RKE2 or k3s to move the first member's data.
    fn has_distribution_kept_data(&self) -> bool {
        let mut set_aside = self
            .first_member()
            .node
            .iter()
            .flat_map(|it| &it.view.data.set_aside);
        self.record.prepared.is_some()
            && !self.is_on_talos()
            && !set_aside.any(|path| path.ends_with(&self.record.stamp))
    }

    /// `left_out` names the old members that did not join.
    fn next_steps(&self, members: &[&str], left_out: &[&str], loss: &Loss) -> Vec<String> {
        // `repair` prints these after its later steps, so they must stay true when a member has joined since.
        let mut next = Vec::new();
        if !left_out.is_empty() && self.is_on_talos() {
            next.push(format!(
                "The recovery left out these, which have not joined: {}. Once their nodes answer, run:\n  {}",
                left_out.join(", "),
                self.context.options.command("repair")
            ));
        } else if !left_out.is_empty() {
            next.push(format!(
                "The recovery left out these, which must not start with their old data: {}. To join one \
                 that is still out, or a new machine that has its etcd definition and certificates:\n  {}",
                left_out.join(", "),
                self.context.options.join_command_template()
            ));
        }
        if self.has_distribution_kept_data() {
            next.push(format!("The restore kept the old data of {} as server/db/etcd-old-TIME, which `cleanup` does not delete.", self.first_member().name()));
        }
        if members.len() < 3 {
            next.push(
                "With fewer than three members, the cluster cannot tolerate a failure.".to_owned(),
            );
        }
        let remaining = self
            .record
            .kubernetes
            .as_ref()
            .map_or(&[][..], |it| &it.remaining_steps);
        next.extend(
            remaining
                .iter()
                .map(|(text, commands)| match commands.is_empty() {
                    true => format!("{text}."),
                    false => format!("{text}:\n  $ {}", commands.join("\n  $ ")),
                }),
        );
        if *loss != Loss::None
            && !remaining.iter().any(|it| it.0.contains("kubelets"))
            && self.context.observation.stateful_set().is_none()
            && !remaining.iter().any(|it| it.0.contains("agents"))
        {
            next.push("On Kubernetes, restart the kubelets so that they stop pods which the restored data does not contain.".to_owned());
        }
        if self.is_on_talos() {
            next.extend(crate::member_files::saved_copy::deletion_advice(
                &self.context,
                Some(self.bootstrap_file()),
            ));
            return next;
        }
        let cleanups = members
            .iter()
            .map(|name| self.context.options.cleanup_command(name));
        next.push(format!(
            "To delete the old data once you no longer need it:\n  {}",
            cleanups.collect::<Vec<_>>().join("\n  ")
        ));
        // The objects of a newly installed cluster are not worth returning.
        if !self.record.choices.from_other_cluster {
            let node_of = |name: &str| {
                let position = self.member_index(name).ok()?;
                let is_ours =
                    !self.has_distribution_kept_data() || position != self.first_position();
                let member = &self.members[position];
                (is_ours && member.record.has_joined).then_some(&member.node.as_ref()?.view)
            };
            next.extend(crate::undelete::return_commands(
                &self.context,
                &self.context.observation,
                node_of,
            ));
        }
        next
    }
}

fn v2_line(keys: u64) -> (&'static str, String) {
    let keys = pluralize(keys, "key");
    (
        "v2 store",
        format!("not kept; up to {keys} only in the old data"),
    )
}

fn salvage_lines(salvaged: &Salvaged) -> [(&'static str, String); 2] {
    let (summary, review_file) = (&salvaged.summary, &salvaged.review_file);
    let mut claims = summary.claims();
    claims.extend(review_file.iter().map(|file| summary.review_advice(file)));
    let resources = summary.resources.iter();
    let keys = Vec::from_iter(resources.map(|row| format!("{} {}", row.keys, row.resource)));
    [("salvage", claims.join(" ")), ("keys", keys.join(", "))]
}

fn row(member: &Candidate) -> Vec<String> {
    let cell = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
    let files = match (member.log, member.database) {
        _ if !member.presence.is_reached() => "not read",
        _ if member.history == Lineage::Different => "other history",
        (Some(_), Some(_)) if member.is_intact => "intact",
        // etcd could start from these files, but the cluster may have split.
        (Some(_), Some(_)) if member.has_sound_files => "log and database",
        (Some(_), Some(_)) => "in doubt",
        (Some(_), None) => "log only",
        (None, Some(_)) => "database only",
        (None, None) => "unusable",
    };
    let applied = member.database.or(member.live);
    vec![
        member.name.clone(),
        format!("{:?}", member.role).to_lowercase(),
        match member.presence {
            // The member itself may respond.
            Presence::Unreachable => "node not reached".to_owned(),
            presence => format!("{presence:?}").to_lowercase(),
        },
        cell(member.log.map(|log| log.end.term.to_string())),
        cell(member.log.map(|log| log.end.index.to_string())),
        cell(applied.map(|state| state.revision.to_string())),
        files.to_owned(),
    ]
}

fn styled_loss(loss: &Loss, differences: &[Difference]) -> String {
    let lists_objects = |it: &Difference| !it.only_in_a.is_empty() || !it.different.is_empty();
    if let Loss::Unknown { reason } = loss
        && differences.iter().any(lists_objects)
    {
        return Style::Bad.paint(format!(
            "The listed objects are lost. More may be missing, because {reason}."
        ));
    }
    match loss {
        Loss::None => Style::Good,
        Loss::AtLeast { .. } => Style::Bad,
        Loss::Unknown { .. } => Style::Warning,
    }
    .paint(loss)
}
