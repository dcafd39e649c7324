// SPDX-License-Identifier: Apache-2.0

//! The plan and the report of an undeletion. They name objects, and never show a value.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use base::human::{human_age, human_time, pluralize};
use base::terminal::printable;
use engine::journal::Outcome;
use engine::{Report, Summary, Table, exit};
use kube_objects::{ObjectKey, ResourceName};
use recreation::remains::Evidence;
use recreation::{Group, Instance, Omission};
use serde_json::{Value, json};

use super::Undeletion;
use super::next_steps::Advice;
use super::ownership::UNFINISHED;
use super::plan::Likeness;
use super::presence::{Presence, Presences};
use super::source::Origin;
use super::taken::TAKEN;

const DIFFERS: &str = "exists again, but differs";
const MANAGED: &str = "left to controllers";
const SHOWN_NAMES: usize = 3;
/// Nobody reads a longer table before a run that is already confirmed.
const MAX_UNREAD_ROWS: usize = 4;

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

pub(super) fn by_resource<'k>(
    keys: impl IntoIterator<Item = &'k ObjectKey>,
) -> BTreeMap<&'k ResourceName, Vec<&'k ObjectKey>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for key in keys {
        groups.entry(&key.resource).or_default().push(key);
    }
    groups
}

pub(super) fn counts<'k>(keys: impl IntoIterator<Item = &'k ObjectKey>) -> String {
    Vec::from_iter(
        by_resource(keys)
            .iter()
            .map(|(resource, all)| format!("{} ({})", resource.plural(), all.len())),
    )
    .join(", ")
}

impl Undeletion {
    pub(super) fn source(&self) -> String {
        let named = self
            .named_source
            .as_ref()
            .map(|it| printable(&it.to_string_lossy()));
        match (self.origin, named) {
            (Origin::Files, Some(path)) => format!("{path} and etcd's log"),
            (Origin::Files, None) => "the members' files".to_owned(),
            (Origin::Saved | Origin::Backup, Some(path)) => path,
            _ => "etcd's history".to_owned(),
        }
    }

    pub(super) fn notes_on(
        &self,
        found: &BTreeMap<ObjectKey, Instance>,
        presence: &Presences,
        frequent: &BTreeSet<ObjectKey>,
    ) -> Vec<String> {
        let mut notes = Vec::new();
        let create = &self.plan.create;
        let outdated = Vec::from_iter(create.keys().filter(|it| found[it].is_outdated));
        if !outdated.is_empty() && self.origin == Origin::History {
            let count = pluralize(outdated.len() as u64, "object");
            notes.push(format!("The history was only sampled for {count}, so the time of deletion is rough, and a change shortly before it may be missing: {}.", some_of(outdated)));
        }
        let unread = Vec::from_iter(create.keys().filter(|it| presence[it] == Presence::Unknown));
        if !unread.is_empty() {
            notes.push(format!(
                "These could not be read in the cluster, so they may still exist: {}.",
                some_of(unread)
            ));
        }
        if !frequent.is_empty() {
            notes.push(format!("These are deleted all the time, so only their last deletion counts: {}. Name one to choose another.", some_of(frequent)));
        }
        let mut cautions = BTreeMap::<_, Vec<_>>::new();
        for (key, object) in create {
            if let Some(caution) = recreation::caution(key, object) {
                cautions.entry(caution).or_default().push(key);
            }
        }
        for (caution, keys) in cautions {
            let subject = if keys.len() > SHOWN_NAMES {
                counts(keys)
            } else {
                some_of(keys)
            };
            notes.push(format!("{caution}: {subject}."));
        }
        notes
    }

    pub(super) fn source_notes(&self) -> Vec<String> {
        let limits = self.limits.iter().map(|it| {
            format!(
                "Objects may be missing or outdated in {}: {}.",
                self.source(),
                printable(it)
            )
        });
        limits.chain(self.notes.iter().cloned()).collect()
    }

