// SPDX-License-Identifier: Apache-2.0

//! Collects the selected objects from the API server's history, with what may have been deleted together with them.

use std::collections::{BTreeMap, BTreeSet};

use base::error::ShownError;
use futures_util::{StreamExt as _, stream};
use kube_objects::{Extract, Object, ObjectKey, Pattern, ResourceName, Selection};
use kubernetes::objects::{
    Clock, Collection, Deleted, History, Kind, Kinds, ObjectApi, Precision, Unread, View,
};
use recreation::{Content, Deletion, Filter, Instance, Moments, Objects, Window};

use super::presence::{Presence, is_terminating};
use super::report::some_of;
use super::source::Source;

/// Each search spends most of its time in a watch.
const SEARCHES: usize = 64;
/// With owners in more namespaces, one search covers them all.
const MAX_NAMESPACES: usize = 3;
/// With more names of one kind in one namespace, one search covers them all.
const MAX_NAMES: usize = 3;

/// For each collection, its kind and the revision after which to search it.
type Searches<'k> = BTreeMap<Collection, (&'k Kind, i64)>;

type ByUid = BTreeMap<(ObjectKey, String), Deleted>;

#[derive(Default)]
struct Results {
    deleted: ByUid,
    /// With the reason.
    unread: Vec<(Collection, String)>,
    unwatched: Vec<Collection>,
}

fn collections<'k>(kinds: &'k Kinds, pattern: &Pattern) -> Vec<(&'k Kind, Collection)> {
    let is_wanted = |kind: &&Kind| match &pattern.resource {
        Some(resource) => *resource == kind.resource,
        None => {
            !kind.resource.is_transient() && (kind.is_namespaced || pattern.namespace.is_none())
        }
    };
    let wanted = kinds.all.iter().filter(is_wanted);
    wanted
        .map(|it| {
            (
                it,
                it.collection(pattern.namespace.as_deref(), pattern.name.as_deref()),
            )
        })
        .collect()
}

fn pattern(resource: &str, name: Option<String>) -> Pattern {
    Pattern {
        resource: Some(ResourceName::new(resource, "")),
        namespace: None,
        name,
    }
}

fn is_selected(selection: &Selection, collection: &Collection) -> bool {
    selection.matches(&ObjectKey {
        resource: collection.resource.clone(),
        namespace: collection.namespace.clone(),
        name: collection.name.clone().unwrap_or_default(),
    }) || collection.name.is_none()
        && selection.named().any(|it| {
            (&it.resource, &it.namespace) == (&collection.resource, &collection.namespace)
        })
}

fn first_searches<'k>(kinds: &'k Kinds, patterns: &[Pattern], from: i64) -> Searches<'k> {
    let mut wanted = BTreeMap::<_, (_, BTreeSet<_>)>::new();
    for (kind, mut collection) in patterns.iter().flat_map(|it| collections(kinds, it)) {
        let name = collection.name.take();
        wanted
            .entry(collection)
            .or_insert((kind, BTreeSet::new()))
            .1
            .insert(name);
    }
    let mut searches = Searches::new();
    for (collection, (kind, mut names)) in wanted {
        if names.len() > MAX_NAMES || names.contains(&None) {
            names = BTreeSet::from([None]);
        }
        for name in names {
            searches.insert(
                Collection {
                    name,
                    ..collection.clone()
                },
                (kind, from),
            );
        }
    }
    searches
}

