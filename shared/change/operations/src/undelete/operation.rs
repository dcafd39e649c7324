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
use kube_objects::ObjectKey;
use kubernetes::KubeTarget;
use kubernetes::objects::{Kinds, ObjectApi};
use planner::Refusal;
use recreation::{Group, Omission, VolumeState, Window};

use super::create::{Create, Verify};
use super::next_steps::Advice;
use super::ownership::UNFINISHED;
use super::plan::{Likeness, Plan};
use super::request::{self, Request};
use super::saved::{Saved, Store};
use super::saving::Saving;
use super::source::Origin;
use super::volumes::Endangered;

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
    /// Selects the chosen deletions again in the present source, which can be a saved file by now.
    pub(super) window: Window,
    /// What `window` becomes once the chosen deletions are saved.
    pub(super) saved_window: Window,
    /// For each other moment of the selection, its window and what only it has.
    pub(super) other_moments: Vec<(Window, Vec<ObjectKey>)>,
    /// The definitions that are gone, and whose resources the selection may have had.
    pub(super) unsearched: BTreeSet<String>,
    pub(super) plan: Plan,
    pub(super) groups: Vec<Group>,
    /// The objects outside any namespace that went at about the same time, and are still gone.
    pub(super) nearby: BTreeSet<ObjectKey>,
    pub(super) endangered: Vec<Endangered>,
    /// How to let the deletion of terminating objects end.
    pub(super) unblocking: Vec<Advice>,
    /// How to put the originals in the place of the objects that have taken their names.
    pub(super) way_back: Vec<Advice>,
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
        let subject = undeletion.request.subject();
        let server = undeletion.api.target.server.clone();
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
            window: request.window,
            request,
            named_source: None,
            saving: Saving::default(),
            exported: None,
            unsaved: None,
            origin: Origin::default(),
            reach: None,
            saved_window: Window::default(),
            other_moments: Vec::new(),
            unsearched: BTreeSet::new(),
            way_back: Vec::new(),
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
