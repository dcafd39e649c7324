// SPDX-License-Identifier: Apache-2.0

//! Decides where to look for the objects, and combines what each place has into one source.

use std::path::Path;

use base::error::ShownError;
use kube_objects::{ObjectKey, ResourceName, Selection};

use super::Undeletion;
use super::files::{BackupKind, Files};
use super::remains::Query;
use super::source::Source;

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
        // Only the files can show that a name was also deleted before the history, so they are always searched.
        let progress = self.context.progress("searching for the objects", None);
        let (history, found) = tokio::join!(
            super::history::find(&self.api, &self.kinds, selection),
            self.search_members(files, selection, None)
        );
        drop(progress);
        let (mut history, since) = (history?, self.request.window.since);
        let is_short =
            history.is_cut || since.is_some_and(|since| history.reach.is_none_or(|it| since < it));
        let found = match found {
            Ok(Some(found)) => found,
            Ok(None) if is_short => {
                history.limits.push(format!(
                    "the history does not reach back far enough. The members' files may: `{}`",
                    self.command_over_ssh()
                ));
                return Ok(history);
            }
            Ok(None) => return Ok(history),
            Err(error) => {
                history.limits.push(not_searched(&error));
                return Ok(history);
            }
        };

        let recent = history.moments(&self.request, selection, &self.kinds);
        let keys = history.keys();
        let logged = found.moments(&self.request, selection, &self.kinds);
        let count = |source: &Source, key: &ObjectKey| {
            source.instances.iter().filter(|it| it.key == *key).count()
        };
        let has_earlier = logged
            .contested
            .iter()
            .any(|it| keys.contains(it) && count(&found, it) > count(&history, it));
        let is_empty = if self.request.all {
            !history.has_loss(&recent)
        } else {
            recent.all.is_empty()
        };
        let lacks_name = selection.named().any(|it| !keys.contains(&it));
        if !(is_short || has_earlier || lacks_name || is_empty) {
            return Ok(history);
        }
        // Hours of deletions include those that were meant.
        let is_survey = self.request.all && since.is_none();
        Ok(Source {
            is_survey,
            ..found.with_history(history)
        })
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
        let (keys, is_dated) = (backup.keys(), !self.request.window.is_open());
        let lacks_name = selection.named().any(|key| {
            let is_living = |it: &recreation::Instance| {
                it.key == key && it.uid().is_some_and(|it| backup.living.contains(it))
            };
            !keys.contains(&key) || backup.instances.iter().any(is_living)
        });
        let _progress = self.context.progress("searching the members' files", None);
        let found = match kind {
            BackupKind::Snapshot => self.search_members(files, selection, Some(from)).await,
            BackupKind::MemberFiles if is_dated || lacks_name => self
                .query(files, selection)
                .await
                .in_directory(from)
                .await
                .map(Some),
            BackupKind::MemberFiles => Ok(None),
        };
        match found {
            Ok(Some(found)) => backup.add_later_values(found, selection, is_dated),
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
        self.query(files, selection).await.in_members(backup).await
    }

    async fn query<'a>(&self, files: &'a Files<'a>, selection: &'a Selection) -> Query<'a> {
        let key = ObjectKey::cluster_wide(ResourceName::NAMESPACES, "kube-system");
        let answer = self.api.object(&key, "v1").await.ok();
        let cluster = answer.and_then(|it| Some(it.body()["metadata"]["uid"].as_str()?.to_owned()));
        Query {
            files,
            selection,
            since: self.request.window.since,
            cluster,
        }
    }

    /// ssh fills in the addresses from the kubeconfig's cluster, and chooses the user.
    pub(super) fn command_over_ssh(&self) -> String {
        format!("{} --ssh '{{address}}'", self.command(&self.request))
    }
}

fn not_searched(error: &ShownError) -> String {
    format!("the log was not searched ({})", error.one_line())
}
