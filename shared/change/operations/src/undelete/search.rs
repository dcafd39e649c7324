// SPDX-License-Identifier: Apache-2.0

//! Decides where to look for the objects, and combines what each place has into one source.

use std::path::Path;

use base::error::ShownError;
use kube_objects::{ObjectKey, Pattern, ResourceName, Selection};
use recreation::Deletion;
use recreation::remains::{Evidence, created_at};

use super::Undeletion;
use super::files::{BackupKind, Files};
use super::presence::Presence;
use super::remains::Query;
use super::source::{Origin, Source};

impl Undeletion {
    pub(super) async fn find(
        &self,
        files: &Files<'_>,
        selection: &Selection,
    ) -> Result<Source, ShownError> {
        let Some(from) = &self.request.from else {
            return self.find_in_cluster(files, selection).await;
        };
        match files.read_saved(&self.api, from, selection).await? {
            Some(source) => Ok(source),
            None => self.find_in_backup(files, from, selection).await,
        }
    }

    async fn find_in_cluster(
        &self,
        files: &Files<'_>,
        selection: &Selection,
    ) -> Result<Source, ShownError> {
        let progress = self.context.progress("searching the history", None);
        let mut history = super::history::find(&self.api, &self.kinds, selection).await?;
        drop(progress);
        let is_early = self
            .request
            .since
            .is_some_and(|since| history.reach.is_none_or(|it| since < it));
        if !is_early && !history.is_cut && !self.lacks_deleted_object(&history, selection).await {
            return Ok(history);
        }
        match self.search_members(files, selection, None).await {
            Ok(Some(found)) => return Ok(found.with_history(history)),
            Ok(None) if is_early || history.is_cut => history.limits.push(format!(
                "the history does not reach back far enough. The members' files may: `{}`",
                self.command_over_ssh()
            )),
            Ok(None) => {}
            Err(error) => history.limits.push(not_searched(&error)),
        }
        Ok(history)
    }

    async fn find_in_backup(
        &self,
        files: &Files<'_>,
        from: &Path,
        selection: &Selection,
    ) -> Result<Source, ShownError> {
        let (mut backup, kind) = files
            .read_backup((&self.api, &self.kinds), from, selection)
            .await?;
        // A snapshot of this cluster lacks the later edits. A member's own files lack only what they have deleted.
        let found = match kind {
            BackupKind::Snapshot => self.search_members(files, selection, Some(from)).await,
            BackupKind::MemberFiles
                if self.request.since.is_some() || selection.named().any(|it| !backup.has(&it)) =>
            {
                self.query(files, selection)
                    .await
                    .in_directory(from)
                    .await
                    .map(Some)
            }
            BackupKind::MemberFiles => Ok(None),
        };
        match found {
            Ok(Some(found)) => {
                backup.add_later_values(found, selection, self.request.since.is_some())
            }
            Ok(None) => {}
            Err(error) => backup.limits.push(not_searched(&error)),
        }
        Ok(backup)
    }

    async fn search_members(
        &self,
        files: &Files<'_>,
        selection: &Selection,
        backup: Option<&Path>,
    ) -> Result<Option<Source>, ShownError> {
        if !files.reaches_nodes() {
            return Ok(None);
        }
        let _progress = self.context.progress("searching the members' files", None);
        self.query(files, selection).await.in_members(backup).await
    }

    async fn query<'a>(&self, files: &'a Files<'a>, selection: &'a Selection) -> Query<'a> {
        let key = ObjectKey::cluster_wide(ResourceName::NAMESPACES, "kube-system");
        let answer = self.api.object(&key, "v1").await.ok();
        let cluster = answer.and_then(|it| Some(it.body()["metadata"]["uid"].as_str()?.to_owned()));
        Query {
            files,
            selection,
            since: self.request.since,
            cluster,
        }
    }

    /// A namespace that exists may have been created again without its contents.
    async fn lacks_deleted_object(&self, source: &Source, selection: &Selection) -> bool {
        let lacking = selection.named().filter(|it| !source.has(it)).collect();
        let presence = Presence::read_all(&self.api, &self.kinds, lacking).await;
        presence.is_ok_and(|all| {
            all.iter()
                .any(|(key, it)| it.uid().is_none() || Pattern::contents_of(key).is_some())
        })
    }

    /// ssh fills in the addresses from the kubeconfig's cluster, and chooses the user.
    pub(super) fn command_over_ssh(&self) -> String {
        format!("{} --ssh '{{address}}'", self.command(&self.request))
    }
}

fn not_searched(error: &ShownError) -> String {
    format!("the log was not searched ({})", error.one_line())
}

impl Source {
    /// The API server has decrypted the values of the history, and also knows what is about to be deleted.
    fn with_history(mut self, history: Self) -> Self {
        let last = self.deletions.values().map(|it| it.by).max().unwrap_or(0);
        for (key, object) in history.objects {
            let is_proved = self.evidence.get(&key) == Some(&Evidence::Last);
            if is_proved && self.objects.contains_key(&key) {
                continue;
            }
            // The history counts revisions, which cannot be compared with the log's indexes.
            let time = history.deletions.get(&key).and_then(|it| it.time);
            self.deletions.entry(key.clone()).or_insert(Deletion {
                after: last,
                by: last + 1,
                time,
            });
            self.remove_value(&key);
            let is_outdated = history.outdated.contains(&key);
            self.evidence.insert(
                key.clone(),
                if is_outdated {
                    Evidence::Older
                } else {
                    Evidence::Last
                },
            );
            self.objects.insert(key, object);
        }
        self
    }

    /// Updates a backup that the user has named. Without `is_dated`, `--all` still selects only what it has.
    fn add_later_values(&mut self, mut found: Self, selection: &Selection, is_dated: bool) {
        let is_added = |key: &ObjectKey| {
            is_dated
                || !selection
                    .0
                    .iter()
                    .any(|it| it.name.is_none() && it.matches(key))
        };
        for (key, evidence) in std::mem::take(&mut found.evidence) {
            let (own, other) = (self.objects.get(&key), found.objects.get(&key));
            // The backup can be of a history that a repair has given up.
            let is_newer = own
                .zip(other)
                .is_some_and(|(own, other)| created_at(own) > created_at(other));
            if is_newer || !self.has(&key) && !is_added(&key) {
                continue;
            }
            self.deletions.extend(found.deletions.remove_entry(&key));
            if evidence != Evidence::Last && self.has(&key) {
                // The user has asked for this backup's value, so it needs no further consent.
                self.outdated.insert(key);
                continue;
            }
            self.remove_value(&key);
            self.objects.extend(found.objects.remove_entry(&key));
            self.undecoded.extend(found.undecoded.remove_entry(&key));
            self.sealed.extend(found.sealed.remove_entry(&key));
            self.evidence.insert(key, evidence);
        }
        if !self.evidence.is_empty() {
            (self.origin, self.reach) = (Origin::Files, found.reach);
            self.limits.append(&mut found.limits);
        }
    }
}
