// SPDX-License-Identifier: Apache-2.0

//! The one path from a request to its plan: search, choose a moment, save it, and compare it with the cluster.

use std::collections::{BTreeMap, BTreeSet};

use base::error::ShownError;
use engine::{Environment, Operation as _, StepId};
use kube_objects::object::Field;
use kube_objects::{ObjectKey, Pattern, ResourceName, Selection};
use kubernetes::objects::Kinds;
use recreation::{Deletion, Instance, Members, Moment, Moments, Window};

use super::files::Files;
use super::plan::Plan;
use super::presence::{Presence, Presences};
use super::report::some_of;
use super::request::Namespaces;
use super::saved::Saved;
use super::source::{Origin, Source};
use super::{Undeletion, volumes};

impl Undeletion {
    fn resolve_request(&mut self) -> Result<Selection, ShownError> {
        let request = &mut self.request;
        let default = self.api.target.client.default_namespace();
        match &request.namespaces {
            Namespaces::One(name) => request.manifests.place(name, true, &self.kinds)?,
            _ => request.manifests.place(default, false, &self.kinds)?,
        }
        if request.namespaces == Namespaces::OfContext && request.manifests.objects.is_empty() {
            request.namespaces = Namespaces::One(default.to_owned());
        }
        let selection = request.selection(&self.kinds)?;
        if request.namespaces != Namespaces::All
            && selection.0.iter().all(|it| it.namespace.is_none())
        {
            request.namespaces = Namespaces::OfContext;
        }
        Ok(selection)
    }

    pub(super) async fn make_plan(&mut self, environment: &Environment) -> Result<(), ShownError> {
        self.kinds = Kinds::discover(&self.api).await?;
        let selection = self.resolve_request()?;
        // A disk can be destroyed within seconds, and no search brings it back.
        self.endangered = volumes::endangered(&self.api, &self.kinds, &selection).await?;
        for advice in self.volume_warnings(|_| true) {
            self.context.warn(&advice.to_string());
        }

        let files = Files::new(environment, self.request.encryption_config.clone());
        let source = self.find(&files, &selection).await?;
        self.named_source = self.request.from.clone();
        (self.origin, self.reach) = (source.origin, source.reach);
        let mut moments = source.moments(&self.request, &selection, &self.kinds);
        if moments.all.is_empty() && !self.request.window.is_open() {
            source.require_times()?;
        }
        if source.is_survey && !source.has_loss(&moments) {
            moments.all.clear();
        }
        if !moments.all.is_empty() && (source.is_survey || moments.obvious().is_none()) {
            return self.ask(source, &moments, &selection);
        }
        let (chosen, presence) = self.plan_from(source, &moments, &selection).await?;
        // The files have the resources of a definition even while it is gone.
        if self.origin != Origin::Backup && self.plan.evidence.is_empty() {
            let definitions = self
                .plan
                .create
                .keys()
                .filter(|it| it.resource.as_str() == ResourceName::DEFINITIONS);
            self.request.unread_definitions.extend(definitions.cloned());
        }

        let mut missing = self.sort_unchosen(&selection, &chosen, &presence);
        if self.plan.create.is_empty() {
            self.refusals.extend(self.terminating_refusal());
        } else if !self.request.manifests.objects.is_empty() {
            // `kubectl delete -f` also goes on after an object that is not found.
            self.reject_missing(std::mem::take(&mut missing));
        }
        if !missing.is_empty() && !self.context.has_begun()
            || chosen.is_empty() && self.plan.existing.is_empty()
        {
            self.refusals
                .push(self.not_found_refusal(&files, &selection, &missing).await);
        } else {
            self.reject_missing(missing);
        }
        // An interrupted run ends with its report.
        if !self.context.has_begun() {
            self.refusals.extend(self.taken_refusal());
        }
        self.refusals.extend(self.unproved_refusal());
        self.refusals.extend(self.decryption_refusals());
        if self.steps().is_empty() && self.refusals.is_empty() {
            self.forget_returned();
        }
        Ok(())
    }

