// SPDX-License-Identifier: Apache-2.0

//! The step that builds the recovered data, and passes it through the gate while a rollback is still free.

use diff_report::Difference;
use engine::{Failure, refuse};
use planner::{Choice, Refusal, RefusalId};
use recovery::gate::Ledger;
use recovery::{BaseData, Loss};

use super::restore::IMPLAUSIBLE_REVISION;
use crate::member_files::files::{check_database, local_error};
use crate::member_files::losses;
use crate::recover::Recovery;
use crate::recover::record::RecoveredData;

impl Recovery {
    /// Replays, salvages or copies the source. Refuses if the loss is worse than the user has accepted.
    pub(crate) async fn recover_data(&mut self) -> Result<(), Failure> {
        let mut evidence = self.evidence()?;
        let source = self.choose_source(&evidence)?;
        let (snapshot, revision, salvage) = match source.base {
            BaseData::Salvaged => {
                let (snapshot, salvaged) = self.run_salvage(&mut evidence).await?;
                (snapshot, salvaged.summary.revision, Some(salvaged))
            }
            _ if self.builder().restores_on_node() => {
                // An earlier attempt can have left a snapshot of other data, which must not be taken for this one.
                let path = self.builder().recovered_snapshot_path();
                if path.exists() {
                    let kept = path
                        .with_extension(format!("{}.db", engine::stamp(jiff::Timestamp::now())));
                    std::fs::rename(&path, kept).map_err(local_error(&path))?;
                }
                let (replayed, revision) = self
                    .builder()
                    .replay_on_node(source, evidence.base(source))
                    .await?;
                self.replayed_summary = Some(replayed);
                (self.builder().recovered_snapshot_path(), revision, None)
            }
            _ => {
                let (snapshot, revision) = self
                    .builder()
                    .snapshot_of_source(source, evidence.base(source))
                    .await?;
                (snapshot, revision, None)
            }
        };
        // The plan could only predict which of the log's changes to users etcd had accepted.
        if self.programs.replay_needs_certificate {
            let result = match &self.replayed_summary {
                Some(replayed) => replayed,
                None => &check_database(&snapshot, &self.context).await?,
            };
            self.login_refusal_for(result).map_or(Ok(()), refuse)?;
        }
        let differences = self
            .gate()
            .compare_with_result(&mut evidence, source, &snapshot, revision)
            .await?;
        let (ledger, loss) = (
            evidence.ledger(source),
            evidence.loss(source, Some(revision)),
        );
        let Some(clearance) = evidence.clear(source, revision, self.record.consent()) else {
            return refuse(Box::pin(self.result_refusal(&ledger, &loss, differences)).await);
        };
        losses::save(&self.context, &differences)?;
        for member in &self.members {
            self.gate().write_result(&ledger, member.name())?;
        }
        for member in &mut self.members {
            member.record.receipt = Some(clearance.receipt(member.inventory.fingerprint.clone()));
        }
        // Clients may have seen the revision of any data that is given up.
        let revisions = differences
            .iter()
            .map(|it| it.a.revision)
            .filter(|it| *it < IMPLAUSIBLE_REVISION);
        self.record.highest_given_up = revisions.max();
        self.record.data = Some(RecoveredData {
            source: self.describe_source(source),
            snapshot,
            revision,
            loss,
            salvage,
            v2_keys: evidence.v2_keys(),
        });
        Ok(())
    }

    async fn result_refusal(
        &mut self,
        ledger: &Ledger,
        loss: &Loss,
        differences: Vec<Difference>,
    ) -> Refusal {
        let found = String::from_iter(
            ledger
                .needing_consent()
                .map(|it| format!("; {}", it.describe("the result"))),
        );
        let sentence =
            format!("the result is worse than the plan that you confirmed{found}. {loss}");
        let (remedy, mut choices, accept) = if self.resumed_in.is_some() {
            (
                "Roll back and choose another source, or accept this result.",
                Vec::new(),
                format!("{} --accept-data-loss", self.context.resume_command()),
            )
        } else {
            let suspects = Vec::from_iter(ledger.needing_consent().map(|it| it.item.clone()));
            // A new plan may not ask for the flag, because only the replay can prove some losses.
            (
                "After the rollback, choose another source, or accept this result. A plan does not replay the log, so it may not show it.",
                self.other_sources(&suspects)
                    .await
                    .into_iter()
                    .map(|it| it.choice)
                    .collect(),
                self.rerun_command("recover", |it| it.accept_data_loss = true),
            )
        };
        choices.push(losses::with_differences(
            Choice::new("Recover without that data.", [accept.into()]),
            &differences,
        ));
        Refusal::new(RefusalId::NewerDataExists, sentence, remedy).with_choices(choices)
    }
}
