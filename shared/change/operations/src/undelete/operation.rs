// SPDX-License-Identifier: Apache-2.0

//! Opens an undeletion. A resumed run plans again from the same file, and so skips what it has created.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use async_trait::async_trait;
use base::error::ShownError;
use cluster::access::kube_options;
use engine::command::Continuation;
use engine::journal::{Outcome, Run};
use engine::{Context, Environment, Failure, Kind, Operation, Report, StepId, Steps, Summary};
use jiff::Timestamp;
use kube_objects::{ObjectKey, Pattern, ResourceName, Selection};
use kubernetes::KubeTarget;
use kubernetes::objects::{Kinds, ObjectApi};
use planner::Refusal;
use recreation::{Group, Omission, VolumeState};

use super::create::{Create, Verify};
use super::files::Files;
use super::next_steps::Advice;
use super::ownership::UNFINISHED;
use super::plan::{Likeness, Plan};
use super::presence::{Presence, Presences};
use super::report::some_of;
use super::request::{self, Namespaces, Request};
use super::saved::{Saved, Store};
use super::saving::Saving;
use super::source::{Origin, Source};
use super::volumes::{self, Endangered};

pub struct Undeletion {
    pub(super) context: Context,
    pub(super) api: ObjectApi,
    pub(super) kinds: Kinds,
    /// Once what was found is saved, `from` names that file.
    pub(super) request: Request,
    /// `--from`, as the user gave it.
    pub(super) named_source: Option<PathBuf>,
    pub(super) saving: Saving,
    /// The file of `--save`, once it is written.
    pub(super) exported: Option<PathBuf>,
    /// What was found, while there is no consent to write it.
    pub(super) unsaved: Option<Saved>,
    pub(super) origin: Origin,
    pub(super) reach: Option<Timestamp>,
    /// The time of the first chosen deletion, if all have one.
    pub(super) since: Option<Timestamp>,
    pub(super) plan: Plan,
    pub(super) groups: Vec<Group>,
    /// The objects outside any namespace that went at about the same time, and are still gone.
    pub(super) nearby: BTreeSet<ObjectKey>,
    pub(super) endangered: Vec<Endangered>,
    /// How to let the deletion of terminating objects end.
    pub(super) unblocking: Vec<Advice>,
    pub(super) notes: Vec<String>,
    /// Why the source may lack objects.
    pub(super) limits: Vec<String>,
    pub(super) refusals: Vec<Refusal>,
    /// The objects that lack their settings, each with the file of its patch.
    pub(super) patches: BTreeMap<ObjectKey, PathBuf>,
    /// With the new UID.
    pub(super) created: BTreeMap<ObjectKey, String>,
    /// For each way in which objects differ from their originals, those objects.
    pub(super) changes: BTreeMap<String, BTreeSet<ObjectKey>>,
}

impl Undeletion {
    /// Finds the objects. It changes nothing in the cluster.
    pub async fn open(
        environment: Environment,
        request: Request,
        saving: Saving,
    ) -> Result<Self, ShownError> {
        request.pairs()?;
        let mut undeletion =
            Self::connect(&environment, Run::new(Kind::Undelete, "undelete"), request).await?;
        undeletion.saving = saving;
        undeletion.make_plan(&environment).await?;
        // A refusal is printed without the plan's notes.
        if !undeletion.refusals.is_empty()
            && undeletion.saving.is_confirmed
            && let Some(note) = undeletion.saving_note()
        {
            undeletion.context.note(&note);
        }
        let (subject, server) = (
            undeletion.request.subject(),
            undeletion.api.target.server.clone(),
        );
        // The same command finishes an interrupted run, instead of leaving it open.
        match environment
            .unfinished_runs(Kind::Undelete)?
            .into_iter()
            .find(|it| it.member == subject && it.cluster == server)
        {
            Some(earlier) if undeletion.refusals.is_empty() => {
                undeletion.context = environment.context(environment.cluster(), earlier)
            }
            _ => {
                let run = undeletion.context.run_mut();
                (run.member, run.cluster) = (subject, server);
            }
        }
        Ok(undeletion)
    }