pub(super) async fn find(
    api: &ObjectApi,
    kinds: &Kinds,
    selection: &Selection,
) -> Result<Source, ShownError> {
    let probes = Vec::from_iter(
        selection
            .0
            .iter()
            .flat_map(|it| collections(kinds, it))
            .map(|it| it.1),
    );
    let precision = if selection.named().next().is_some() {
        Precision::Exact
    } else {
        Precision::Rough
    };
    let history = History::open(api, &probes, precision).await?;

    // The namespaces are needed if they are gone too, and the definitions explain kinds that cannot be listed.
    let mut patterns = selection.0.clone();
    for selected in selection
        .0
        .iter()
        .filter(|it| it.namespace.is_some() || it.name.is_none())
    {
        patterns.push(pattern(
            ResourceName::NAMESPACES,
            selected.namespace.clone(),
        ));
    }
    patterns.extend(selection.named().filter_map(|it| Pattern::contents_of(&it)));
    if patterns.iter().any(|it| it.resource.is_none()) {
        patterns.push(pattern(ResourceName::DEFINITIONS, None));
    }
    let first = first_searches(kinds, &patterns, history.earliest);
    let mut results = search(&history, &first).await;
    let mut source = Source::default();
    take_contents(&history, kinds, selection, &mut results, &mut source.notes).await;

    source.is_cut = results.deleted.iter().any(|((key, _), it)| {
        Pattern::contents_of(key).is_some() && selection.matches(key) && it.after < history.oldest
    });

    let second = related_searches(&history, kinds, selection, &first, &results.deleted);
    let revisions = results.deleted.values().map(|it| it.by).collect();
    let (mut related, clock) =
        tokio::join!(search(&history, &second), Clock::read(&history, revisions));
    related.deleted.retain(|(key, _), it| {
        (key.namespace.is_none() || it.object["metadata"]["ownerReferences"].is_array())
            && !selection.matches(key)
    });
    related.deleted.append(&mut results.deleted);
    let mut bytes = 0;
    for ((key, _), found) in related.deleted {
        bytes += found.object.to_string().len();
        if bytes > Extract::MAX_BYTES {
            return Err(ShownError::failed(Extract::too_large()));
        }
        let mut instance = Instance::new(key, Content::Object(Object::Json(found.object)));
        instance.is_outdated = found.may_be_outdated;
        source.instances.push(instance.deleted(Deletion {
            born: found.born,
            after: found.after,
            by: found.by,
            time: clock.at(found.by),
        }));
    }
    source.instances.sort_by_key(Instance::position);
    source.reach = clock.at_or_after(history.oldest);

    // A deletion that began before the history and has not ended leaves the object itself to copy.
    let keys = source.keys();
    let lacking = selection
        .named()
        .filter(|it| Pattern::contents_of(it).is_none() && !keys.contains(it));
    let reads = lacking.filter_map(|key| Some((kinds.of(&key.resource)?, key)));
    let reads = reads.map(async |(kind, key)| {
        api.object(&key, &kind.api_version)
            .await
            .map(|it| (key, it))
    });
    for (key, answer) in futures_util::future::try_join_all(reads).await? {
        if is_terminating(answer.body()) {
            let content = Content::Object(Object::Json(answer.body().clone()));
            source.instances.push(Instance::new(key, content));
        }
    }

    let doomed = doomed_dependents(api, kinds, selection, &source.instances).await;
    for (key, object) in doomed.unwrap_or_else(|Unread(reason)| {
        source.limits.push(format!(
            "what still exists of their dependents was not read, because {reason}"
        ));
        Objects::new()
    }) {
        let instance = Instance::new(key, Content::Object(object));
        source.instances.push(instance.deleted(Deletion {
            born: 0,
            after: history.newest,
            by: history.newest + 1,
            time: clock.at(history.newest),
        }));
    }

    let sampled = results
        .unwatched
        .iter()
        .filter(|it| is_selected(selection, it));
    let sampled = BTreeSet::from_iter(sampled.map(|it| &it.resource));
    if !sampled.is_empty() {
        source.limits.push(format!("you may not watch {}, so they were only sampled. Ask an administrator to run this command at once", some_of(&sampled)));
    }
    results.unread.retain(|it| is_selected(selection, &it.0));
    related.unread.retain(|it| second[&it.0].0.is_namespaced);
    for (unread, what) in [
        (results.unread, "read"),
        (related.unread, "searched for dependents"),
    ] {
        let mut by_reason = BTreeMap::<_, BTreeSet<_>>::new();
        for (collection, reason) in unread {
            by_reason
                .entry(reason)
                .or_default()
                .insert(collection.resource);
        }
        for (reason, resources) in by_reason {
            source.limits.push(format!(
                "{} were not {what}, because {reason}",
                some_of(&resources)
            ));
        }
    }
    if !kinds.unavailable.is_empty() {
        source
            .limits
            .push(format!("{} did not answer", some_of(&kinds.unavailable)));
    }
    Ok(source)
}

