// SPDX-License-Identifier: Apache-2.0

//! Decides which of the values in etcd's files a deleted object had just before its deletion began.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube_objects::object::{Field, Part};
use kube_objects::remains::{Copy, End, Life, Remains, Trace, Value, Version};
use kube_objects::{Object, ObjectKey, Pattern, Selection};
use serde::{Deserialize, Serialize};

use crate::fields::{MANAGED_FIELDS, METADATA};
use crate::{Deletion, helm};

const CREATED: Field = Field("creationTimestamp", 8);
const MARKED: Field = Field("deletionTimestamp", 9);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Evidence {
    /// It is proved to be the value with which the deletion began.
    Last,
    /// The object once had this value, and may have changed afterwards.
    Older,
    NameOnly,
}

pub struct Resolved<'r> {
    pub trace: &'r Trace,
    /// It counts raft indexes, not revisions.
    pub deletion: Deletion,
    pub evidence: Evidence,
    pub value: Option<&'r [u8]>,
    /// Whether a copy from another database could give a better value.
    pub lacks_copy: bool,
}

/// Decrypts and parses a stored value.
pub type Decode<'d> = &'d dyn Fn(&Trace, &[u8]) -> Option<Object>;

/// One life of an object, with the values that the log or a copy proves.
struct Versions<'r, 'd> {
    trace: &'r Trace,
    life: &'r Life<Value>,
    copies: &'r [Copy],
    /// This revision and the older ones belong to earlier objects of the name.
    floor: i64,
    decode: Decode<'d>,
}

impl<'r> Versions<'r, '_> {
    fn value(&self, version: &'r Version<Value>) -> Option<&'r [u8]> {
        let mut copies = self
            .copies
            .iter()
            .filter(|it| Some(it.revision) == version.revision);
        // Pages have no checksum, so copies that disagree prove nothing.
        let copy = copies.next().filter(|first| copies.all(|it| it == *first));
        Some(&version.value.as_ref().or(copy.map(|it| &it.value))?.0)
    }

    fn object(&self, position: usize) -> Option<Object> {
        (self.decode)(self.trace, self.value(self.life.versions.get(position)?)?)
    }

    /// The position of the first of the versions at the end that are marked for deletion.
    fn first_marked(&self) -> Option<usize> {
        let positions = (0..self.life.versions.len()).rev();
        positions
            .take_while(|it| self.object(*it).is_some_and(|it| is_leaving(&it)))
            .last()
    }

    fn end(&self) -> u64 {
        self.life.versions.last().map_or(0, |it| it.until)
    }

    /// The value at the entry `index`. A later one of the same life serves as well.
    fn value_at(&self, index: u64) -> Option<(usize, &'r [u8])> {
        let is_certain = self.life.end != End::Unclear || self.first_marked().is_some();
        let versions = self.life.versions.iter().enumerate();
        let mut later = versions.filter(|it| is_certain && it.1.until >= index);
        later.find_map(|(position, it)| Some((position, self.value(it)?)))
    }

    fn older_value(&self) -> Option<&'r [u8]> {
        let last = self.life.versions.last()?.revision.unwrap_or(i64::MAX);
        let logged = self
            .life
            .versions
            .iter()
            .filter_map(|it| Some((it.revision.unwrap_or(last), it.value.as_ref()?)));
        let copied = self.copies.iter().map(|it| (it.revision, &it.value));
        let all = copied
            .chain(logged)
            .filter(|it| it.0 > self.floor && it.0 <= last);
        Some(&all.max_by_key(|it| it.0)?.1.0)
    }
}

/// Helm marks a release before it deletes anything, and cannot upgrade one that has the mark.
pub fn is_leaving(object: &Object) -> bool {
    has_deletion_time(object)
        || matches!(
            helm::status_of(object),
            Some("uninstalling" | "uninstalled")
        )
}

fn has_deletion_time(object: &Object) -> bool {
    !object.at(&[METADATA]).all(MARKED).is_empty()
}

