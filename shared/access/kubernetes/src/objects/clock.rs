// SPDX-License-Identifier: Apache-2.0

//! Tells the time of a revision. etcd keeps none, but the control plane writes it into a Lease every few seconds.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use kube_objects::ResourceName;
use serde_json::Value;

use super::history::revision_of;
use super::{Collection, History, View};

/// The most revisions that are dated with a list of their own, where the watch does not reach.
const MAX_LISTS: usize = 6;
/// An API server renews its own Lease about every ten seconds.
const TOLERANCE: SignedDuration = SignedDuration::from_secs(12);

/// It is empty if the user may not read the Leases.
#[derive(Debug, Default)]
pub struct Clock(BTreeMap<i64, Timestamp>);

impl Clock {
    /// Takes most care over the `wanted` revisions.
    pub async fn read(history: &History<'_>, mut wanted: BTreeSet<i64>) -> Self {
        let leases = Collection {
            api_version: "coordination.k8s.io/v1".to_owned(),
            resource: ResourceName::new("leases", "coordination.k8s.io"),
            namespace: Some("kube-system".to_owned()),
            name: None,
        };
        let mut clock = Self::default();
        let watched = history.watch(&leases, history.earliest).await;
        for event in watched.iter().flat_map(|it| &it.events) {
            if event["type"] != "DELETED" {
                clock.add(&event["object"]);
            }
        }
        // The latest deletions have no renewal after them. The limit guards against this machine's clock.
        if let Some((&revision, &time)) = clock.0.last_key_value()
            && revision < history.newest
            && let Ok(limit) = time.checked_add(TOLERANCE)
        {
            clock
                .0
                .insert(history.newest, history.opened_at.clamp(time, limit));
        }
        wanted.retain(|it| *it > history.oldest);
        let mut next = clock.at(history.oldest).is_none().then_some(history.oldest);
        for _ in 0..MAX_LISTS {
            let Some(revision) = next.take().or_else(|| clock.least_known(&wanted)) else {
                break;
            };
            wanted.remove(&revision);
            let list = history.api.list(&leases, Some(revision), View::Whole).await;
            let list = list.ok().and_then(Result::ok).unwrap_or_default();
            if let Some(newest) = list.iter().max_by_key(|it| revision_of(it)) {
                clock.add(newest);
            }
        }
        clock
    }

    fn add(&mut self, lease: &Value) {
        let time = lease["spec"]["renewTime"].as_str();
        if let Some((revision, Ok(time))) = revision_of(lease).zip(time.map(str::parse)) {
            self.0.insert(revision, time);
        }
    }

    fn around(&self, revision: i64) -> Option<[(i64, Timestamp); 2]> {
        let before = self.0.range(..=revision).next_back()?;
        let after = self.0.range(revision..).next().unwrap_or(before);
        Some([before, after].map(|(revision, time)| (*revision, *time)))
    }

    /// The middle one of the revisions in the longest stretch without a known time.
    fn least_known(&self, wanted: &BTreeSet<i64>) -> Option<i64> {
        let mut stretches = BTreeMap::<_, Vec<_>>::new();
        for revision in wanted {
            let length = match self.around(*revision) {
                Some([before, after]) => after.1.duration_since(before.1),
                None => SignedDuration::MAX,
            };
            stretches.entry(length).or_default().push(*revision);
        }
        let (length, revisions) = stretches.pop_last()?;
        (length > TOLERANCE).then(|| revisions[revisions.len() / 2])
    }

    /// The time of `revision`, or the first known time after it.
    pub fn at_or_after(&self, revision: i64) -> Option<Timestamp> {
        self.at(revision).or(self.0.values().next().copied())
    }

    /// Assumes an even pace between two renewals.
    pub fn at(&self, revision: i64) -> Option<Timestamp> {
        let [before, after] = self.around(revision)?;
        let share = (revision - before.0) as f64 / (after.0 - before.0).max(1) as f64;
        let stretch = after.1.duration_since(before.1).mul_f64(share.min(1.0));
        before.1.checked_add(stretch).ok()
    }
}

#[test]
fn a_revision_is_dated_between_two_renewals() {
    let time = |second| Timestamp::from_second(second).unwrap();
    let clock = Clock([(10, time(100)), (20, time(200)), (30, time(202))].into());
    assert_eq!(
        [5, 15, 20, 99].map(|it| clock.at(it)),
        [None, Some(time(150)), Some(time(200)), Some(time(202))]
    );
    assert_eq!(clock.least_known(&[11, 12, 19, 25].into()), Some(12));
    assert_eq!(clock.least_known(&[25].into()), None);
}