/// The objects that still exist, and that the garbage collector will take with a selected object. It waits
/// for one that is terminating, and cannot act on a kind whose definition is gone.
async fn doomed_dependents(
    api: &ObjectApi,
    kinds: &Kinds,
    selection: &Selection,
    instances: &[Instance],
) -> Result<Objects, Unread> {
    let deleted = BTreeMap::from_iter(
        instances
            .iter()
            .filter_map(|it| Some((&it.key, it.object()?))),
    );
    let may_own = |key: &&ObjectKey| {
        let is_data =
            ["secrets", "configmaps", ResourceName::CLAIMS].contains(&key.resource.as_str());
        selection.matches(key)
            && !is_data
            && !recreation::is_always_managed(&key.resource)
            && key.resource.as_str() != ResourceName::NAMESPACES
    };
    let mut owners = Presence::read_all(
        api,
        kinds,
        deleted.keys().copied().filter(may_own).cloned().collect(),
    )
    .await?;
    owners.retain(|key, it| match it {
        Presence::Absent => key.resource.as_str() == ResourceName::DEFINITIONS,
        other => *other == Presence::Terminating,
    });
    let mut lists = BTreeMap::new();
    for namespace in BTreeSet::from_iter(owners.keys().map(|it| it.namespace.clone())) {
        let all = collections(
            kinds,
            &Pattern {
                namespace,
                ..Pattern::default()
            },
        )
        .into_iter();
        lists.extend(
            all.filter(|it| !recreation::is_always_managed(&it.0.resource))
                .map(|(kind, it)| (it, kind)),
        );
    }
    let reads = lists.iter().map(async |(collection, kind)| {
        // The other searches report a kind that cannot be read.
        let objects = api
            .list(collection, None, View::Whole)
            .await?
            .unwrap_or_default();
        Ok::<_, ShownError>(Vec::from_iter(
            objects
                .into_iter()
                .map(|it| (collection.key_of(&it), Object::Json(kind.stamp(it)))),
        ))
    });
    let mut objects = Objects::from_iter(
        futures_util::future::try_join_all(reads)
            .await?
            .into_iter()
            .flatten(),
    );
    objects.extend(owners.keys().map(|it| (it.clone(), deleted[it].clone())));
    let filter = Filter {
        selection: &Selection(owners.into_keys().map(Pattern::from).collect()),
        labels: None,
        living: &BTreeSet::new(),
    };
    let present = objects
        .into_iter()
        .map(|(key, it)| Instance::new(key, Content::Object(it)));
    let present = Vec::from_iter(present);
    let moments = Moments::of(&present, &filter, Window::default(), &|_| None);
    let known = BTreeSet::from_iter(instances.iter().map(Instance::uid));
    let doomed = moments
        .all
        .iter()
        .flat_map(|it| it.members.values())
        .map(|it| &present[*it]);
    let doomed = doomed.filter(|it| !known.contains(&it.uid()));
    Ok(doomed
        .filter_map(|it| Some((it.key.clone(), it.object()?.clone())))
        .collect())
}

/// A collection that cannot be read does not stop the others.
async fn search(history: &History<'_>, searches: &Searches<'_>) -> Results {
    let mut answers =
        stream::iter(searches)
            .map(|(it, (kind, from))| async move {
                (it.clone(), history.deleted(kind, it, *from).await)
            })
            .buffer_unordered(SEARCHES);
    let mut results = Results::default();
    while let Some((collection, answer)) = answers.next().await {
        match answer {
            Ok(found) => {
                results.deleted.extend(found.objects);
                results
                    .unwatched
                    .extend(found.is_watch_forbidden.then_some(collection));
            }
            Err(Unread(reason)) => results.unread.push((collection, reason)),
        }
    }
    results
}