    pub(crate) async fn reopen(
        environment: Environment,
        run: &Run,
        continuation: Continuation,
    ) -> Result<Self, ShownError> {
        let mut undeletion =
            Self::connect(&environment, run.clone(), run.read_json(request::FILE)?).await?;
        if continuation == Continuation::Resume {
            let server = &undeletion.api.target.server;
            if *server != run.cluster {
                return Err(ShownError::usage(format!(
                    "this run began on {}, but the kubeconfig now leads to {server}",
                    run.cluster
                ))
                .with_hint("Select that cluster with `--context NAME`."));
            }
            undeletion.saving.is_confirmed = true;
            undeletion.make_plan(&environment).await?;
        }
        Ok(undeletion)
    }

    async fn connect(
        environment: &Environment,
        run: Run,
        request: Request,
    ) -> Result<Self, ShownError> {
        net::install_crypto();
        let api = ObjectApi::new(KubeTarget::load(&kube_options(&environment.settings)).await?);
        Ok(Self {
            context: environment.context(environment.cluster(), run),
            api,
            kinds: Kinds::default(),
            request,
            named_source: None,
            saving: Saving::default(),
            exported: None,
            unsaved: None,
            origin: Origin::default(),
            reach: None,
            since: None,
            plan: Plan::default(),
            groups: Vec::new(),
            nearby: BTreeSet::new(),
            endangered: Vec::new(),
            unblocking: Vec::new(),
            notes: Vec::new(),
            limits: Vec::new(),
            refusals: Vec::new(),
            patches: BTreeMap::new(),
            created: BTreeMap::new(),
            changes: BTreeMap::new(),
        })
    }

    pub(super) fn store(&self) -> Store {
        Store {
            directory: self.context.options.snapshot_dir(),
            server: self.api.target.server.clone(),
        }
    }

    async fn make_plan(&mut self, environment: &Environment) -> Result<(), ShownError> {
        self.kinds = Kinds::discover(&self.api).await?;
        if self.request.namespaces == Namespaces::OfContext {
            self.request.namespaces =
                Namespaces::One(self.api.target.client.default_namespace().to_owned());
        }
        let selection = self.request.selection(&self.kinds)?;
        if self.request.namespaces != Namespaces::All
            && selection.0.iter().all(|it| it.namespace.is_none())
        {
            self.request.namespaces = Namespaces::OfContext;
        }
        // A disk can be destroyed within seconds, and no search brings it back.
        self.endangered = volumes::endangered(&self.api, &self.kinds, &selection).await?;
        for advice in self.volume_warnings(|_| true) {
            self.context.warn(&advice.to_string());
        }

        let files = Files::new(environment, self.request.encryption_config.clone());
        let source = self.find(&files, &selection).await?;
        self.named_source = self.request.from.clone();
        (self.origin, self.reach) = (source.origin, source.reach);
        let (chosen, presence) = self.plan_from(source, &selection).await?;
        // The files have the resources of a definition even while it is gone.
        if self.origin != Origin::Backup && self.plan.evidence.is_empty() {
            let definitions = self
                .plan
                .create
                .keys()
                .filter(|it| it.resource.as_str() == ResourceName::DEFINITIONS);
            self.request.unread_definitions.extend(definitions.cloned());
        }

        // A namespace that exists may have been created again without its contents.
        let (present, missing): (Vec<_>, Vec<_>) = selection
            .named()
            .filter(|it| !chosen.contains(it))
            .partition(|it| presence[it].uid().is_some() && Pattern::contents_of(it).is_none());
        self.plan.existing.extend(present);
        if self.plan.create.is_empty() {
            self.refusals.extend(self.terminating_refusal());
        }
        if !missing.is_empty() || chosen.is_empty() && self.plan.existing.is_empty() {
            self.refusals
                .push(self.not_found_refusal(&files, &selection, &missing).await);
        }
        self.refusals.extend(self.unproved_refusal());
        self.refusals.extend(self.decryption_refusals());
        if self.steps().is_empty() && self.refusals.is_empty() {
            self.forget_returned();
        }
        Ok(())
    }

