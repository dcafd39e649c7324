// SPDX-License-Identifier: Apache-2.0

//! What to do if another object has taken a name. Only the user may delete or change that object.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use base::error::ShownError;
use base::shell::{for_user_shell, join};
use engine::journal::load_runs;
use engine::{Kind, StepId};
use kube_objects::{Object, ObjectKey, ResourceName};
use model::kubectl_with;
use planner::{Refusal, RefusalId};
use recreation::helm::{self, Obstacle};
use recreation::{Objects, VolumeState};

use super::Undeletion;
use super::commands::list_of;
use super::next_steps::Advice;
use super::plan::Likeness;
use super::presence::{Presences, owner_key};
use super::report::some_of;
use super::request::{self, Request};

pub(super) const TAKEN: &str = "another object has taken its name";

impl Undeletion {
    /// Rejects those of the `differing` objects that the user has lost.
    pub(super) fn reject_taken(
        &mut self,
        mut differing: Objects,
        frequent: &BTreeSet<ObjectKey>,
        presence: &Presences,
    ) {
        differing.retain(|key, _| self.plan.likeness.get(key) == Some(&Likeness::Different));
        // What an earlier run has returned is the same object, even if it has changed since.
        let mut returned = BTreeMap::new();
        if !differing.is_empty() {
            let runs = load_runs(&self.context.options.runs_dir).unwrap_or_default();
            for run in runs.iter().filter(|it| it.operation == Kind::Undelete) {
                returned.extend(
                    run.read_json::<Request>(request::FILE)
                        .unwrap_or_default()
                        .returned,
                );
            }
        }
        differing.retain(|key, old| {
            let ancestors = successors(presence[key].uid(), |it| {
                returned.get(*it).map(String::as_str)
            });
            ancestors
                .take(returned.len() + 1)
                .all(|it| it != recreation::uid_of(old))
        });

        // The runs of 3f27a2e did not record them, and may have created any of these objects.
        if self
            .context
            .run()
            .begun
            .iter()
            .any(|it| it.0 == StepId::Create)
        {
            self.request.taken.get_or_insert_default();
        }
        let (plan, known) = (&mut self.plan, &mut self.request.taken);
        differing.retain(|key, old| {
            let is_lost = match key.resource.as_str() {
                ResourceName::CLAIMS => plan
                    .volumes
                    .iter()
                    .any(|it| it.claim == *key && it.state == VolumeState::Unused),
                _ if recreation::settings_patch(key, old, None).is_some() => {
                    self.patches.contains_key(key)
                }
                ResourceName::NAMESPACES => false,
                _ => !recreation::is_replaceable(key, old),
            };
            // A controller can change what this run has created before an interruption.
            let is_foreign = known.as_ref().is_none_or(|it| it.contains(key))
                || ["secrets", "configmaps"].contains(&key.resource.as_str());
            is_lost && is_foreign && !frequent.contains(key)
        });
        known.get_or_insert_with(|| differing.keys().cloned().collect());
        plan.rejected
            .extend(differing.keys().map(|it| (it.clone(), TAKEN.to_owned())));
        // Under another definition, an owner may be unreadable. Its dependents would lose it for good.
        let mut held = Vec::new();
        for (key, object) in &plan.create {
            for owner in recreation::owners(key, object) {
                let owner =
                    owner_key(&self.kinds, key, &owner).filter(|it| !presence.contains_key(it));
                let definition = owner.and_then(|it| {
                    it.containers()
                        .find(|it| it.resource.as_str() == ResourceName::DEFINITIONS)
                });
                held.extend(
                    definition
                        .filter(|it| differing.contains_key(it))
                        .map(|it| (key.clone(), format!("it needs {it}"))),
                );
            }
        }
        plan.rejected.extend(held);
        plan.reject_dependents(|_| true);
        plan.create
            .retain(|key, _| !plan.rejected.contains_key(key));
        plan.taken = differing;
    }

    fn reinstalled(&self) -> impl Iterator<Item = &helm::Release> {
        let releases = self.plan.releases.iter();
        releases
            .filter(|it| it.1 == Obstacle::Reinstalled)
            .map(|it| &it.0)
    }

