// SPDX-License-Identifier: Apache-2.0

//! Why an undeletion creates nothing, and what to do instead.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use base::human::{human_age, human_time, pluralize};
use kube_objects::{ObjectKey, Selection, Undecryptable};
use planner::{Choice, Refusal, RefusalId};
use recreation::Window;
use recreation::remains::Evidence;

use super::files::Files;
use super::next_steps::Advice;
use super::plan::ONLY_OLDER;
use super::presence::Presence;
use super::report::{counts, some_of};
use super::source::Origin;
use super::{OlderValues, Request, Undeletion};

const MAX_OFFERS: usize = 3;
/// A large backup takes seconds to read. This many cover what the shipped schedule keeps.
pub(super) const MAX_OPENED_BACKUPS: usize = 30;

/// Returns the end of the sentence that names a provider, and the remedy. `given` is `--encryption-config`.
fn decryption_advice(problem: Undecryptable, given: Option<&Path>) -> (String, &'static str) {
    match (problem, given) {
        (Undecryptable::Kms, _) => (
            "whose keys never leave its plugin".to_owned(),
            "Only an API server can read them. Omit `--from` within minutes of the deletion, or restore the backup onto a spare cluster with that provider.",
        ),
        (Undecryptable::NoProvider, None) => (
            "which was not found".to_owned(),
            "Add `--encryption-config FILE`, or `--ssh USER@HOST` to use the API server's own file.",
        ),
        (Undecryptable::NoProvider, Some(path)) => (
            format!("which {path:?} does not list for these resources"),
            "Name the configuration from the time of the backup instead. It must list both the resource and that key.",
        ),
        (Undecryptable::WrongKey, None) => (
            "and the key of that name does not decrypt them".to_owned(),
            "Add `--encryption-config FILE` with the keys from the time of the backup.",
        ),
        (Undecryptable::WrongKey, Some(path)) => (
            format!("and the key of that name in {path:?} does not decrypt them"),
            "Name the configuration from the time of the backup instead.",
        ),
    }
}

impl Undeletion {
    pub(super) fn terminating_refusal(&self) -> Option<Refusal> {
        let first = self.plan.terminating.first()?;
        let sentence = match self.plan.terminating.len() {
            1 => format!("{first} is still terminating"),
            _ => format!("{} are still terminating", some_of(&self.plan.terminating)),
        };
        let advice = [self.relevant_volume_warnings(), self.unblocking.clone()].concat();
        Some(Advice::refusal(
            RefusalId::StillTerminating,
            &sentence,
            advice,
        ))
    }

    pub(super) async fn not_found_refusal(
        &self,
        files: &Files<'_>,
        selection: &Selection,
        missing: &[ObjectKey],
    ) -> Refusal {
        let (window, request) = (self.request.window, &self.request);
        let subject = match missing {
            [] => format!(
                "anything for `{}{}`",
                request.subject(),
                request.window_arguments()
            ),
            _ if window.is_open() => some_of(missing),
            _ => format!(
                "{} for `{}`",
                some_of(missing),
                request.window_arguments().trim_start()
            ),
        };
        let mut remedy = Vec::new();
        let sentence = if self.origin == Origin::History {
            remedy.push(
                match self.limits.is_empty() && window.is_open() {
                    true => "Check the name and the namespace. If they are right, it is too late for the history."
                        .to_owned(),
                    false => "Check the name and the namespace.".to_owned(),
                },
            );
            remedy.push(match self.reach {
                Some(time) => format!("The history begins at {}.", human_time(time)),
                None => "The history lasts five to ten minutes.".to_owned(),
            });
            format!("no deletion of {subject} was found in etcd's history")
        } else if self.origin == Origin::Files && self.named_source.is_none() {
            let is_covered = self.reach.is_some_and(|it| Some(it) < window.since);
            remedy.push(match is_covered {
                true => "Check the namespace, and try an earlier `--since`.".to_owned(),
                false => "Check the name and the namespace. If they are right, it is too late."
                    .to_owned(),
            });
            remedy.extend(
                self.reach
                    .map(|it| format!("The longest log begins at {}.", human_time(it))),
            );
            format!("no deletion of {subject} was found in etcd's history or in the members' logs")
        } else {
            remedy.push(
                "Check the name and the namespace, and that the object existed at that time."
                    .to_owned(),
            );
            format!("{} does not have {subject}", self.source())
        };
        remedy.extend(self.source_notes());

        let (offers, unopened) = self.files_with(files, selection, missing).await;
        remedy.extend(cluster::backups::unreadable_note());
        if unopened > 0 {
            remedy.push(format!("The search left out {}, as unreadable or older than the newest {MAX_OPENED_BACKUPS}.", pluralize(unopened as u64, "backup")));
        }
        remedy.push(match (offers.is_empty(), files.reaches_nodes()) {
            (false, _) if !window.is_open() || self.request.selector.is_some() => {
                "These files have other objects, which may not match. A backup also has what was deleted on purpose, so read the plan:".to_owned()
            }
            (false, _) => "These files have what is missing:".to_owned(),
            (true, true) => "No backup or saved file in the usual places has it. Name a backup with `--from FILE`.".to_owned(),
            (true, false) => "No backup or saved file in the usual places on this machine has it. Name a backup with `--from FILE`.".to_owned(),
        });
        let choices = offers.into_iter().map(|(path, label)| {
            let request = Request {
                from: Some(path),
                window: Window::default(),
                ..self.request.clone()
            };
            Choice::new(label, [self.command(&request).into()])
        });
        let further = (self.origin == Origin::History && !files.reaches_nodes()).then(|| {
            Choice::new(
                "The members' files often keep deleted objects for hours. If you can log in to the nodes, search them at once.",
                [self.command_over_ssh().into()],
            )
        });
        Refusal::new(RefusalId::ObjectsNotFound, sentence, remedy.join(" "))
            .with_choices(further.into_iter().chain(choices))
    }