    /// Of the named objects whose deletion was not found, notes those that exist and returns the others.
    fn sort_unchosen(
        &mut self,
        selection: &Selection,
        chosen: &BTreeSet<ObjectKey>,
        presence: &Presences,
    ) -> Vec<ObjectKey> {
        let is_unread = |key: &ObjectKey| {
            key.containers()
                .any(|it| self.request.unread_definitions.contains(&it))
        };
        // A namespace that exists may have been created again without its contents.
        let is_whole = |key: &ObjectKey| {
            Pattern::contents_of(key).is_none() || !self.request.manifests.objects.is_empty()
        };
        let (present, missing): (Vec<_>, Vec<_>) = selection
            .named()
            .filter(|it| !chosen.contains(it) && !is_unread(it))
            .partition(|it| presence[it].uid().is_some() && is_whole(it));
        if !present.is_empty() && self.origin.expires() {
            let mut note = format!(
                "No deletion of {} was found in {}.",
                some_of(&present),
                self.source()
            );
            if self.origin == Origin::History && chosen.is_empty() {
                note += &format!(
                    " If it was replaced earlier, search the members' files: `{}`",
                    self.command_over_ssh()
                );
            }
            base::list::add_new(&mut self.notes, [note]);
        }
        self.plan.existing.extend(present);
        missing
    }

    fn reject_missing(&mut self, missing: Vec<ObjectKey>) {
        for key in missing {
            let reason = match self.kinds.of(&key.resource) {
                Some(_) => format!("no deletion of it was found in {}", self.source()),
                None => "the server lacks its kind, so undelete its definition first".to_owned(),
            };
            self.plan.rejected.insert(key, reason);
        }
    }

    /// Returns the chosen objects, and whether they and the named ones exist.
    async fn plan_from(
        &mut self,
        mut source: Source,
        moments: &Moments,
        selection: &Selection,
    ) -> Result<(BTreeSet<ObjectKey>, Presences), ShownError> {
        let nothing = Moment {
            window: self.request.window,
            members: Members::new(),
            span: 0..0,
        };
        let moment = moments.obvious().unwrap_or(&nothing);
        let mut chosen = BTreeSet::from_iter(moment.members.keys().cloned());
        if let Some(confirmed) = &self.request.confirmed {
            chosen.retain(|it| confirmed.contains(it));
        }
        for other in &moments.all {
            let own = other.members.iter().filter(|(key, it)| {
                !moment.members.contains_key(key)
                    && !recreation::is_left_out(&source.instances[**it])
            });
            self.other_moments
                .push((other.window, own.map(|it| it.0.clone()).collect()));
        }
        let mut found = moment.narrow(std::mem::take(&mut source.instances));
        self.nearby = recreation::deleted_nearby(&found, moment);
        // The next compaction or write can come at any moment, so nothing that can fail or wait goes before this.
        self.save_moment(&source, &found, &chosen, selection)?;
        if self.request.from == self.named_source {
            self.window = moment.window;
        }
        if source.origin != Origin::Backup {
            self.request.confirmed = Some(chosen.clone());
        }

        let mut keys = BTreeSet::from_iter(chosen.iter().cloned().chain(selection.named()));
        keys.extend(BTreeSet::from_iter(
            keys.iter().flat_map(ObjectKey::containers),
        ));
        let sealed = found.values().filter(|it| {
            it.object().is_none()
                && !keys.contains(&it.key)
                && !recreation::is_left_out(it)
                && !chosen.is_empty()
        });
        let elsewhere = self.other_moments.iter().flat_map(|it| &it.1);
        let others = sealed
            .map(|it| &it.key)
            .chain(&self.nearby)
            .chain(elsewhere)
            .cloned()
            .collect();
        let (presence, mut others) = tokio::try_join!(
            Presence::read_all(&self.api, &self.kinds, keys),
            Presence::read_all(&self.api, &self.kinds, others)
        )?;
        others.retain(|_, it| it.uid().is_none());
        let returned = Vec::from_iter(self.nearby.extract_if(.., |it| others.remove(it).is_none()));
        for (_, keys) in &mut self.other_moments {
            keys.retain(|it| others.remove(it).is_some());
        }
        if !others.is_empty() {
            source.limits.push(format!("these are gone too, and without their values or encryption keys it is unknown whether the selected objects owned them: {}", some_of(others.keys())));
        }
        let gone = chosen
            .iter()
            .filter(|it| presence[it].uid().is_none())
            .map(|it| &found[it]);
        let gone = Vec::from_iter(gone.filter(|it| !recreation::is_left_out(it)));
        self.groups = recreation::groups(&gone, self.window);

        // A manifest also has the Jobs that had finished, and they must not run again.
        let named = selection
            .named()
            .filter(|_| self.request.manifests.objects.is_empty())
            .collect();
        let (plan, again) = Plan::make(
            (&self.api, &self.kinds),
            &named,
            &mut found,
            &chosen,
            &presence,
            self.request.older,
        )
        .await?;
        self.plan = plan;
        self.plan.settled.extend(returned);
        for (key, patch) in &self.plan.patches {
            self.patches
                .insert(key.clone(), self.store().save_input("patch-", patch)?);
        }
        self.reject_taken(again, &moments.frequent, &presence);
        self.unblocking = self.plan_unblocking().await?;
        self.way_back = self.plan_way_back().await?;
        self.unsearched = self.unsearched_definitions(&found, &chosen, selection);
        let notes = self.notes_on(&found, &presence, &moments.frequent);
        base::list::add_new(&mut self.notes, source.notes.into_iter().chain(notes));
        base::list::add_new(&mut self.limits, source.limits);
        Ok((chosen, presence))
    }

