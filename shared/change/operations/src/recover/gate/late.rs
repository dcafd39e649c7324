// SPDX-License-Identifier: Apache-2.0

//! Asks the gate again just before a member's data is moved. Pods that are deleted during a recovery come back, and an
//! operator can start a member while a run is interrupted.

use base::error::ShownError;
use cli::system::ScratchDirectory;
use cluster::data::StoredData;
use diff_report::Difference;
use engine::journal::Event;
use engine::{Failure, refuse};
use etcd_files::inventory::Inventory;
use planner::{Choice, Refusal, RefusalId};
use recovery::gate::{Clearance, Consent, Exemption, Files, Item, Kept, Ledger, Reading, Verdict};

use super::comparison::{Gate, Reference};
use crate::member_files::files::read_history;
use crate::member_files::losses;
use crate::member_files::other_data::take_inventory;
use crate::recover::Recovery;

impl Gate<'_> {
    /// What a rename would now move.
    async fn inventory(&self, position: usize) -> Result<Inventory, ShownError> {
        let (_, workspace) = self.members[position].node_and_workspace()?;
        let mut scope = workspace.paths.scope();
        scope.around.clear();
        take_inventory(&*workspace.machine, &scope).await
    }

    /// Clears the restored data of the first member, if its log shows that nobody has written to it.
    pub async fn clear_unused(
        &self,
        copies: &ScratchDirectory,
    ) -> Result<Option<Clearance>, ShownError> {
        let member = &self.members[self.record.first];
        let history = read_history(self.context, member.node_and_workspace()?.1, copies).await?;
        let reading = Reading::of_restored_log(history.as_ref());
        let mut items = vec![Item::current(member.name(), reading)];
        if let Some(data) = &self.record.data {
            let (inventory, kept) = (
                self.inventory(self.record.first).await?,
                self.result(&data.snapshot)?,
            );
            items.extend(
                self.compare_others(member, &inventory, &kept)
                    .await
                    .into_iter()
                    .map(|it| it.0),
            );
        }
        Ok(Ledger::account(items, Kept::Recovered).clear(Consent::NoKnownLoss))
    }

    /// Compares files that have changed since they were cleared. Returns the losses that the run has not listed yet.
    async fn compare_again(
        &self,
        position: usize,
        inventory: &Inventory,
        kept: &Reference,
    ) -> Result<(Ledger, Vec<Difference>), ShownError> {
        let member = &self.members[position];
        let (_, workspace) = member.node_and_workspace()?;
        let has_run = workspace.log_modified().await? != member.record.log_modified;
        let mut found = self.compare_others(member, inventory, kept).await;
        if has_run || member.record.receipt.is_some() {
            // Its history was judged before. Unless it has run since, only writes that are found count now.
            let files = if has_run {
                Files::Current
            } else {
                Files::Source
            };
            let item = Item {
                files,
                ..Item::current(member.name(), Reading::NotCompared)
            };
            found.push(
                self.compare_on_node(member, workspace, item, None, kept)
                    .await,
            );
        } else {
            // A release without receipts has judged these files, but no others.
            found.push((
                Item::current(member.name(), Reading::Exempt(Exemption::GivenUp)),
                None,
            ));
        }
        let first = Ledger::account(found.iter().map(|it| it.0.clone()), Kept::Recovered);
        let (listed, mut new) = (losses::load(&self.context.run()), Vec::new());
        for ((item, data), entry) in found.iter_mut().zip(first.entries()) {
            if entry.verdict == Verdict::NeedsConsent
                && let Some(data) = data
                && let Ok(difference) = data.difference(&kept.data).await
            {
                if difference.a.keys == 0 && difference.a.revision < difference.b.revision {
                    item.reading = Reading::Exempt(Exemption::NoData);
                } else if difference.is_empty() && !difference.is_partial() {
                    item.reading = Reading::of_differing_keys(0);
                } else if listed.iter().any(|it| it.has_keys_of(&difference)) {
                    item.reading = Reading::Exempt(Exemption::GivenUp);
                } else {
                    new.push(difference);
                }
            }
        }
        Ok((
            Ledger::account(found.into_iter().map(|it| it.0), Kept::Recovered),
            new,
        ))
    }

    pub fn write_result(&self, ledger: &Ledger, member: &str) -> Result<(), ShownError> {
        match ledger.containment_of(member) {
            Some(containment) => self.context.write_event(Event::Compared {
                member: member.to_owned(),
                containment,
            }),
            None => Ok(()),
        }
    }

    /// The refusal for data that has appeared on `member` during the run.
    pub fn late_refusal(&self, member: &str, found: &[Difference]) -> Refusal {
        let destroyed = String::from_iter(
            self.record
                .choices
                .destroyed
                .iter()
                .map(|it| format!(" --destroyed {}", base::shell::quote(it))),
        );
        let choice = Choice::new(
            "Set its data aside, and continue.",
            [format!(
                "{}{destroyed} --accept-data-loss",
                self.context.resume_command()
            )
            .into()],
        );
        Refusal::new(
            RefusalId::NewerDataExists,
            format!("{member} has run since the recovery read its data, or its files have changed, and it has writes that may be nowhere else"),
            "Its data is still in place. Writes cannot be merged, so repeat those that you need.",
        ).with_choices([losses::with_differences(choice, found)])
    }
}

impl Recovery {
    /// Clears the files that a stopped member has now. `voter` has the kept data, if that has grown since the restore.
    pub(crate) async fn clear_member(
        &mut self,
        position: usize,
        voter: Option<usize>,
    ) -> Result<Clearance, Failure> {
        let (gate, member) = (self.gate(), &self.members[position]);
        let inventory = gate.inventory(position).await?;
        if let Some(clearance) = member
            .record
            .receipt
            .as_ref()
            .and_then(|it| it.renew(&inventory.fingerprint))
        {
            return Ok(clearance);
        }
        let kept = match voter.and_then(|at| self.members[at].workspace.as_ref()) {
            Some(workspace) => Reference {
                data: StoredData::new(
                    "the new cluster",
                    Some(workspace.machine.clone()),
                    workspace.paths.location(),
                ),
                circumstances: Default::default(),
            },
            None => gate.result(&self.record.recovered_data()?.snapshot)?,
        };
        let (ledger, found) = Box::pin(gate.compare_again(position, &inventory, &kept)).await?;
        let name = member.name().to_owned();
        gate.write_result(&ledger, &name)?;
        let Some(clearance) = ledger.clear(self.record.consent()) else {
            // A refusal would undo a new run, after which there is nothing to resume.
            if !self.has_new_cluster_started() && self.record.prepared.is_none() {
                return Err(Failure::failed(format!(
                    "the files of {name} have changed during the recovery"
                )));
            }
            return refuse(gate.late_refusal(&name, &found));
        };
        losses::save(
            &self.context,
            &[losses::load(&self.context.run()), found].concat(),
        )?;
        if ledger
            .entries()
            .iter()
            .any(|it| !matches!(it.verdict, Verdict::Cleared))
        {
            self.doubt_result(vec![name]);
        }
        // Once the data is set aside, a resumed run could no longer find this out.
        self.members[position].record.receipt = Some(clearance.receipt(inventory.fingerprint));
        self.save_record()?;
        Ok(clearance)
    }
}
