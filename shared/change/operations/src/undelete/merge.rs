// SPDX-License-Identifier: Apache-2.0

//! Combines what the members' files have with the history or with a backup. A UID tells which objects are the same.

use std::collections::BTreeMap;

use kube_objects::{ObjectKey, Selection};
use recreation::remains::Evidence;
use recreation::{Deletion, Instance};

use super::source::{Origin, Source};

/// Each list begins with the earliest deletion.
fn by_key(mut instances: Vec<Instance>) -> BTreeMap<ObjectKey, Vec<Instance>> {
    instances.sort_by_key(Instance::position);
    let mut lists = BTreeMap::<_, Vec<_>>::new();
    for instance in instances {
        lists
            .entry(instance.key.clone())
            .or_default()
            .push(instance);
    }
    lists
}

fn is_proved(instance: &Instance) -> bool {
    instance.evidence == Some(Evidence::Last) && instance.object().is_some()
}

impl Source {
    /// The API server has decrypted the values of the history, and also knows what is about to be deleted.
    pub(super) fn with_history(mut self, mut history: Self) -> Self {
        let mut last = self
            .instances
            .iter()
            .map(|it| it.position() + 1)
            .fold(0, i64::max);
        let mut logged = by_key(std::mem::take(&mut self.instances));
        let mut unlogged = Vec::new();
        history.instances.sort_by_key(Instance::position);
        for mut recent in history.instances.into_iter().rev() {
            recent.evidence = Some(match recent.is_outdated {
                true => Evidence::Older,
                false => Evidence::Last,
            });
            let own = logged.entry(recent.key.clone()).or_default();
            // Without a value, the log's last deletion of the name stands for the history's.
            let same = own.iter().position(|it| it.uid() == recent.uid());
            let unknown = own
                .last()
                .filter(|it| !is_proved(it))
                .map(|_| own.len() - 1);
            match same.or(unknown).map(|it| own.remove(it)) {
                Some(same) if is_proved(&same) => self.instances.push(same),
                Some(Instance { deletion, .. }) => {
                    self.instances.push(Instance { deletion, ..recent })
                }
                None => unlogged.push(recent),
            }
        }
        // The history counts revisions, which cannot be compared with the log's indexes.
        for recent in unlogged.into_iter().rev() {
            let deletion = Deletion {
                born: 0,
                after: last,
                by: last + 1,
                time: recent.time(),
            };
            self.instances.push(recent.deleted(deletion));
            last += 1;
        }
        self.instances.extend(logged.into_values().flatten());
        self
    }

    /// Updates a backup that the user has named. Without `is_dated`, `--all` still selects only what it has.
    pub(super) fn add_later_values(
        &mut self,
        mut found: Self,
        selection: &Selection,
        is_dated: bool,
    ) {
        let mut logged = by_key(found.instances);
        for mut own in std::mem::take(&mut self.instances) {
            let mut lives = logged.remove(&own.key).unwrap_or_default();
            let is_living = own.uid().is_some_and(|it| self.living.contains(it));
            if is_living && !lives.is_empty() && selection.named().any(|it| it == own.key) {
                // The user asks for what was deleted, and this one has taken its name.
                self.instances.extend(lives);
                continue;
            }
            // The backup can be of a history that a repair has given up.
            let is_earlier = |it: &Instance| it.created().is_some() && it.created() < own.created();
            let same = lives
                .iter()
                .position(|it| it.uid().is_some() && it.uid() == own.uid());
            let start = same.unwrap_or(lives.iter().rposition(is_earlier).map_or(0, |it| it + 1));
            let earlier = Vec::from_iter(lives.drain(..start));
            self.instances
                .extend(earlier.into_iter().filter(|_| is_dated));
            match lives.first() {
                Some(first)
                    if first.evidence == Some(Evidence::Last) && first.uid() == own.uid() => {}
                Some(first) if same.is_some() || first.object().is_none() => {
                    // The user has asked for this backup's value, so it needs no further consent.
                    (own.deletion, own.is_outdated) = (first.deletion, true);
                    lives[0] = own;
                }
                Some(_) => lives.insert(0, own.deleted(BEFORE_THE_LOG)),
                None => lives.push(own),
            }
            self.instances.extend(lives);
        }
        for (key, lives) in logged {
            if is_dated
                || !selection
                    .0
                    .iter()
                    .any(|it| it.name.is_none() && it.matches(&key))
            {
                self.instances.extend(lives);
            }
        }
        if self.instances.iter().any(|it| it.evidence.is_some()) {
            (self.origin, self.reach) = (Origin::Files, found.reach);
            self.limits.append(&mut found.limits);
        }
    }
}

const BEFORE_THE_LOG: Deletion = Deletion {
    born: 0,
    after: -1,
    by: 0,
    time: None,
};