    /// Returns the chosen objects, and whether they and the named ones exist.
    async fn plan_from(
        &mut self,
        mut source: Source,
        selection: &Selection,
    ) -> Result<(BTreeSet<ObjectKey>, Presences), ShownError> {
        let chosen = source.choose(&self.request, selection)?;
        self.nearby = recreation::deleted_nearby(&source.objects, &source.deletions, &chosen);
        // The next compaction or write can come at any moment, so nothing that can fail or wait goes before this.
        let is_wanted = source.origin.expires() || self.saving.file.is_some();
        if is_wanted && chosen.iter().any(|it| source.has(it)) {
            let is_filtered = self.request.selector.is_some() || self.request.since.is_some();
            let searches = if is_filtered { &[][..] } else { &selection.0 };
            self.save(Saved::of(
                &source,
                chosen.iter().chain(&self.nearby),
                searches,
            ))?;
        }
        self.since = chosen
            .iter()
            .map(|it| source.deletions.get(it)?.time)
            .min()
            .flatten();
        if source.origin != Origin::Backup {
            self.request.confirmed = Some(chosen.clone());
        }

        let mut keys = BTreeSet::from_iter(chosen.iter().cloned().chain(selection.named()));
        keys.extend(BTreeSet::from_iter(
            keys.iter().flat_map(ObjectKey::containers),
        ));
        let sealed = source
            .undecoded
            .keys()
            .chain(source.names())
            .filter(|it| !keys.contains(it) && !recreation::is_always_managed(&it.resource));
        let others = sealed.chain(&self.nearby).cloned().collect();
        let (presence, mut others) = tokio::try_join!(
            Presence::read_all(&self.api, &self.kinds, keys),
            Presence::read_all(&self.api, &self.kinds, others)
        )?;
        others.retain(|_, it| it.uid().is_none());
        self.nearby.retain(|it| others.remove(it).is_some());
        if !others.is_empty() {
            source.limits.push(format!("these are gone too, and without their values or encryption keys it is unknown whether the selected objects owned them: {}", some_of(others.keys())));
        }

        self.plan = Plan::make(
            (&self.api, &self.kinds),
            selection,
            &mut source,
            &chosen,
            &presence,
            self.request.older,
        )
        .await?;
        for (key, patch) in &self.plan.patches {
            self.patches
                .insert(key.clone(), self.store().save_patch(patch)?);
        }
        self.groups = recreation::groups(&self.plan.create, &source.deletions);
        self.unblocking = self.plan_unblocking().await?;
        let notes = self.notes_on(&source, selection, &presence);
        base::list::add_new(&mut self.notes, source.notes.into_iter().chain(notes));
        base::list::add_new(&mut self.limits, source.limits);
        Ok((chosen, presence))
    }

