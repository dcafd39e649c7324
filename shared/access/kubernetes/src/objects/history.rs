// SPDX-License-Identifier: Apache-2.0

//! Finds deleted objects in the revisions that etcd has not compacted yet. The API server decodes and decrypts them.
//!
//! A watch replays every change, but only as far back as the server's cache reaches. Older revisions are sampled.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use base::error::ShownError;
use kube_objects::{ObjectKey, Pattern};
use serde_json::Value;

use super::{Answer, Collection, Kind, ObjectApi, View};

const SAMPLES: i64 = 3;
/// Up to this many deletions in the sampled revisions of one collection are located exactly.
const MAX_SEARCHES: usize = 8;
const WATCH_SECONDS: u32 = 2;
/// A watch that has sent this much may have ended before its last event.
const FULL_WATCH: (usize, usize) = (100, 256 << 10);
/// For the lists of a kind that the server cannot cache, which can wait for the same webhook.
const UNCACHED_TIMEOUT: Duration = Duration::from_secs(5);

pub struct History<'a> {
    pub(super) api: &'a ObjectApi,
    /// No revision before this one can be listed. A watch begins here.
    pub earliest: i64,
    /// This revision could be listed.
    pub oldest: i64,
    pub newest: i64,
    pub(super) opened_at: jiff::Timestamp,
}

/// How closely to find the beginning of the history. Each halving takes a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Precision {
    Exact,
    /// To an eighth of its length.
    Rough,
}

/// An object as it last was before its deletion began.
pub struct Deleted {
    pub object: Value,
    /// It existed by this revision. It is 0 if the history does not show when.
    pub born: i64,
    /// The last revision at which it is known to have been so.
    pub after: i64,
    /// Its deletion had begun by this revision.
    pub by: i64,
    /// Whether it may have changed between the two.
    pub may_be_outdated: bool,
}

#[derive(Default)]
pub struct Findings {
    /// By name and UID, because a name can have been deleted several times.
    pub objects: BTreeMap<(ObjectKey, String), Deleted>,
    pub is_watch_forbidden: bool,
}

pub(super) struct Watched {
    /// The events begin after this revision.
    from: i64,
    pub events: Vec<Value>,
    refusal: Option<Answer>,
}

/// Why a collection was not read, as the end of a sentence.
pub struct Unread(pub String);

impl From<ShownError> for Unread {
    fn from(error: ShownError) -> Self {
        Self(format!("a request failed: {}", error.message()))
    }
}

impl From<Answer> for Unread {
    fn from(answer: Answer) -> Self {
        Self(match answer.status {
            403 => "you may not list them".to_owned(),
            _ if answer.is_compacted() => "their history has been compacted".to_owned(),
            _ if answer.is_cache_empty() || answer.message().contains("conversion webhook") => {
                UNCONVERTED.to_owned()
            }
            status => format!("the API server answers with status {status}"),
        })
    }
}

const UNCONVERTED: &str = "the API server cannot load them, as when a conversion webhook is down";

pub(super) fn revision_of(object: &Value) -> Option<i64> {
    object["metadata"]["resourceVersion"].as_str()?.parse().ok()
}