/// Returns each deletion of each name.
pub fn resolve<'r>(
    remains: &'r Remains,
    selection: &Selection,
    decode: Decode<'_>,
) -> Vec<Resolved<'r>> {
    let lives_of = |trace: &'r Trace| {
        let copies = remains
            .copies
            .get(&trace.etcd_key)
            .map_or(&[][..], Vec::as_slice);
        let (mut deleted, mut floor) = (Vec::new(), 0);
        for life in &trace.lives {
            let versions = Versions {
                trace,
                life,
                copies,
                floor,
                decode,
            };
            // The index of the entry with which the deletion began, or 0 if the log begins later.
            let began = match versions.first_marked() {
                Some(0) => Some(0),
                Some(marked) => Some(versions.life.versions[marked - 1].until),
                None if versions.life.end == End::Open => None,
                None => Some(versions.end()),
            };
            deleted.extend(began.map(|began| (began, versions)));
            let revisions = life.versions.iter().filter_map(|it| it.revision);
            floor = revisions.fold(floor, i64::max);
        }
        deleted
    };
    let mut containers = BTreeMap::<&ObjectKey, Vec<_>>::new();
    for trace in &remains.objects {
        if Pattern::contents_of(&trace.key).is_some() {
            let spans = lives_of(trace).into_iter();
            containers.insert(
                &trace.key,
                spans.map(|(began, it)| began..=it.end()).collect(),
            );
        }
    }

    let mut resolved = Vec::new();
    for (began, versions) in remains.objects.iter().flat_map(lives_of) {
        let trace = versions.trace;
        // The finalizers of a namespace's contents change them, so they are taken from before its deletion.
        let mut beginnings = Vec::new();
        for container in trace.key.containers() {
            for span in containers.get(&container).into_iter().flatten() {
                if span.contains(&began) {
                    let is_direct = selection.0.iter().any(|it| it.matches(&container));
                    beginnings.push((!is_direct, *span.start()));
                }
            }
        }
        let began = beginnings.into_iter().min().map_or(began, |it| it.1);
        let (evidence, value, lacks_copy) = match versions.value_at(began) {
            Some((position, value)) => {
                let has_helm_mark = versions
                    .object(position)
                    .is_some_and(|it| is_leaving(&it) && !has_deletion_time(&it));
                (Evidence::Last, Some(value), has_helm_mark)
            }
            None => match versions.older_value() {
                None => (Evidence::NameOnly, None, true),
                value => (Evidence::Older, value, true),
            },
        };
        let time = remains.times.get(&began).copied();
        let time = time.or(remains.log.and_then(|it| it.time).filter(|_| began == 0));
        let by = began.cast_signed();
        let deletion = Deletion {
            born: versions.life.began.cast_signed().min(by),
            after: by - 1,
            by,
            time: time.and_then(|it| Timestamp::from_second(it).ok()),
        };
        resolved.push(Resolved {
            trace,
            deletion,
            evidence,
            value,
            lacks_copy,
        });
    }
    resolved
}

fn time(part: Part<'_>) -> Option<Timestamp> {
    match part {
        Part::Json(_) => part.text().parse().ok(),
        Part::Protobuf([]) => None,
        Part::Protobuf(_) => {
            Timestamp::from_second(part.get(Field("", 1)).number().cast_signed()).ok()
        }
    }
}

pub fn created_at(object: &Object) -> Option<Timestamp> {
    time(object.at(&[METADATA, CREATED]))
}