    /// Refuses a run that has nothing to create, because no last value was found.
    pub(super) fn unproved_refusal(&self) -> Option<Refusal> {
        let plan = &self.plan;
        let unproved = Vec::from_iter(
            plan.evidence
                .iter()
                .filter(|it| *it.1 != Evidence::Last)
                .map(|it| it.0),
        );
        if unproved.is_empty()
            || !plan.create.is_empty()
            || !plan.finish.is_empty()
            || !plan.terminating.is_empty()
        {
            return None;
        }
        let sentence = format!("the last value of {} was not found", some_of(unproved));
        let mut notes = self.source_notes();
        notes.extend(
            (!plan.older.is_empty())
                .then(|| format!("These have an older value: {}.", self.older_values())),
        );
        let advice = notes
            .iter()
            .map(|it| Advice::new(it, []))
            .chain(self.unproved_advice());
        Some(Advice::refusal(
            RefusalId::ObjectsNotFound,
            &sentence,
            advice.collect(),
        ))
    }

    pub(super) fn unproved_advice(&self) -> Vec<Advice> {
        let mut advice = Vec::new();
        if self
            .plan
            .evidence
            .values()
            .any(|it| *it == Evidence::NameOnly)
        {
            advice.push(Advice::new(
                "What is known only by name was last written before the log begins, and its pages are overwritten. Name a backup with `--from FILE`, or apply it again from your own sources.",
                [],
            ));
        }
        if self.plan.rejected.values().any(|it| it == ONLY_OLDER) {
            let request = Request {
                older: OlderValues::Included,
                ..self.again()
            };
            advice.push(Advice::new(
                "An older value lacks any later change. To create those objects anyway:",
                [self.command(&request)],
            ));
        }
        advice
    }

    /// The newest files that have a missing object, each with a label, and how many backups were not read.
    async fn files_with(
        &self,
        files: &Files<'_>,
        selection: &Selection,
        missing: &[ObjectKey],
    ) -> (Vec<(PathBuf, String)>, usize) {
        let is_other = |path: &PathBuf| Some(path) != self.request.from.as_ref();
        let (mut offers, mut unopened) = (Vec::new(), 0);
        for (path, saved) in self.store().files().filter(|it| is_other(&it.0)) {
            let keys = saved.keys().into_iter().cloned();
            if offers.len() < MAX_OFFERS && self.has_lost_object(keys, selection, missing).await {
                offers.push((path, "What an earlier search has saved.".to_owned()));
            }
        }
        for (number, (path, time)) in files
            .backups()
            .await
            .into_iter()
            .filter(|it| is_other(&it.0))
            .enumerate()
        {
            if offers.len() == MAX_OFFERS {
                break;
            }
            let extract = if number < MAX_OPENED_BACKUPS {
                files.extract(&path, selection).await.ok()
            } else {
                None
            };
            unopened += usize::from(extract.is_none());
            let keys = extract
                .into_iter()
                .flat_map(|it| it.objects)
                .map(|it| it.key);
            if self.has_lost_object(keys, selection, missing).await {
                offers.push((path, format!("A backup that is {} old.", human_age(time))));
            }
        }
        (offers, unopened)
    }

    async fn has_lost_object(
        &self,
        keys: impl Iterator<Item = ObjectKey>,
        selection: &Selection,
        missing: &[ObjectKey],
    ) -> bool {
        let mut keys = BTreeSet::from_iter(keys.filter(|it| selection.matches(it)));
        if !missing.is_empty() {
            return missing.iter().any(|it| keys.contains(it));
        }
        keys.retain(|it| !recreation::is_always_managed(&it.resource));
        let presence = Presence::read_all(&self.api, &self.kinds, keys).await;
        presence.is_ok_and(|all| all.values().any(|it| it.uid().is_none()))
    }

    pub(super) fn decryption_refusals(&self) -> Vec<Refusal> {
        let mut refusals = Vec::new();
        for ((problem, sealing), keys) in &self.plan.undecrypted {
            // No key can help, so the other objects do not wait for these.
            if *problem == Undecryptable::Kms && !self.plan.create.is_empty() {
                continue;
            }
            let (cause, remedy) =
                decryption_advice(*problem, self.request.encryption_config.as_deref());
            refusals.push(Refusal::new(
                RefusalId::CannotDecrypt,
                format!("{} need {sealing}, {cause}", counts(keys)),
                remedy,
            ));
        }
        refusals
    }
}

#[test]
fn a_configuration_that_was_given_is_not_asked_for() {
    for problem in [Undecryptable::NoProvider, Undecryptable::WrongKey] {
        let (cause, remedy) = decryption_advice(problem, Some(Path::new("keys.yaml")));
        assert!(
            cause.contains("keys.yaml") && !remedy.contains("Add"),
            "{cause}. {remedy}"
        );
        assert!(
            decryption_advice(problem, None)
                .1
                .contains("Add `--encryption-config")
        );
    }
}