fn uid_of(object: &Value) -> String {
    object["metadata"]["uid"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}

/// Helm marks a release before it deletes anything, and cannot upgrade one that has the mark.
fn is_leaving(object: &Value) -> bool {
    let (metadata, labels) = (&object["metadata"], &object["metadata"]["labels"]);
    metadata["deletionTimestamp"].is_string()
        || labels["owner"] == "helm"
            && matches!(
                labels["status"].as_str(),
                Some("uninstalling" | "uninstalled")
            )
}

impl<'a> History<'a> {
    /// Finds the oldest revision through the first of `probes` that the user may list.
    pub async fn open(
        api: &'a ObjectApi,
        probes: &[Collection],
        precision: Precision,
    ) -> Result<Self, ShownError> {
        let mut refusal = None;
        for probe in probes {
            let answer = api.get(&probe.query("limit=1"), View::Metadata).await?;
            let Some(newest) = revision_of(answer.body()) else {
                refusal.get_or_insert(answer.message());
                continue;
            };
            let opened_at = jiff::Timestamp::now();
            // These count back from the newest revision. The history is short, so its length is found by its ratio.
            let (mut kept, mut compacted) = (0, newest);
            while compacted - kept > 1
                && (precision == Precision::Exact || compacted - kept > kept / 8)
            {
                let middle = compacted.saturating_mul(kept.max(64)).isqrt();
                let middle = middle.clamp(kept + 1, kept.midpoint(compacted));
                let query = format!(
                    "limit=1&resourceVersion={}&resourceVersionMatch=Exact",
                    newest - middle
                );
                if api
                    .get(&probe.query(&query), View::Metadata)
                    .await?
                    .is_compacted()
                {
                    compacted = middle;
                } else {
                    kept = middle;
                }
            }
            return Ok(Self {
                api,
                earliest: newest - compacted + 1,
                oldest: newest - kept,
                newest,
                opened_at,
            });
        }
        Err(ShownError::failed("cannot read the history of the selected objects")
            .caused_by(refusal.unwrap_or_default())
            .with_hint("Ask for the permission to list and watch them, or name a backup with `--from FILE`.")
            .with_hint(
                "On kubeadm, /etc/kubernetes/super-admin.conf on the first control plane node needs no role \
                 binding. Pass it with `--kubeconfig`.",
            ))
    }

    /// The objects at one revision, except those that were being deleted.
    pub async fn at(
        &self,
        kind: &Kind,
        collection: &Collection,
        revision: i64,
    ) -> Result<Vec<Value>, Unread> {
        let mut objects = self
            .api
            .list(collection, Some(revision), View::Whole)
            .await??;
        objects.retain(|it| !is_leaving(it));
        Ok(objects.into_iter().map(|it| kind.stamp(it)).collect())
    }

    /// Finds what was deleted after the revision `from`.
    pub async fn deleted(
        &self,
        kind: &Kind,
        collection: &Collection,
        from: i64,
    ) -> Result<Findings, Unread> {
        let watched = self.watch(collection, from).await?;
        let mut births = BTreeMap::new();
        for event in watched.events.iter().filter(|it| it["type"] == "ADDED") {
            births.extend(revision_of(&event["object"]).map(|it| (uid_of(&event["object"]), it)));
        }
        let search = async {
            let mut found = self
                .sampled(collection, from.max(self.oldest)..watched.from, &mut births)
                .await?;
            self.replay(collection, &watched, &mut found).await?;
            Ok::<_, Unread>(found)
        };
        let found = match &watched.refusal {
            Some(answer) if answer.is_cache_empty() => {
                tokio::time::timeout(UNCACHED_TIMEOUT, search)
                    .await
                    .map_err(|_| Unread(UNCONVERTED.to_owned()))??
            }
            _ => search.await?,
        };
        let mut objects = BTreeMap::new();
        for (uid, mut deleted) in found {
            deleted.object = kind.stamp(deleted.object);
            deleted.born = births.get(&uid).copied().unwrap_or(0);
            objects.insert((collection.key_of(&deleted.object), uid), deleted);
        }
        Ok(Findings {
            objects,
            is_watch_forbidden: watched.refusal.is_some_and(|it| it.status == 403),
        })
    }

    /// The objects by UID. A revision that has been compacted during the search has none.
    async fn sample(
        &self,
        collection: &Collection,
        revision: i64,
        view: View,
    ) -> Result<BTreeMap<String, Value>, Unread> {
        let objects = match self.api.list(collection, Some(revision), view).await? {
            Err(answer) if answer.is_compacted() => Vec::new(),
            result => result?,
        };
        Ok(objects
            .into_iter()
            .filter(|it| !is_leaving(it))
            .map(|it| (uid_of(&it), it))
            .collect())
    }

    /// Finds the objects that are in one sample between the two revisions, and not in the next. `births` gains the
    /// lowest revision at which each object was seen.
    async fn sampled(
        &self,
        collection: &Collection,
        Range {
            start: first,
            end: last,
        }: Range<i64>,
        births: &mut BTreeMap<String, i64>,
    ) -> Result<BTreeMap<String, Deleted>, Unread> {
        let mut found = BTreeMap::new();
        if last <= first {
            return Ok(found);
        }
        // For each revision that was looked at, the revision of each object.
        let mut samples = BTreeMap::new();
        let mut next = Vec::from_iter(BTreeSet::from_iter(
            (0..=SAMPLES).map(|it| first + (last - first) * it / SAMPLES),
        ));
        let gaps = loop {
            for revision in next {
                let objects = self.sample(collection, revision, View::Metadata).await?;
                samples.insert(
                    revision,
                    BTreeMap::from_iter(
                        objects.into_iter().map(|(uid, it)| (uid, revision_of(&it))),
                    ),
                );
            }
            let mut gaps = Vec::new();
            for (before, after) in samples.iter().zip(samples.iter().skip(1)) {
                let mut lost = before.1.clone();
                lost.retain(|uid, _| !after.1.contains_key(uid));
                if !lost.is_empty() {
                    gaps.push((*before.0, *after.0, lost));
                }
            }
            next = Vec::from_iter(
                gaps.iter()
                    .filter(|it| it.1 - it.0 > 1)
                    .map(|it| it.0.midpoint(it.1)),
            );
            if next.is_empty() || gaps.iter().map(|it| it.2.len()).sum::<usize>() > MAX_SEARCHES {
                break gaps;
            }
        };
        for (uid, revision) in samples.into_values().flatten() {
            births.entry(uid).or_insert(revision.unwrap_or(0));
        }
        // One list serves several gaps, unless their objects have changed since.
        let mut whole = BTreeMap::<String, Value>::new();
        for (after, by, lost) in gaps {
            if lost
                .iter()
                .any(|(uid, revision)| whole.get(uid).and_then(revision_of) != *revision)
            {
                whole = self.sample(collection, after, View::Whole).await?;
            }
            // If each revision in between is a deletion, none can be a change.
            let may_be_outdated = by - after > lost.len() as i64;
            for (uid, object) in lost.keys().filter_map(|uid| whole.remove_entry(uid)) {
                found.insert(
                    uid,
                    Deleted {
                        object,
                        born: 0,
                        after,
                        by,
                        may_be_outdated,
                    },
                );
            }
        }
        Ok(found)
    }

    /// Adds the objects whose deletion began during the watch.
    async fn replay(
        &self,
        collection: &Collection,
        watched: &Watched,
        found: &mut BTreeMap<String, Deleted>,
    ) -> Result<(), Unread> {
        let (mut latest, mut unchanged) = (BTreeMap::new(), BTreeMap::new());
        let exactly = |object: Value, by: i64| Deleted {
            object,
            born: 0,
            after: by - 1,
            by,
            may_be_outdated: false,
        };
        for event in &watched.events {
            let object = &event["object"];
            let (uid, revision) = (uid_of(object), revision_of(object).unwrap_or(self.newest));
            if !is_leaving(object) && event["type"] == "DELETED" {
                latest.remove(&uid);
                found.insert(uid, exactly(object.clone(), revision));
            } else if !is_leaving(object) {
                latest.insert(uid, object);
            } else if let Some(before) = latest.remove(&uid) {
                found.insert(uid, exactly(before.clone(), revision));
            } else if !found.contains_key(&uid) {
                unchanged.entry(uid).or_insert((revision, object));
            }
        }
        // These have no earlier event.
        if !unchanged.is_empty() {
            let mut before = self
                .sample(collection, watched.from.max(self.oldest), View::Whole)
                .await?;
            for (uid, (revision, leaving)) in unchanged {
                if let Some(object) = before.remove(&uid) {
                    found.insert(uid, exactly(object, revision));
                } else if leaving["metadata"]["deletionTimestamp"].is_string()
                    && Pattern::contents_of(&collection.key_of(leaving)).is_none()
                {
                    // Its deletion began before the history. A namespace would have lost its contents by now.
                    found.insert(uid, exactly(leaving.clone(), revision));
                }
            }
        }
        Ok(())
    }

    /// Returns the events after `from` that the server still has.
    pub(super) async fn watch(
        &self,
        collection: &Collection,
        mut from: i64,
    ) -> Result<Watched, ShownError> {
        let (mut events, mut attempts) = (Vec::<Value>::new(), 0..3);
        let last_of = |events: &[Value]| events.last().and_then(|it| revision_of(&it["object"]));
        loop {
            let start = last_of(&events).unwrap_or(from);
            let query = format!("watch=1&timeoutSeconds={WATCH_SECONDS}&resourceVersion={start}");
            let mut answer = self.api.get(&collection.query(&query), View::Whole).await?;
            if answer.is_success()
                && answer
                    .documents
                    .iter()
                    .all(|it| it["type"].as_str().is_some_and(|it| it != "ERROR"))
            {
                let may_have_more =
                    answer.documents.len() >= FULL_WATCH.0 || answer.bytes.len() >= FULL_WATCH.1;
                events.append(&mut answer.documents);
                if may_have_more
                    && last_of(&events).is_some_and(|it| start < it && it < self.newest)
                {
                    continue;
                }
                return Ok(Watched {
                    from,
                    events,
                    refusal: None,
                });
            }
            // "too old resource version: 7 (2041)" is the only place where the server says how far its cache reaches.
            let message = answer.body()["object"]["message"]
                .as_str()
                .unwrap_or_default();
            events.clear();
            match message
                .strip_suffix(')')
                .and_then(|it| it.rsplit('(').next()?.parse().ok())
            {
                Some(cached) if cached > start && attempts.next().is_some() => from = cached,
                _ => {
                    return Ok(Watched {
                        from: self.newest,
                        events,
                        refusal: Some(answer),
                    });
                }
            }
        }
    }
}