    /// Searches the history again, now that the server knows the kinds of the definitions, and plans again.
    pub(super) async fn read_defined_resources(&mut self) -> Result<(), ShownError> {
        let mut definitions = self.request.unread_definitions.clone();
        definitions.retain(|it| self.kinds.of(&ResourceName::new(&it.name, "")).is_some());
        let (selection, from) = (
            self.request.selection(&self.kinds)?,
            self.request.from.clone(),
        );
        let saved = from.as_deref().map(Saved::read).transpose()?.flatten();
        let Some(mut source) = saved
            .filter(|_| !definitions.is_empty())
            .map(|it| it.into_source(&selection, &[]))
        else {
            return Ok(());
        };
        let mut fresh = super::history::find(&self.api, &self.kinds, &selection).await?;
        for definition in definitions
            .iter()
            .filter(|it| !fresh.objects.contains_key(it))
        {
            fresh.limits.push(format!("the resources of {} were not read, because the history no longer reaches its deletion. Name a backup with `--from FILE`", definition.name));
        }
        let resources = Selection(
            definitions
                .iter()
                .filter_map(Pattern::contents_of)
                .collect(),
        );
        let found = fresh.choose(&Request::default(), &resources)?;
        for key in &found {
            if let (false, Some(object)) =
                (source.objects.contains_key(key), fresh.objects.remove(key))
            {
                source.objects.insert(key.clone(), object);
                source.deletions.extend(fresh.deletions.remove_entry(key));
            }
        }
        source.limits.append(&mut fresh.limits);
        source.notes = fresh.notes;
        source.origin = Origin::History;
        self.request.confirmed.get_or_insert_default().extend(found);
        let rejected = std::mem::take(&mut self.plan.rejected);
        self.plan_from(source, &selection).await?;
        self.plan.rejected.extend(rejected);
        self.plan
            .existing
            .retain(|it| !self.created.contains_key(it));
        self.request
            .unread_definitions
            .retain(|it| !definitions.contains(it));
        self.checkpoint(StepId::Create)
    }

    /// Once nothing is left to do, the saved file keeps only the objects of which the cluster has no copy.
    pub(super) fn forget_returned(&self) {
        let plan = &self.plan;
        let Some(path) = self
            .saved()
            .filter(|_| plan.rejected.is_empty() && !self.changes.contains_key(UNFINISHED))
        else {
            return;
        };
        // The user may still want a custom resource that was left out.
        let managed = plan.omitted.iter().filter(|(key, omission)| {
            **omission == Omission::Managed || !key.resource.group().contains('.')
        });
        let managed = managed.map(|it| it.0);
        let returned = self
            .created
            .keys()
            .chain(plan.with_likeness(Likeness::Same));
        let mut keys = BTreeSet::from_iter(
            returned
                .chain(managed)
                .chain(self.patches.keys())
                .chain(&plan.settled)
                .cloned(),
        );
        for volume in &plan.volumes {
            if matches!(
                volume.state,
                VolumeState::Unused | VolumeState::Reclaimable(_)
            ) {
                keys.remove(&volume.claim);
            }
        }
        if let Err(error) = self.store().forget(path, &keys) {
            self.context.warn(error.message());
        }
    }
}

#[async_trait(?Send)]
impl Operation for Undeletion {
    fn context(&self) -> &Context {
        &self.context
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn summary(&self) -> Summary {
        self.describe_plan()
    }

    fn steps(&self) -> Steps<Self> {
        let is_idle = self.plan.create.is_empty()
            && self.plan.finish.is_empty()
            && self.plan.rejected.is_empty()
            && !self.context.has_begun();
        if is_idle || !self.refusals.is_empty() {
            Vec::new()
        } else {
            vec![Box::new(Create), Box::new(Verify)]
        }
    }

    fn checkpoint(&mut self, _: StepId) -> Result<(), ShownError> {
        // The engine calls this only for a confirmed run. `resume` needs the objects.
        self.saving.is_confirmed = true;
        if let Some(found) = self.unsaved.take() {
            self.save(found)?;
        }
        Ok(self
            .context
            .journal()?
            .save_json(request::FILE, &self.request)?)
    }

    fn can_roll_back(&self) -> bool {
        false
    }

    async fn roll_back(&mut self) -> Result<(Outcome, String), Failure> {
        Ok((
            Outcome::ClosedIncomplete,
            "withdrawn: the run is closed, and the objects that it created remain".to_owned(),
        ))
    }

    async fn undo_refused(&mut self) -> Result<Option<Outcome>, Failure> {
        Ok(None)
    }

    fn report(&self) -> Result<Report, ShownError> {
        Ok(self.describe_result())
    }
}