    /// The commands that put the originals in place. Claims and settings have advice of their own.
    pub(super) async fn plan_way_back(&self) -> Result<Vec<Advice>, ShownError> {
        let is_uninstalled = |old: &Object| {
            !helm::is_kept(old)
                && helm::release_of(old).is_some_and(|own| self.reinstalled().any(|it| *it == own))
        };
        let taken = Vec::from_iter(self.plan.taken.iter().filter(|(key, old)| {
            !self.patches.contains_key(key)
                && key.resource.as_str() != ResourceName::CLAIMS
                && !is_uninstalled(old)
        }));
        if taken.is_empty() && self.reinstalled().next().is_none() {
            return Ok(Vec::new());
        }
        if !self.saving.is_confirmed && self.exported.is_none() {
            let text = "To put the originals in their place, first save them, which shows the rest. The file can hold unencrypted Secrets.";
            return Ok(vec![Advice::new(text, [self.saving_command()])]);
        }

        let (mut replaced, mut replacements, mut deleted) = (Vec::new(), Vec::new(), Vec::new());
        for (key, old) in taken {
            let version = self
                .kinds
                .of(&key.resource)
                .map_or(old.api_version(), |it| &it.api_version);
            let present = self.api.object(key, version).await?;
            let present = present.is_success().then(|| present.body().clone());
            match present.and_then(|it| recreation::replacement(key, old, it)) {
                Some(replacement) => {
                    replaced.push(key);
                    replacements.push(replacement);
                }
                None => deleted.push(key),
            }
        }
        let mut advice = Vec::new();
        if !replaced.is_empty() {
            let file = self
                .store()
                .save_input("originals-", &list_of(&replacements))?;
            let file = file.to_string_lossy();
            let replace = kubectl_with(
                &self.context.options.access_flags,
                &join(["replace", "-f", &file]),
            );
            let text = format!(
                "Give {} the original contents. This overwrites the present ones, which do not return. Then remove the file, which is not encrypted, and restart the pods that use them.",
                some_of(replaced)
            );
            advice.push(Advice::new(
                text,
                [replace, join(["rm", &file])].map(|it| for_user_shell(&it)),
            ));
        }
        let mut needs_return = self.plan.rejected.len() > self.plan.taken.len();
        for release in self.reinstalled() {
            let text = format!(
                "The Helm release {} in {} was installed again. To return the earlier installation, uninstall the present one. This deletes all of its objects, including any claims with their data.",
                release.name, release.namespace
            );
            advice.push(Advice::new(
                text,
                [self.helm("uninstall", release, "--wait")],
            ));
            needs_return = true;
        }
        if !deleted.is_empty() {
            let mut text = format!(
                "Delete the present {}, but first pause any operator or GitOps tool that would create them again. What they own stays, unless a finalizer deletes it.",
                Vec::from_iter(deleted.iter().map(ToString::to_string)).join(", ")
            );
            if deleted
                .iter()
                .any(|it| it.resource.as_str() == ResourceName::DEFINITIONS)
            {
                text += " A definition takes all of its present resources with it. Its old ones return only while the history or the log has them.";
            }
            let volumes = deleted
                .iter()
                .filter(|it| it.resource.as_str() == ResourceName::VOLUMES);
            let mut commands = Vec::from_iter(volumes.map(|it| self.retain(&it.name)));
            commands.push(self.kubectl("delete", deleted, "--cascade=orphan"));
            advice.push(Advice::new(text, commands));
            needs_return = true;
        }
        if needs_return {
            advice.push(Advice::new(
                "Then return the originals.",
                [self.command(&self.again())],
            ));
        }
        Ok(advice)
    }

    /// Refuses a run that has nothing to create, because the names are taken.
    pub(super) fn taken_refusal(&self) -> Option<Refusal> {
        let sentence = match (self.reinstalled().next(), self.plan.taken.len()) {
            _ if !self.plan.create.is_empty() || !self.plan.finish.is_empty() => return None,
            (Some(release), _) => format!("the Helm release {} was installed again", release.name),
            (None, 0) => return None,
            (None, 1) => format!(
                "{} exists again, but differs",
                some_of(self.plan.taken.keys())
            ),
            (None, _) => format!(
                "{} exist again, but differ",
                some_of(self.plan.taken.keys())
            ),
        };
        let notes = Vec::from_iter(self.source_notes().iter().map(|it| Advice::new(it, [])));
        let advice = [notes, self.remaining_patches(), self.way_back.clone()].concat();
        Some(Advice::refusal(RefusalId::NameTaken, &sentence, advice))
    }
}