    fn save_moment(
        &mut self,
        source: &Source,
        found: &BTreeMap<ObjectKey, Instance>,
        chosen: &BTreeSet<ObjectKey>,
        selection: &Selection,
    ) -> Result<(), ShownError> {
        // The file has one deletion of each name, but can also have the deletions of other searches.
        let times = Vec::from_iter(
            chosen
                .iter()
                .map(|it| found[it].time())
                .filter(|_| self.request.all),
        );
        self.saved_window = Window {
            since: times.iter().copied().min().flatten(),
            until: self
                .request
                .window
                .until
                .and(times.iter().copied().max().flatten()),
        };
        if chosen.is_empty() || !source.origin.expires() && self.saving.file.is_none() {
            return Ok(());
        }
        let mut keys = chosen | &self.nearby;
        keys.extend(BTreeSet::from_iter(
            keys.iter().flat_map(ObjectKey::containers),
        ));
        let instances = keys.iter().filter_map(|it| found.get(it));
        self.save(Saved::of(
            instances,
            &source.limits,
            self.searches(selection),
        ))
    }

    /// The history has no object of a kind whose definition is gone. One that went before a namespace had none in it.
    fn unsearched_definitions(
        &self,
        found: &BTreeMap<ObjectKey, Instance>,
        chosen: &BTreeSet<ObjectKey>,
        selection: &Selection,
    ) -> BTreeSet<String> {
        let namespaces = selection
            .named()
            .filter(|it| it.resource.as_str() == ResourceName::NAMESPACES);
        let mut since = namespaces
            .filter_map(|it| Some(found.get(&it)?.position()))
            .min();
        if selection.0.iter().any(|it| it.resource.is_none()) {
            since = Some(i64::MIN);
        }
        let definitions = found.values().filter(|it| {
            it.key.resource.as_str() == ResourceName::DEFINITIONS
                && it.evidence.is_none()
                && it
                    .deletion
                    .is_some_and(|it| since.is_some_and(|since| it.by > since))
                && !chosen.contains(&it.key)
                && self
                    .kinds
                    .of(&ResourceName::new(&it.key.name, ""))
                    .is_none()
                && it.object().is_some_and(|it| {
                    it.at(&[Field("spec", 2), Field("scope", 0)]).text() != "Cluster"
                })
        });
        definitions.map(|it| it.key.name.clone()).collect()
    }

