// SPDX-License-Identifier: Apache-2.0

//! The plan, the refusals and the report of an undeletion. They name objects, and never show a value.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use base::human::pluralize;
use base::shell::{join, quote};
use base::terminal::printable;
use engine::journal::Outcome;
use engine::{Report, Summary, Table, exit};
use kube_objects::{ObjectKey, ResourceName, Undecryptable};
use model::kubectl_with;
use planner::{Choice, Refusal, RefusalId};
use recreation::{Omission, VolumeState};
use serde_json::{Value, json};

use super::{Request, Undeletion};

const SHOWN_NAMES: usize = 3;

/// As in `a, b, c and 4 more`.
pub(super) fn some_of(all: impl IntoIterator<Item: Display>) -> String {
    let mut all = all.into_iter();
    let shown = Vec::from_iter(
        all.by_ref()
            .take(SHOWN_NAMES)
            .map(|it| printable(&it.to_string())),
    )
    .join(", ");
    match all.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

fn by_resource<'k>(
    keys: impl IntoIterator<Item = &'k ObjectKey>,
) -> BTreeMap<&'k ResourceName, Vec<&'k ObjectKey>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for key in keys {
        groups.entry(&key.resource).or_default().push(key);
    }
    groups
}

fn counts<'k>(keys: impl IntoIterator<Item = &'k ObjectKey>) -> String {
    Vec::from_iter(
        by_resource(keys)
            .iter()
            .map(|(resource, all)| format!("{} ({})", resource.plural(), all.len())),
    )
    .join(", ")
}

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
    fn kubectl(&self, words: &str) -> String {
        kubectl_with(&self.context.options.access_flags, words)
    }

    fn command(&self, request: &Request) -> String {
        let mut request = request.clone();
        // The name of a pipe means nothing to a later command.
        if let Some(path) = &mut request.encryption_config
            && (!path.is_file() || path.starts_with("/dev/fd") || path == Path::new("/dev/stdin"))
        {
            *path = "FILE".into();
        }
        self.context.options.command(&request.arguments())
    }

    fn source(&self) -> String {
        match (&self.request.from, &self.saved) {
            (Some(path), None) => printable(&path.to_string_lossy()),
            _ => "etcd's history".to_owned(),
        }
    }

    pub(super) fn terminating_refusal(&self, key: &ObjectKey) -> Refusal {
        let object = join([key.resource.plural(), &key.name]);
        let remedy = format!(
            "A deletion cannot be cancelled. Wait for its end, and then undelete. If it hangs, `{}` shows what holds it.",
            self.kubectl(&format!("describe {object}"))
        );
        Refusal::new(
            RefusalId::StillTerminating,
            format!("{key} is still terminating, so nothing can be created in it"),
            remedy,
        )
        .with_commands([
            self.kubectl(&format!("wait --for=delete {object} --timeout=10m")),
            self.command(&self.request),
        ])
    }

    pub(super) fn not_found_refusal(
        &self,
        missing: &[ObjectKey],
        mut backups: Vec<(PathBuf, String)>,
    ) -> Refusal {
        let subject = if missing.is_empty() {
            format!("anything for `{}`", self.request.subject())
        } else {
            some_of(missing)
        };
        let is_history = self.request.from == self.saved;
        let (sentence, cause) = if is_history {
            (
                format!("no deletion of {subject} was found in etcd's history"),
                if self.limits.is_empty() {
                    "Check the name and the namespace. If they are right, it is too late: the history lasts five to ten minutes."
                } else {
                    "Check the name and the namespace. The history lasts five to ten minutes."
                },
            )
        } else {
            (
                format!("{} does not have {subject}", self.source()),
                "Check the name and the namespace, and that the object existed at that time.",
            )
        };
        backups.retain(|it| Some(&it.0) != self.request.from.as_ref());
        let next = if backups.is_empty() {
            "No other backup was found. Name one with `--from FILE`, or search the nodes with `--ssh`."
        } else {
            "These files were found, but not opened:"
        };
        let choices = backups.into_iter().map(|(path, age)| {
            Choice::new(
                format!("A file that is {age} old."),
                [self
                    .command(&Request {
                        from: Some(path),
                        ..self.request.clone()
                    })
                    .into()],
            )
        });
        let remedy = [
            vec![cause.to_owned()],
            self.source_notes(),
            vec![next.to_owned()],
        ]
        .concat()
        .join(" ");
        Refusal::new(RefusalId::ObjectsNotFound, sentence, remedy).with_choices(choices)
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

    fn source_notes(&self) -> Vec<String> {
        let limits = self.limits.iter().map(|it| {
            format!(
                "Objects may be missing or outdated in {}: {}.",
                self.source(),
                printable(it)
            )
        });
        limits.chain(self.notes.iter().cloned()).collect()
    }

    /// What the user must know about existing objects, each with the command that it needs.
    fn remaining_work(&self) -> Vec<(String, Option<String>)> {
        let mut advice = Vec::new();
        for (account, file) in &self.patches {
            let words = join([
                "-n",
                account.namespace.as_deref().unwrap_or_default(),
                "--patch-file",
                &file.to_string_lossy(),
            ]);
            let text = format!(
                "Kubernetes has created {account} without its settings. Add them, and then restart the pods that use it."
            );
            advice.push((
                printable(&text),
                Some(self.kubectl(&format!("patch serviceaccount default {words}"))),
            ));
        }
        for (claim, volume, state) in self
            .plan
            .volumes
            .iter()
            .filter(|it| !self.plan.rejected.contains_key(&it.0))
        {
            // The test keeps the command from taking the volume away from any later claim.
            let release = |uid| {
                let patch = json!([{"op": "test", "path": "/spec/claimRef/uid", "value": uid}, {"op": "remove", "path": "/spec/claimRef/uid"}]);
                Some(self.kubectl(&format!(
                    "patch pv {} --type=json -p {}",
                    quote(volume),
                    quote(&patch.to_string())
                )))
            };
            let subject = printable(&format!("The volume {volume} of the claim {}", claim.name));
            advice.push(match state {
                VolumeState::Ready => continue,
                VolumeState::Released(uid) => (format!("{subject} still exists. The new claim is pending until you release it from the old one."), release(uid)),
                VolumeState::Unknown(uid) => (format!("{subject} could not be read. If it was deleted, its contents do not return. If it was retained, an administrator must release it from the old claim."), release(uid)),
                VolumeState::Unused => (format!("{subject} is not used, because a new claim has taken that name. To use the old volume, stop the workload, delete the new claim and undelete again."), None),
                VolumeState::Taken => (format!("{subject} now belongs to another claim, so the new one stays pending."), None),
                VolumeState::Gone => (format!("{subject} was deleted, and its contents do not return. The claim asks for a new, empty volume. If the storage itself still exists, undelete pv/{} together with the claim.", printable(volume)), None),
            });
        }
        advice
    }

    fn rejections(&self) -> Vec<String> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (key, reason) in &self.plan.rejected {
            groups.entry(reason).or_default().push(key);
        }
        Vec::from_iter(
            groups
                .iter()
                .map(|(reason, keys)| format!("{}: {reason}", some_of(keys))),
        )
    }

    fn facts(&self) -> Vec<(&'static str, String)> {
        let omitted = |kind| {
            counts(
                self.plan
                    .omitted
                    .iter()
                    .filter(|it| *it.1 == kind)
                    .map(|it| it.0),
            )
        };
        let mut facts = vec![
            ("source", self.source()),
            ("left to controllers", omitted(Omission::Managed)),
            ("left out as finished", omitted(Omission::Finished)),
            (
                "already there, and not compared",
                counts(&self.plan.existing),
            ),
        ];
        facts.retain(|it| !it.1.is_empty());
        if self.refusals.is_empty() {
            facts.extend(self.rejections().into_iter().map(|it| ("not returned", it)));
        }
        facts
    }

    fn details(&self, field: &str, keys: Vec<&ObjectKey>) -> Value {
        json!({
            "server": self.api.target.server,
            "source": self.request.from,
            field: keys,
            "existing": self.plan.existing,
            "left_out": Vec::from_iter(self.plan.omitted.keys()),
            "rejected": Vec::from_iter(self.plan.rejected.iter().map(|(key, reason)| json!({"object": key, "reason": reason}))),
            "changes": self.changes,
            "limits": self.limits,
            "remaining_commands": Vec::from_iter(self.remaining_work().into_iter().filter_map(|it| it.1)),
        })
    }

    pub(super) fn describe_plan(&self) -> Summary {
        let (target, create) = (&self.api.target, &self.plan.create);
        let namespaces =
            std::collections::BTreeSet::from_iter(create.keys().flat_map(|it| &it.namespace));
        let name = |key: &&ObjectKey| match &key.namespace {
            Some(namespace) if namespaces.len() > 1 => format!("{namespace}/{}", key.name),
            _ => key.name.clone(),
        };
        let rows = by_resource(create.keys())
            .into_iter()
            .map(|(resource, keys)| {
                vec![
                    resource.to_string(),
                    keys.len().to_string(),
                    some_of(keys.iter().map(name)),
                ]
            });
        let mut facts = vec![(
            "cluster",
            format!(
                "{} ({})",
                target.context.as_deref().unwrap_or("this pod's"),
                target.server
            ),
        )];
        facts.extend((!namespaces.is_empty()).then(|| ("namespace", some_of(&namespaces))));
        facts.extend(self.facts());
        let mut notes = self.source_notes();
        for (text, command) in self.remaining_work() {
            // Without steps, no report follows that would have the command.
            notes.push(match command {
                Some(command) if create.is_empty() => format!("{text} Run `{command}`"),
                _ => text,
            });
        }
        if create.keys().any(|it| it.resource.as_str() == "jobs.batch") {
            notes.push("A Job that returns runs again from its beginning.".to_owned());
        }
        notes.extend(self.saved.iter().map(|it| format!("The history expires, so the objects were saved for `--from`. Any Secrets in this file are not encrypted: {}", it.display())));
        let title = match create.len() {
            _ if !self.refusals.is_empty() => String::new(),
            0 => "create nothing".to_owned(),
            count => format!("create {} again", pluralize(count as u64, "deleted object")),
        };
        Summary {
            schema: "kubectl-etcd/undelete-plan/v1",
            table: Table {
                columns: &["RESOURCE", "COUNT", "NAMES"],
                rows: if title.is_empty() {
                    Vec::new()
                } else {
                    rows.collect()
                },
            },
            title,
            confirmation: "undelete".to_owned(),
            facts,
            notes,
            details: self.details("create", create.keys().collect()),
            refusals: self.refusals.clone(),
            ..Summary::default()
        }
    }

    pub(super) fn describe_result(&self) -> Report {
        let mut facts =
            Vec::from_iter(self.rejections().into_iter().map(|it| ("not returned", it)));
        facts.extend(
            self.changes.iter().map(|(change, keys)| {
                ("note", format!("{}: {}", some_of(keys), printable(change)))
            }),
        );
        let mut next = Vec::new();
        for (text, command) in self.remaining_work() {
            next.push(text + &command.map(|it| format!("\n  $ {it}")).unwrap_or_default());
        }
        if self.saved.is_some()
            && self
                .created
                .keys()
                .any(|it| it.resource.as_str() == ResourceName::DEFINITIONS)
        {
            next.push(format!("The objects of a kind can be read from the history only now that its definition is back. To return them, run this at once:\n  $ {}", self.command(&Request { from: None, ..self.request.clone() })));
        }
        let rejected = self.plan.rejected.len() as u64;
        if rejected > 0 {
            next.push(format!(
                "Once the causes are corrected, this creates the rest:\n  $ {}",
                self.command(&self.request)
            ));
        }
        next.extend(
            self.saved
                .iter()
                .map(|it| format!("Delete {} when you no longer need it.", it.display())),
        );
        Report {
            subject: pluralize(self.created.len() as u64, "object"),
            result: if rejected == 0 {
                "none was rejected".to_owned()
            } else {
                format!("{} did not return", pluralize(rejected, "other"))
            },
            facts,
            next,
            details: self.details("created", self.created.keys().collect()),
            warnings: self.source_notes(),
            exit_code: if rejected == 0 {
                exit::DONE
            } else {
                exit::FAILED
            },
            ..Report::new(
                &self.context,
                "kubectl-etcd/undelete-report/v1",
                Outcome::Undeleted,
            )
        }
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