/// Takes the contents of a namespace or a definition from the moment before its deletion, when no finalizer had
/// changed them.
async fn take_contents(
    history: &History<'_>,
    kinds: &Kinds,
    selection: &Selection,
    results: &mut Results,
    notes: &mut Vec<String>,
) {
    let is_direct = |key: &ObjectKey| selection.0.iter().any(|it| it.matches(key));
    let mut lists = Vec::new();
    for ((key, _), container) in &results.deleted {
        if let Some(contents) = Pattern::contents_of(key)
            && container.after >= history.oldest
        {
            for (kind, collection) in collections(kinds, &contents) {
                let may_match = |it: &Pattern| {
                    it.resource.as_ref().is_none_or(|it| {
                        *it == kind.resource
                            || it.as_str() == ResourceName::NAMESPACES && key.resource != *it
                    })
                };
                // A collection that was not read would only fail again.
                if (is_direct(key) || selection.0.iter().any(may_match))
                    && results.unread.iter().all(|it| it.0 != collection)
                {
                    lists.push((
                        kind,
                        collection,
                        container.after,
                        container.by,
                        container.born,
                    ));
                }
            }
        }
    }
    // Of a namespace and a definition, the one that went first has taken the object.
    lists.sort_by_key(|it| std::cmp::Reverse(it.2));
    let reads = lists
        .iter()
        .map(|(kind, it, after, ..)| history.at(kind, it, *after));
    let reads = futures_util::future::join_all(reads).await;
    let mut contents = BTreeMap::new();
    for ((_, collection, after, by, born), read) in lists.into_iter().zip(reads) {
        match read {
            Ok(objects) => contents.extend(objects.into_iter().map(|object| {
                let uid = object["metadata"]["uid"].as_str().unwrap_or_default();
                let id = (collection.key_of(&object), uid.to_owned());
                // It is no older than what held it.
                let own = results.deleted.get(&id).map_or(0, |it| it.born);
                let found = Deleted {
                    born: own.max(born).min(after),
                    object,
                    after,
                    by,
                    may_be_outdated: false,
                };
                (id, found)
            })),
            Err(Unread(reason)) => results.unread.push((collection, reason)),
        }
    }
    contents.retain(|(key, _), _| selection.matches(key));
    let included = BTreeSet::from_iter(contents.keys().map(|it| it.0.clone()));
    let mut separate = Objects::new();
    for (id, found) in std::mem::take(&mut results.deleted) {
        if is_direct(&id.0) || !selection.matches(&id.0) {
            contents.entry(id).or_insert(found);
        } else if !included.contains(&id.0) {
            separate.insert(id.0, Object::Json(found.object));
        }
    }
    results.deleted = contents;
    let omitted = recreation::omissions(&separate, &BTreeSet::new());
    separate.retain(|key, _| !omitted.contains_key(key));
    if !separate.is_empty() {
        notes.push(format!("These were deleted separately, and are not included: {}. To include them, use `--all -n NAMESPACE` now.", some_of(separate.keys())));
    }
}

/// The searches for what the garbage collector has taken with the selected objects, and for the objects outside
/// any namespace.
fn related_searches<'k>(
    history: &History<'_>,
    kinds: &'k Kinds,
    selection: &Selection,
    done: &Searches<'_>,
    deleted: &ByUid,
) -> Searches<'k> {
    let mut owners = Vec::from_iter(
        deleted
            .iter()
            .map(|(id, it)| (&id.0, it))
            .filter(|it| selection.matches(it.0)),
    );
    let Some(from) = owners.iter().map(|it| it.1.after).min() else {
        return Searches::new();
    };
    owners.retain(|it| it.0.resource.as_str() != ResourceName::NAMESPACES);
    let mut namespaces = BTreeSet::from_iter(owners.iter().map(|it| it.0.namespace.as_deref()));
    if namespaces.len() > MAX_NAMESPACES || namespaces.contains(&None) {
        namespaces = BTreeSet::from([None]);
    }
    let mut searches = Searches::new();
    for kind in &kinds.all {
        if kind.resource.is_transient()
            || recreation::is_always_managed(&kind.resource)
            || done.contains_key(&kind.collection(None, None))
        {
            continue;
        }
        if kind.is_namespaced {
            searches.extend(
                namespaces
                    .iter()
                    .map(|it| (kind.collection(*it, None), (kind, from))),
            );
        } else {
            searches.insert(kind.collection(None, None), (kind, history.earliest));
        }
    }
    searches.retain(|it, _| !done.contains_key(it));
    searches
}