    fn rejections(&self) -> Vec<String> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (key, reason) in &self.plan.rejected {
            if reason != TAKEN {
                groups.entry(reason).or_default().push(key);
            }
        }
        Vec::from_iter(
            groups
                .iter()
                .map(|(reason, keys)| format!("{}: {reason}", some_of(keys))),
        )
    }

    /// Each one is named, because only the user can judge which version is right.
    fn differing(&self) -> Option<(&'static str, String)> {
        let names = Vec::from_iter(
            self.plan
                .with_likeness(Likeness::Different)
                .map(|it| printable(&it.to_string())),
        );
        (!names.is_empty()).then(|| (DIFFERS, names.join(", ")))
    }

    pub(super) fn with_evidence(&self, evidence: Evidence) -> impl Iterator<Item = &ObjectKey> {
        self.plan
            .evidence
            .iter()
            .filter(move |it| *it.1 == evidence)
            .map(|it| it.0)
    }

    /// Each one is named, because the user has to judge it.
    pub(super) fn older_values(&self) -> String {
        let older = self.plan.older.iter().map(|(key, time)| {
            let age = time.map_or("of an unknown age".to_owned(), |it| {
                format!("at most {} old", human_age(it))
            });
            format!("{} ({age})", printable(&key.to_string()))
        });
        Vec::from_iter(older).join(", ")
    }

    fn facts(&self) -> Vec<(&'static str, String)> {
        let plan = &self.plan;
        let omitted = |kind| {
            plan.omitted
                .iter()
                .filter(move |it| *it.1 == kind)
                .map(|it| it.0)
        };
        let reach = self
            .reach
            .map(|it| format!(", back to {} ({} ago)", human_time(it), human_age(it)));
        let deleted = match &self.groups[..] {
            [only] => only.time.map(human_time),
            _ => None,
        };
        let unknown = (self.origin == Origin::History)
            .then(|| ", probably for the last five to ten minutes".to_owned());
        let uncompared = plan
            .existing
            .iter()
            .filter(|it| !plan.likeness.contains_key(it) && !plan.finish.contains_key(it));
        let mut facts = vec![
            (
                "source",
                self.source() + &reach.or(unknown).unwrap_or_default(),
            ),
            (
                "not searched, as their definition is gone",
                some_of(&self.unsearched),
            ),
            ("deleted at about", deleted.unwrap_or_default()),
            (
                "proved to be the last value",
                match self.with_evidence(Evidence::Last).eq(plan.create.keys())
                    && !plan.create.is_empty()
                {
                    true => "all".to_owned(),
                    false => counts(self.with_evidence(Evidence::Last)),
                },
            ),
            ("older value", self.older_values()),
            (
                "known only by name",
                some_of(self.with_evidence(Evidence::NameOnly)),
            ),
            (MANAGED, counts(omitted(Omission::Managed))),
            ("left out as finished", some_of(omitted(Omission::Finished))),
            (
                "left out, as it would act again",
                some_of(omitted(Omission::Repeating)),
            ),
            (
                "created earlier, and now completed",
                counts(plan.finish.keys()),
            ),
            (
                "exists again, and is equal",
                counts(plan.with_likeness(Likeness::Same)),
            ),
            ("already there, and not compared", counts(uncompared)),
        ];
        facts.retain(|it| !it.1.is_empty());
        facts.extend(self.differing());
        if self.refusals.is_empty() {
            facts.extend(self.rejections().into_iter().map(|it| ("not returned", it)));
        }
        facts
    }

    fn details(&self, field: &str, keys: Vec<&ObjectKey>) -> Value {
        let group = |it: &Group| json!({"time": it.time, "namespace": it.namespace, "objects": it.keys, "command": self.group_command(it)});
        json!({
            "server": self.api.target.server,
            "source": self.request.from,
            "searched_back_to": self.reach,
            field: keys,
            "groups": Vec::from_iter(self.groups.iter().filter(|_| self.request.all).map(group)),
            "proved": Vec::from_iter(self.with_evidence(Evidence::Last)),
            "older": Vec::from_iter(self.plan.older.iter().map(|(key, time)| json!({"object": key, "written": time}))),
            "name_only": Vec::from_iter(self.with_evidence(Evidence::NameOnly)),
            "existing": self.plan.existing,
            "differing": Vec::from_iter(self.plan.with_likeness(Likeness::Different)),
            "taken": Vec::from_iter(self.plan.taken.keys()),
            "deleted_nearby": self.nearby,
            "left_out": Vec::from_iter(self.plan.omitted.keys()),
            "rejected": Vec::from_iter(self.plan.rejected.iter().map(|(key, reason)| json!({"object": key, "reason": reason}))),
            "changes": self.changes,
            "limits": self.limits,
            "notes": self.notes,
            "remaining_commands": Vec::from_iter(self.remaining_patches().into_iter().flat_map(|it| it.commands)),
            "further_commands": Vec::from_iter(self.further_work().into_iter().flat_map(|it| it.commands)),
        })
    }

    fn group_list(&self) -> String {
        let mut text =
            "These are separate deletions. Each command returns the objects above it, with what they owned.".to_owned();
        for group in &self.groups {
            let time = group
                .time
                .map_or("At an unknown time".to_owned(), human_time);
            let heading = format!("{time}: {}", self.inventory(&Vec::from_iter(&group.keys)));
            text += &format!("\n\n{}", Advice::new(heading, [self.group_command(group)]));
        }
        text
    }

    pub(super) fn describe_plan(&self) -> Summary {
        let (target, create) = (&self.api.target, &self.plan.create);
        let namespaces = BTreeSet::from_iter(create.keys().flat_map(|it| &it.namespace));
        let name = |key: &&ObjectKey| match &key.namespace {
            Some(namespace) if namespaces.len() > 1 => format!("{namespace}/{}", key.name),
            _ => key.name.clone(),
        };
        let rows = by_resource(create.keys())
            .into_iter()
            .map(|(resource, keys)| {
                vec![
                    printable(self.short_name(resource)),
                    keys.len().to_string(),
                    some_of(keys.iter().map(name)),
                ]
            });
        let (mut rows, is_confirmed) = (Vec::from_iter(rows), self.saving.is_confirmed);
        let context = target.context.as_deref().unwrap_or("this pod's");
        let mut facts = vec![("cluster", format!("{context} ({})", target.server))];
        if is_confirmed && rows.len() > MAX_UNREAD_ROWS {
            rows.clear();
            facts.push(("objects", counts(create.keys())));
        }
        facts.extend(self.facts());

        let mut notes = Vec::from_iter(
            (self.request.all && self.groups.len() > 1 && !is_confirmed).then(|| self.group_list()),
        );
        if !self.request.unread_definitions.is_empty() {
            let names = some_of(self.request.unread_definitions.iter().map(|it| &it.name));
            notes.push(format!("The resources of {names} can be read only once their definition is back. They return in this run too, so confirm it before the history expires."));
        }
        // Without steps, no report follows that would have the commands.
        let has_report = !engine::Operation::steps(self).is_empty();
        let early = self.early_advice();
        // The report says the rest at once.
        if has_report && is_confirmed {
            facts.retain(|it| !["not returned", DIFFERS, MANAGED].contains(&it.0));
        } else {
            notes.extend(self.source_notes());
            for advice in self.remaining_work() {
                let is_for_later = has_report && early.iter().all(|it| it.text != advice.text);
                notes.push(if is_for_later {
                    advice.text
                } else {
                    advice.to_string()
                });
            }
            let is_whole =
                !has_report && self.plan.volumes.is_empty() && self.differing().is_none();
            notes.extend(
                self.saving_note()
                    .filter(|_| !is_whole || self.exported.is_some()),
            );
        }
        let title = match (create.len(), self.plan.finish.len()) {
            _ if !self.refusals.is_empty() => String::new(),
            (0, 0) => "create nothing".to_owned(),
            (0, count) => format!("complete {}", pluralize(count as u64, "object")),
            (count, _) => {
                let place =
                    (!namespaces.is_empty()).then(|| format!(", in {}", some_of(&namespaces)));
                format!(
                    "create {} again{}",
                    pluralize(count as u64, "deleted object"),
                    place.unwrap_or_default()
                )
            }
        };
        Summary {
            schema: "kubectl-etcd/undelete-plan/v1",
            table: Table {
                columns: &["RESOURCE", "COUNT", "NAMES"],
                rows: if title.is_empty() { Vec::new() } else { rows },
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
        facts.extend(self.differing());
        facts.extend(self.source_notes().into_iter().map(|it| ("note", it)));
        let mut next = self.remaining_work();
        let rejected = self.plan.rejected.len() as u64;
        let is_correctable = |(key, reason): (_, &String)| {
            reason != TAKEN
                && self
                    .plan
                    .evidence
                    .get(key)
                    .is_none_or(|it| *it == Evidence::Last)
        };
        let again = self.command(&self.again());
        if next.iter().all(|it| !it.commands.contains(&again))
            && self.unblocking.is_empty()
            && (self.plan.rejected.iter().any(is_correctable)
                || self.changes.contains_key(UNFINISHED))
        {
            next.push(Advice::new(
                "Once the causes are corrected, this does the rest:",
                [again],
            ));
        }
        next.extend(self.file_advice());
        let list = (1..)
            .zip(&next)
            .map(|(number, it)| format!("\n{number}. {it}"));
        let next = Vec::from_iter(
            (!next.is_empty()).then(|| format!("Left to do:{}", String::from_iter(list))),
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
