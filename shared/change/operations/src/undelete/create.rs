// SPDX-License-Identifier: Apache-2.0

//! The steps of an undeletion. An object that is rejected stops only those that need it.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use base::error::ShownError;
use base::human::pluralize;
use engine::{Failure, Step, StepId, StepText};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use kube_objects::{Object, ObjectKey, ResourceName};
use kubernetes::objects::{Answer, Collection, Kinds, ObjectApi, View};
use serde_json::Value;

use super::Undeletion;
use super::presence::{Presence, Presences};

const DEFINITION_TIMEOUT: Duration = Duration::from_secs(20);
/// The garbage collector looks at a new object at once.
const SETTLING_TIME: Duration = Duration::from_secs(1);
/// Each attempt gives up one address or port of a Service.
const MAX_ATTEMPTS: usize = 32;

enum Creation {
    Created {
        metadata: Value,
        changes: Vec<String>,
    },
    Rejected(String),
    /// A controller was first, and the patch has the settings that its object lacks.
    Preempted {
        patch: Option<Value>,
    },
}

pub(super) struct Create;

#[async_trait(?Send)]
impl Step<Undeletion> for Create {
    fn id(&self) -> StepId {
        StepId::Create
    }

    fn describe(&self, operation: &Undeletion) -> StepText {
        let count = pluralize(operation.plan.create.len() as u64, "object");
        let text = format!("Create {count}, and overwrite none.");
        StepText::new(text, [])
    }

    async fn run(&self, operation: &mut Undeletion) -> Result<(), Failure> {
        let progress = operation.context.progress("creating the objects", None);
        if !operation.request.unread_definitions.is_empty() {
            let unread = operation.request.unread_definitions.iter();
            let definitions = Vec::from_iter(
                unread
                    .filter(|it| operation.plan.create.contains_key(it))
                    .cloned(),
            );
            operation.create_wave(&definitions, &progress).await?;
            progress.set_message("reading the resources of the definitions");
            operation.read_defined_resources().await?;
        }
        for wave in recreation::waves(&operation.plan.create) {
            operation
                .plan
                .reject_dependents(|reason| reason != OVERTAKEN);
            operation.create_wave(&wave, &progress).await?;
            operation.finish_objects().await?;
        }
        Ok(operation.finish_objects().await?)
    }
}

impl Undeletion {
    async fn create_wave(
        &mut self,
        wave: &[ObjectKey],
        progress: &ProgressBar,
    ) -> Result<(), ShownError> {
        let due = Vec::from_iter(
            wave.iter()
                .filter(|it| !self.plan.rejected.contains_key(it)),
        );
        let owners = self
            .other_owners(due.iter().map(|it| (*it, &self.plan.create[it])))
            .await?;
        let (mut done, total) = (self.created.len(), self.plan.create.len());
        let creations = stream::iter(&due)
            .map(|key| self.create(key, &owners))
            .buffered(ObjectApi::CONCURRENCY);
        let results: Vec<_> = creations
            .inspect(|_| {
                done += 1;
                progress.set_message(format!("creating the objects: {done} of {total}"));
            })
            .try_collect()
            .await?;
        for (key, result) in due.into_iter().zip(results) {
            match result {
                Creation::Created { metadata, changes } => {
                    let uid = metadata["uid"].as_str().unwrap_or_default().to_owned();
                    let old = recreation::uid_of(&self.plan.create[key]).to_owned();
                    self.request.returned.insert(uid.clone(), old);
                    self.created.insert(key.clone(), uid);
                    self.plan
                        .finish
                        .insert(key.clone(), (self.plan.create[key].clone(), metadata));
                    self.note_changes(key, changes);
                }
                Creation::Preempted { patch: Some(patch) } => {
                    self.plan.existing.insert(key.clone());
                    self.patches
                        .insert(key.clone(), self.store().save_input("patch-", &patch)?);
                }
                Creation::Preempted { patch: None } => {
                    self.plan.existing.insert(key.clone());
                    self.note_changes(
                        key,
                        vec![
                            "was created by its controller first, and was not compared".to_owned(),
                        ],
                    );
                }
                Creation::Rejected(reason) => drop(self.plan.rejected.insert(key.clone(), reason)),
            }
        }
        self.wait_for_definitions(wave).await
    }

    pub(super) fn note_changes(&mut self, key: &ObjectKey, changes: Vec<String>) {
        for change in changes {
            self.changes.entry(change).or_default().insert(key.clone());
        }
    }

