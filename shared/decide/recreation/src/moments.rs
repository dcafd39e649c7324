// SPDX-License-Identifier: Apache-2.0

//! Divides the selected deletions where their names were created again, so that no run combines two installations.
//! `docs/development/design/db.md` explains the rules.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use jiff::{SignedDuration, Timestamp};
use kube_objects::{ObjectKey, ResourceName};
use serde::{Deserialize, Serialize};

use crate::choice::Relations;
use crate::fields::{ANNOTATIONS, entry};
use crate::omission::omission;
use crate::{Filter, Instance, Members, differs, helm, is_always_managed, is_replaceable};

/// How wrong the estimate of a deletion's time can be, if only an API server renews a Lease, every ten seconds.
const TIME_ERROR: SignedDuration = SignedDuration::from_secs(5);
/// Only a program deletes one name this often.
const FREQUENT: usize = 4;

/// `--since` and `--until`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
}

/// Objects that existed together, and were deleted before any of them was replaced.
pub struct Moment {
    /// With the same selection, it gives this moment alone.
    pub window: Window,
    /// With their dependents.
    pub members: Members,
    /// The positions of the deletions that can belong to it.
    pub span: Range<i64>,
}

pub struct Moments {
    /// Those within the window. The oldest comes first.
    pub all: Vec<Moment>,
    /// Whether the selection has several, within the window or not.
    pub is_divided: bool,
    /// The names whose contents in two of them are not known to be equal.
    pub contested: BTreeSet<ObjectKey>,
    /// The names that some program deletes again and again. Each stands for its last deletion.
    pub frequent: BTreeSet<ObjectKey>,
}

/// The creation with which a moment begins.
struct Cut {
    position: i64,
    /// The object records it, so it is the same in every search. No time of deletion is.
    time: Timestamp,
}

impl Window {
    pub fn is_open(self) -> bool {
        self == Self::default()
    }

    fn has(self, instance: &Instance) -> bool {
        let (time, created) = (instance.time(), instance.created());
        self.since
            .is_none_or(|since| time.is_some_and(|it| since.duration_since(it) <= TIME_ERROR))
            && self.until.is_none_or(|until| {
                time.is_some_and(|it| it.duration_since(until) <= TIME_ERROR)
                    && created.is_none_or(|it| it < until)
            })
    }
}

pub(crate) fn plus_seconds(time: Timestamp, seconds: i64) -> Timestamp {
    time.checked_add(SignedDuration::from_secs(seconds))
        .unwrap_or(time)
}

impl Moments {
    /// `has_status` says whether the objects of a resource have a status, or gives `None` if the server lacks it.
    pub fn of(
        all: &[Instance],
        filter: &Filter<'_>,
        window: Window,
        has_status: &dyn Fn(&ResourceName) -> Option<bool>,
    ) -> Self {
        let relations = Relations::new(all);
        let named = BTreeSet::from_iter(filter.selection.named());
        let (mut selected, mut repeated) = (Vec::new(), Vec::new());
        let (mut frequent, mut ignored) = (BTreeSet::new(), BTreeSet::new());
        for (&key, indexes) in &relations.by_key {
            let own = indexes.iter().copied();
            let own = Vec::from_iter(own.filter(|it| relations.is_selected(&all[*it], filter)));
            if indexes.len() > 1 && relations.named(key).all(|it| is_routine(it, &relations)) {
                ignored.insert(key);
            } else if own.len() >= FREQUENT
                && !named.contains(key)
                && !relations.named(key).any(is_installed)
            {
                frequent.insert(key.clone());
                ignored.insert(key);
            } else if own.len() > 1 {
                let has_successor = |it| Some(&it) != own.last();
                repeated.extend(own.iter().map(|it| (&all[*it], has_successor(*it))));
            }
            selected.extend(own);
        }
        let cuts = cuts(repeated);

        let mut moments = Vec::from_iter((0..=cuts.len()).map(|number| {
            let (before, after) = (cuts[..number].last(), cuts.get(number));
            Moment {
                window: Window {
                    since: before.map(|it| plus_seconds(it.time, 1)),
                    until: after.map(|it| it.time),
                },
                members: Members::new(),
                span: before.map_or(i64::MIN, |it| it.position)
                    ..after.map_or(i64::MAX, |it| it.position),
            }
        }));
        // A bound that we have printed for a moment needs no estimate.
        let since = |it: &Moment| window.since.is_some() && it.window.since == window.since;
        let until = |it: &Moment| window.until.is_some() && it.window.until == window.until;
        let first = moments.iter().position(since);
        let last = moments.iter().position(until);
        let estimated = Window {
            since: window.since.filter(|_| first.is_none()),
            until: window.until.filter(|_| last.is_none()),
        };
        for index in selected {
            let instance = &all[index];
            let number = cuts.partition_point(|it| it.position <= instance.position());
            if (first.unwrap_or(0)..=last.unwrap_or(usize::MAX)).contains(&number)
                && estimated.has(instance)
            {
                moments[number].members.insert(instance.key.clone(), index);
            }
        }
        moments.retain(|it| !it.members.is_empty());

        let (mut seen, mut contested) = (BTreeMap::new(), BTreeSet::new());
        for moment in &mut moments {
            let own = &mut moment.window;
            own.since = own.since.max(window.since);
            own.until = own.until.into_iter().chain(window.until).min();
            relations.add_dependents(&mut moment.members, filter);
            for (key, &index) in moment.members.iter().filter(|it| !ignored.contains(it.0)) {
                let earlier = *seen.entry(key.clone()).or_insert(index);
                // Only a custom resource can be unknown, and JSON names its fields.
                let with_status = has_status(&key.resource).unwrap_or(true);
                let has_unread_resources = key.resource.as_str() == ResourceName::DEFINITIONS
                    && all[index].evidence.is_none()
                    && has_status(&ResourceName::new(&key.name, "")).is_none();
                let is_equal = earlier == index
                    || !has_unread_resources
                        && (all[earlier].object().zip(all[index].object()))
                            .is_some_and(|(a, b)| !differs(key, a, b, with_status));
                if !is_equal {
                    contested.insert(key.clone());
                }
            }
        }
        frequent.retain(|key| moments.iter().any(|it| it.members.contains_key(key)));
        Self {
            all: moments,
            is_divided: !cuts.is_empty(),
            contested,
            frequent,
        }
    }