/// The last write that the object itself records.
pub fn written_at(object: &Object) -> Option<Timestamp> {
    let managers = object.at(&[METADATA]).all(MANAGED_FIELDS).into_iter();
    managers
        .map(|it| time(it.get(Field("time", 4))))
        .fold(created_at(object), Option::max)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each version has its revision, the index that ended it and its value. `*` marks it, and `?` is unknown.
    fn trace(key: &str, lives: &[&[(i64, u64, &str)]]) -> Trace {
        let version = |(revision, until, text): &(i64, u64, &str)| Version {
            revision: Some(*revision),
            until: *until,
            value: (*text != "?").then(|| value(text)),
        };
        let etcd_key = format!("/registry/{key}");
        Trace {
            key: ObjectKey::parse("/registry", etcd_key.as_bytes()).unwrap(),
            etcd_key,
            lives: Vec::from_iter(lives.iter().map(|it| Life {
                versions: it.iter().map(version).collect(),
                began: 0,
                end: End::Deleted,
            })),
        }
    }

    fn value(text: &str) -> Value {
        let mark = text.ends_with('*').then_some("2027-01-04T20:00:00Z");
        Value(
            json!({"apiVersion": "v1", "text": text, "metadata": {"deletionTimestamp": mark}})
                .to_string()
                .into(),
        )
    }

    #[test]
    fn a_namespace_returns_as_it_was_when_its_deletion_began() {
        let copies = |all: &[(i64, &str)]| {
            Vec::from_iter(all.iter().map(|it| Copy {
                revision: it.0,
                value: value(it.1),
            }))
        };
        let remains = Remains {
            objects: vec![
                trace(
                    "namespaces/shop",
                    &[&[
                        (1, 100, "?"),
                        (90, 150, "marked*"),
                        (140, 200, "finalized*"),
                    ]],
                ),
                trace(
                    "secrets/shop/finalized",
                    &[&[
                        (5, 110, "whole"),
                        (95, 120, "marked*"),
                        (99, 130, "emptied*"),
                    ]],
                ),
                trace("secrets/shop/earlier", &[&[(6, 50, "a")]]),
                trace(
                    "secrets/shop/twice",
                    &[
                        &[(7, 40, "first")],
                        &[(41, 111, "second")],
                        &[(300, 310, "third")],
                    ],
                ),
                trace("secrets/shop/successor", &[&[(301, 311, "a")]]),
                trace("secrets/shop/copied", &[&[(8, 112, "?")]]),
                trace("secrets/shop/stale", &[&[(9, 113, "?")]]),
                trace("secrets/shop/disputed", &[&[(10, 114, "?")]]),
                trace("secrets/shop/lost", &[&[(4, 60, "?")], &[(11, 115, "?")]]),
            ],
            copies: [
                ("copied", copies(&[(2, "old"), (8, "last"), (8, "last")])),
                ("stale", copies(&[(3, "old"), (302, "of a successor")])),
                ("lost", copies(&[(4, "of a predecessor")])),
                ("disputed", copies(&[(10, "a"), (10, "b")])),
            ]
            .map(|(name, it)| (format!("/registry/secrets/shop/{name}"), it))
            .into(),
            ..Remains::default()
        };
        let namespace = &remains.objects[0].key;
        let selection = Selection(vec![Pattern {
            resource: Some(namespace.resource.clone()),
            namespace: None,
            name: Some("shop".into()),
        }]);
        let lines = resolve(&remains, &selection, &|_, it| Object::parse(it))
            .into_iter()
            .map(|it| {
                let text = it
                    .value
                    .and_then(Object::parse)
                    .map(|it| it.at(&[Field("text", 0)]).text().to_owned());
                format!(
                    "{} {} {:?} {}",
                    it.trace.key.name,
                    it.deletion.by,
                    it.evidence,
                    text.unwrap_or_default()
                )
            });
        assert_eq!(
            Vec::from_iter(lines),
            [
                "shop 100 Last marked*",
                "finalized 100 Last whole",
                "earlier 50 Last a",
                "twice 40 Last first",
                "twice 100 Last second",
                "twice 310 Last third",
                "successor 311 Last a",
                "copied 100 Last last",
                "stale 100 Older old",
                "disputed 100 Older b",
                "lost 60 Last of a predecessor",
                "lost 100 NameOnly ",
            ]
        );
    }
}