    async fn create(&self, key: &ObjectKey, others: &Presences) -> Result<Creation, ShownError> {
        self.context.check_stop()?;
        let old = &self.plan.create[key];
        let mut object = old.clone();
        let mut changes = Vec::from_iter(recreation::prepare(key, &mut object).map(str::to_owned));
        let stored = object.api_version().to_owned();
        if let Some(kind) = self
            .kinds
            .of(&key.resource)
            .filter(|it| !it.served.contains(&stored))
        {
            let name = ObjectKey::cluster_wide(ResourceName::DEFINITIONS, key.resource.as_str());
            let definition = self.api.object(&name, "apiextensions.k8s.io/v1").await?;
            let definition = definition.is_success().then_some(definition.body());
            let served = &kind.api_version;
            if !recreation::keeps_its_meaning(key, &object, definition) {
                return Ok(Creation::Rejected(format!(
                    "it is stored as {stored}, whose fields may mean something else in {served}. Have the API server serve {stored} for the time of this command"
                )));
            }
            object.set_api_version(served);
            changes.push(format!("was stored as {stored}, and returns as {served}"));
        }
        if recreation::deletes_claims(key, &object) {
            let claims = Collection {
                resource: ResourceName::new(ResourceName::CLAIMS, ""),
                ..Collection::of(key, "v1")
            };
            let list = self.api.list(&claims, None, View::Metadata).await?.ok();
            let names = list.map(|all| Vec::from_iter(all.iter().map(|it| claims.key_of(it).name)));
            changes.extend(
                recreation::protect_claims(key, &mut object, names.as_deref()).map(str::to_owned),
            );
        }
        recreation::set_owners(&mut object, &self.owners_of(key, old, others).new_uids);
        let mut attempts = 1..MAX_ATTEMPTS;
        loop {
            let answer = self.api.create(key, &object).await?;
            if answer.is_success() {
                return Ok(Creation::Created {
                    metadata: answer.body()["metadata"].clone(),
                    changes,
                });
            }
            if answer.status == 409 && answer.body()["reason"] == "AlreadyExists" {
                let patch = recreation::settings_patch(key, old, None);
                if patch.is_some() || recreation::is_replaceable(key, old) {
                    return Ok(Creation::Preempted { patch });
                }
            }
            // The server reports a health check port that is taken as an internal error, without a field.
            let field = answer.body()["details"]["causes"][0]["field"]
                .as_str()
                .map_or(answer.message(), str::to_owned);
            let reason = reason_of(key, &answer, &object);
            if key.resource.as_str() == "services"
                && answer.status != 409
                && attempts.next().is_some()
                && let Some(change) = recreation::release_address(&mut object, &field)
            {
                changes.push(change.to_owned());
            } else {
                return Ok(Creation::Rejected(reason));
            }
        }
    }

    async fn wait_for_definitions(&mut self, wave: &[ObjectKey]) -> Result<(), ShownError> {
        let new = wave.iter().filter(|it| {
            it.resource.as_str() == ResourceName::DEFINITIONS && self.created.contains_key(it)
        });
        let resources = Vec::from_iter(new.map(|it| ResourceName::new(&it.name, "")));
        let began = Instant::now();
        while resources.iter().any(|it| self.kinds.of(it).is_none())
            && began.elapsed() < DEFINITION_TIMEOUT
        {
            self.context.pause().await?;
            self.kinds = Kinds::discover(&self.api).await?;
        }
        Ok(())
    }
}

pub(super) const OVERTAKEN: &str =
    "an object of this name has appeared meanwhile, and was left as it is";

/// A validation error quotes the invalid value, so only its field is kept.
fn reason_of(key: &ObjectKey, answer: &Answer, object: &Object) -> String {
    let causes = answer.body()["details"]["causes"]
        .as_array()
        .into_iter()
        .flatten();
    let fields = Vec::from_iter(causes.filter_map(|it| {
        Some(format!(
            "{} ({})",
            it["field"].as_str()?,
            it["reason"].as_str()?
        ))
    }));
    let message = match answer.status {
        409 => OVERTAKEN.to_owned(),
        404 if answer.body()["details"]["name"].is_null() => format!(
            "the API server does not serve {} in {}",
            key.resource,
            object.api_version()
        ),
        422 if !fields.is_empty() => format!("it is invalid in {}", fields.join(", ")),
        _ => {
            let text = answer.body()["message"]
                .as_str()
                .map_or(answer.message(), str::to_owned);
            // Without its name, the same reason groups many objects.
            let text = text
                .strip_prefix(&format!("{} {:?}", key.resource, key.name))
                .map_or(text.clone(), |rest| format!("it{rest}"));
            if ["secrets", "configmaps"].contains(&key.resource.as_str()) {
                object.redact(&text)
            } else {
                text
            }
        }
    };
    base::terminal::printable(&message)
}

pub(super) struct Verify;

#[async_trait(?Send)]
impl Step<Undeletion> for Verify {
    fn id(&self) -> StepId {
        StepId::Verify
    }

    fn describe(&self, _: &Undeletion) -> StepText {
        StepText::new("Check that nothing has deleted them again.", [])
    }

    async fn run(&self, operation: &mut Undeletion) -> Result<(), Failure> {
        let _progress = operation.context.progress("checking the new objects", None);
        tokio::time::sleep(SETTLING_TIME).await;
        let keys = operation.created.keys().cloned().collect();
        for (key, presence) in Presence::read_all(&operation.api, &operation.kinds, keys).await? {
            if matches!(presence, Presence::Absent | Presence::Terminating)
                && operation.kinds.of(&key.resource).is_some()
            {
                operation.created.remove(&key);
                operation.plan.rejected.insert(
                    key,
                    "it was created, and then deleted again by a controller or a GitOps tool"
                        .to_owned(),
                );
            }
        }
        // A volume can have gone since the plan.
        operation.plan.read_volumes(&operation.api).await?;
        operation.way_back = operation.plan_way_back().await?;
        operation.forget_returned();
        Ok(())
    }
}