    /// Searches the history again, now that the server knows the kinds of the definitions, and plans again.
    pub(super) async fn read_defined_resources(&mut self) -> Result<(), ShownError> {
        let mut definitions = self.request.unread_definitions.clone();
        definitions.retain(|it| self.kinds.of(&ResourceName::new(&it.name, "")).is_some());
        let selection = self.request.selection(&self.kinds)?;
        let from = self.request.from.clone();
        let saved = from.as_deref().map(Saved::read).transpose()?.flatten();
        let Some(mut source) = saved
            .filter(|_| !definitions.is_empty())
            .map(|it| it.into_source(&selection, &[]))
        else {
            return Ok(());
        };
        if let Some(moment) = source
            .moments(&self.request, &selection, &self.kinds)
            .obvious()
        {
            source.instances = moment.narrow(source.instances).into_values().collect();
        }
        let mut fresh = super::history::find(&self.api, &self.kinds, &selection).await?;
        let mut lifetimes = BTreeMap::new();
        for definition in source
            .instances
            .iter()
            .filter(|it| definitions.contains(&it.key))
        {
            if fresh
                .instances
                .iter()
                .all(|it| it.uid() != definition.uid())
            {
                fresh.limits.push(format!("the resources of {} were not read, because the history no longer reaches its deletion. Name a backup with `--from FILE`", definition.key.name));
            }
            lifetimes.extend(
                definition
                    .deletion
                    .map(|it| (ResourceName::new(&definition.key.name, ""), it)),
            );
        }
        // The definition may have been installed again, with resources of the same names.
        fresh.instances.retain(|instance| {
            match (lifetimes.get(&instance.key.resource), instance.deletion) {
                (Some(Deletion { born, by, .. }), Some(own)) => own.born <= *by && own.by >= *born,
                _ => true,
            }
        });
        let resources = Selection(
            definitions
                .iter()
                .filter_map(Pattern::contents_of)
                .collect(),
        );
        let mut members = Members::new();
        let moments = fresh.moments(&Default::default(), &resources, &self.kinds);
        for moment in moments.all {
            members.extend(moment.members);
        }
        // The run is confirmed, so it is too late for a question.
        for key in moments.contested {
            members.remove(&key);
            let reason = "it was deleted several times with different contents. Undelete it by its name to choose one";
            self.plan.rejected.insert(key, reason.to_owned());
        }
        let known = BTreeSet::from_iter(source.keys().into_iter().cloned());
        for (index, instance) in fresh.instances.into_iter().enumerate() {
            if members.get(&instance.key) == Some(&index) && !known.contains(&instance.key) {
                source.instances.push(instance);
            }
        }
        source.limits.append(&mut fresh.limits);
        (source.notes, source.origin) = (fresh.notes, Origin::History);
        self.request
            .confirmed
            .get_or_insert_default()
            .extend(members.into_keys());
        self.request
            .unread_definitions
            .retain(|it| !definitions.contains(it));
        let rejected = std::mem::take(&mut self.plan.rejected);
        let moments = source.moments(&self.request, &selection, &self.kinds);
        let (chosen, presence) = self.plan_from(source, &moments, &selection).await?;
        let missing = self.sort_unchosen(&selection, &chosen, &presence);
        self.reject_missing(missing);
        self.plan.rejected.extend(rejected);
        self.plan
            .existing
            .retain(|it| !self.created.contains_key(it));
        self.checkpoint(StepId::Create)
    }
}
