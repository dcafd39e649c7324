// SPDX-License-Identifier: Apache-2.0

//! Refuses a backup that the cluster could not use, before anything is changed.

use base::human::human_bytes;
use cluster::control_plane::ApiServers;
use cluster::control_plane::EtcdNode;
use db_report::BackupFacts;
use engine::Failure;
use planner::{Refusal, RefusalId};
use recovery::fit::{Aspect, Check, TokenUse};
use std::sync::Arc;

use super::plan::Plan;
use crate::recover::Recovery;
use crate::recover::install::tokens::check_tokens;
use crate::recover::record::KubernetesRestore;

impl Recovery {
    pub(crate) async fn api_servers(&self) -> ApiServers {
        let nodes = self
            .members
            .iter()
            .enumerate()
            .map(|(position, member)| EtcdNode {
                name: member
                    .find_in(&self.context.observation)
                    .and_then(|it| it.process.as_ref()?.node.as_deref())
                    .unwrap_or(member.name())
                    .to_owned(),
                machine: member.workspace.as_ref().map(|it| Arc::clone(&it.machine)),
                client_url: member.record.target.client_urls.first().cloned(),
                server: member.server.clone().map(|server| {
                    match position == self.first_position() {
                        true => (server, &[TokenUse::Start, TokenUse::Reset][..]),
                        false => (server, &[TokenUse::Start][..]),
                    }
                }),
            });
        ApiServers::on(nodes.collect()).await
    }

    pub(super) async fn check_backup_fits(&mut self, plan: &mut Plan) -> Result<(), Failure> {
        let Some(path) = self.snapshot_file() else {
            return Ok(());
        };
        let _progress = self
            .context
            .progress("comparing the backup with the API servers", None);
        let (servers, mut problems) = (self.api_servers().await, Vec::new());
        let profile = servers.profile_of(&path).await?;
        if let Some(profile) = &profile {
            let facts = BackupFacts::new(profile);
            plan.backup = Some(format!(
                "last written {}; nodes: {}",
                facts.last_written(),
                facts.nodes()
            ));
            plan.fit = servers.compare(profile);
            self.record.kubernetes = Some(KubernetesRestore::default());
        }
        if let Err(failure) = check_tokens(&plan.fit, "Then run this command again.") {
            plan.differences = Default::default();
            return Err(failure);
        }
        // A log that is replayed on the backup may have encrypted its values again since.
        if self.record.choices.source.is_none() && !self.record.choices.salvage {
            problems = unreadable(&plan.fit);
        }
        if self.record.choices.from_other_cluster {
            if profile.is_none() && !servers.found.is_empty() {
                problems.push(unfit(
                    "this etcd serves Kubernetes, but the backup has no Kubernetes cluster",
                    "Check the file and the access flags.",
                ));
            }
            let problem = self.etcd_problem();
            problems.extend(problem.map(|(sentence, remedy)| unfit(&sentence, &remedy)));
        }
        let refusals = self.context.options.mark_overridden(problems);
        if refusals.iter().all(|it| it.overridden) {
            for refusal in &refusals {
                self.context.warn(&refusal.sentence);
            }
        } else {
            // What the restore would give up only matters once it can run.
            plan.differences = Default::default();
        }
        Failure::check_refusals(refusals)
    }

    /// etcd's users come with the data, and its quota does not.
    fn etcd_problem(&self) -> Option<(String, String)> {
        let backup = self.snapshot_summary.as_ref()?;
        for (_, node) in self.reached_nodes() {
            let quota = node.quota_bytes();
            if backup.used_bytes >= quota {
                let [size, quota] =
                    [backup.used_bytes, quota].map(|it| human_bytes(it.cast_signed()));
                return Some((
                    format!(
                        "the backup takes {size}, but {} has a quota of {quota}",
                        node.view.place
                    ),
                    "Raise `--quota-backend-bytes` on every member first.".to_owned(),
                ));
            }
        }
        let refusal = self.login_refusal_for(backup)?;
        let sentence = "the backup has etcd's authentication enabled, with its own users";
        let remedy = format!(
            "Log in as one of them: {}. If this cluster uses authentication too, that login must also work here.",
            refusal.remedy
        );
        Some((sentence.to_owned(), remedy))
    }
}

/// A fault that can be corrected after the restore, so `--even-if-would-fail` accepts it.
fn unfit(sentence: &str, remedy: &str) -> Refusal {
    let sentence = base::terminal::printable(sentence);
    Refusal {
        override_flag: RefusalId::WouldFail.override_flag().map(str::to_owned),
        ..Refusal::new(RefusalId::BackupDoesNotFit, sentence, remedy)
    }
}

fn unreadable(checks: &[Check]) -> Vec<Refusal> {
    let mut refusals: Vec<Refusal> = Vec::new();
    for check in checks {
        // The plan lists every check, so one refusal for each remedy is enough.
        if let Some(remedy) = &check.remedy
            && !refusals.iter().any(|known| known.remedy == *remedy)
        {
            let (nodes, detail) = (check.nodes.join(", "), &check.detail);
            let sentence =
                format!("the API server on {nodes} could not read this backup: {detail}");
            let mut refusal = unfit(&sentence, remedy);
            // Without the key, the values are lost for good, which needs a consent of its own.
            if check.aspect == Aspect::Encryption {
                refusal.override_flag = refusal.id.override_flag().map(str::to_owned);
            }
            refusals.push(refusal);
        }
    }
    refusals
}

#[cfg(test)]
mod tests {
    use recovery::fit::Outcome;

    use super::*;

    #[test]
    fn each_fault_of_a_backup_is_lifted_only_by_the_flag_that_it_offers() {
        let fault = |aspect: Aspect| Check {
            nodes: vec!["cp1".to_owned()],
            remedy: Some(format!("Correct its {}.", aspect.label())),
            ..aspect.check(Outcome::Unreadable, "it differs")
        };
        let refusals = unreadable(&[Aspect::Version, Aspect::Encryption].map(fault));
        diagnosis::testing::recorded::assert_refusal(&refusals[1]);
        for (given, expected) in [
            (RefusalId::WouldFail, [true, false]),
            (RefusalId::BackupDoesNotFit, [false, true]),
        ] {
            let mut options = engine::Options::default();
            options.choices.overridden.push(given);
            let marked = options.mark_overridden(refusals.clone());
            assert!(marked.iter().map(|it| it.overridden).eq(expected));
        }
        let Err(Failure::Refused(token)) = check_tokens(&[fault(Aspect::ServerToken)], "") else {
            panic!("a wrong token was accepted");
        };
        assert_eq!(token[0].override_flag, None);
    }
}