    /// The moment to return without a question: the latest, or an earlier one that has all of its names too.
    pub fn obvious(&self) -> Option<&Moment> {
        let mut moments = self.all.iter().rev().filter(|_| self.contested.is_empty());
        let mut best = moments.next()?;
        for earlier in moments {
            if earlier.members.len() > best.members.len()
                && best
                    .members
                    .keys()
                    .all(|it| earlier.members.contains_key(it))
            {
                best = earlier;
            }
        }
        Some(best)
    }
}

/// Whether a controller or Helm deletes and creates such objects in its ordinary work.
fn is_routine(instance: &Instance, relations: &Relations<'_>) -> bool {
    let key = &instance.key;
    let Some(object) = instance.object() else {
        return is_always_managed(&key.resource);
    };
    omission(key, object, |it| relations.named(it).next_back()?.object()).is_some()
        || is_replaceable(key, object)
        || entry(object, ANNOTATIONS, "helm.sh/hook").is_some()
}

/// Whether Helm or `kubectl apply` has written it.
fn is_installed(instance: &Instance) -> bool {
    instance.object().is_some_and(|it| {
        helm::release_of(it).is_some()
            || entry(
                it,
                ANNOTATIONS,
                "kubectl.kubernetes.io/last-applied-configuration",
            )
            .is_some()
    })
}

/// Each of the `repeated` instances comes with whether its name was deleted again later.
fn cuts(mut repeated: Vec<(&Instance, bool)>) -> Vec<Cut> {
    repeated.sort_by_key(|it| (it.0.position(), Reverse(it.0.born())));
    let (mut cuts, mut rest) = (Vec::<Cut>::new(), &repeated[..]);
    loop {
        // Once a name that returns later has gone, whatever is created belongs to the next installation.
        let (mut seen, mut first_gone) = (BTreeSet::new(), None);
        let is_next = |(instance, has_successor): &(&Instance, bool)| {
            let is_younger = first_gone.is_some_and(|it| instance.born() > it);
            if *has_successor {
                first_gone.get_or_insert(instance.position());
            }
            is_younger || !seen.insert(instance.key.clone())
        };
        let Some(count) = rest.iter().position(is_next) else {
            break;
        };
        let (last, next) = (rest[count - 1].0, rest[count].0);
        rest = &rest[count..];
        let between = rest.iter().map(|it| it.0);
        let between =
            between.filter(|it| it.born() > last.position() && it.born() <= next.position());
        let first = between.min_by_key(|it| it.born());
        let (position, opener) = first.map_or((next.position(), next), |it| (it.born(), it));
        let time = opener.created().or(opener.time()).unwrap_or_default();
        cuts.push(Cut {
            position,
            time: Timestamp::from_second(time.as_second()).unwrap_or(time),
        });
    }
    // A script can create a name twice within a second, and each cut needs a time of its own.
    for number in (1..cuts.len()).rev() {
        let latest = plus_seconds(cuts[number].time, -1);
        cuts[number - 1].time = cuts[number - 1].time.min(latest);
    }
    cuts
}

impl Moment {
    /// Reduces a source to one instance of each name: the member, or else the one that was deleted closest to them.
    pub fn narrow(&self, all: Vec<Instance>) -> BTreeMap<ObjectKey, Instance> {
        let positions = || self.members.values().map(|it| all[*it].position());
        let first = positions().min().unwrap_or(0);
        let last = positions().max().unwrap_or(0);
        let rank = |it: &Instance| {
            let position = it.position();
            // A namespace that went earlier was not theirs.
            let is_gone = kube_objects::Pattern::contents_of(&it.key).is_some() && position < first;
            (is_gone, position.abs_diff(position.clamp(first, last)))
        };
        let mut found = BTreeMap::<_, Instance>::new();
        for (index, instance) in all.into_iter().enumerate() {
            let is_best = match self.members.get(&instance.key) {
                Some(member) => *member == index,
                None => found
                    .get(&instance.key)
                    .is_none_or(|it| rank(&instance) < rank(it)),
            };
            if is_best {
                found.insert(instance.key.clone(), instance);
            }
        }
        found
    }
}

#[cfg(test)]
mod tests;
