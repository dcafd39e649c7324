// SPDX-License-Identifier: Apache-2.0

//! Makes a source of what the members' files still hold, and completes it from backups.

use std::collections::BTreeMap;
use std::path::Path;

use base::error::ShownError;
use cluster::data::{MemberRemains, StoredData};
use etcd_files::contents::Depth;
use jiff::Timestamp;
use kube_objects::remains::{Remains, Search, Trace};
use kube_objects::{EncryptionConfig, Object, ResourceName, Selection, StoredValue};
use model::{Version, releases};
use recreation::remains::{Evidence, Resolved};
use recreation::{Content, Instance};

use super::files::Files;
use super::refusals::MAX_OPENED_BACKUPS;
use super::source::{Origin, Source, decrypt, instance_of};

pub(super) struct Query<'a> {
    pub files: &'a Files<'a>,
    pub selection: &'a Selection,
    pub since: Option<Timestamp>,
    /// The UID of kube-system according to the API server.
    pub cluster: Option<String>,
}

fn check_release(version: Option<Version>) -> Result<(), ShownError> {
    if let Some(version) = version.filter(|it| releases::UNKNOWN.contains(*it)) {
        let message =
            format!("etcd {version} is newer than the plugins, which may misread its files");
        return Err(ShownError::refused(message).with_hint("upgrade the plugins"));
    }
    Ok(())
}

impl Query<'_> {
    fn search(&self) -> Search {
        Search::Deleted {
            selection: self.selection.clone(),
            since: self.since.map(Timestamp::as_second),
        }
    }

    async fn read(&self, data: &StoredData, search: &Search) -> Result<Remains, ShownError> {
        let mut remains = data.remains(search).await?;
        self.unseal(&mut remains).await?;
        Ok(remains)
    }

    async fn unseal(&self, remains: &mut Remains) -> Result<(), ShownError> {
        let keys = self.files.keys_for(remains.sealed_values()).await?;
        remains.unseal(|resource, key, value| {
            decrypt(&ResourceName::new(resource, ""), key, value, keys).ok()
        });
        Ok(())
    }

    /// Returns `None` without node access.
    pub async fn in_members(&self, backup: Option<&Path>) -> Result<Option<Source>, ShownError> {
        let Some(cluster) = self.files.cluster().await? else {
            return Ok(None);
        };
        check_release(cluster.unknown_release())?;
        let MemberRemains {
            mut searched,
            failures,
        } = cluster.remains(&self.search()).await;
        for (_, remains) in &mut searched {
            self.unseal(remains).await?;
        }
        let mut searched = searched.into_iter();
        let Some((_, mut remains)) = searched.next().filter(|it| it.1.log.is_some()) else {
            return Err(
                ShownError::failed("no member's log was read").caused_by(failures.join("; "))
            );
        };
        if remains
            .cluster
            .as_ref()
            .zip(self.cluster.as_ref())
            .is_some_and(|(a, b)| a != b)
        {
            return Err(ShownError::failed(
                "these nodes have the data of another cluster than the kubeconfig's",
            ));
        }
        if remains.cluster.is_none() || self.cluster.is_none() {
            let limit = "it was not checked that these nodes belong to the kubeconfig's cluster, because the namespace kube-system could not be read";
            remains.limits.push(limit.to_owned());
        }
        remains.cluster = remains.cluster.or(self.cluster.clone());
        let mut shorter = Vec::new();
        for (data, other) in searched {
            // A shorter log has not named every key whose copies are needed.
            if other.log.map(|it| it.first_index) != remains.log.map(|it| it.first_index) {
                shorter.push(data);
            }
            add_copies(&mut remains, other);
        }
        for data in shorter {
            if let Some(search) = self.missing_copies(&remains).await? {
                match self.read(&data, &search).await {
                    Ok(other) => drop(add_copies(&mut remains, other)),
                    Err(error) => remains.limits.push(error.one_line()),
                }
            }
        }
        let mut source = self.complete(remains, backup).await?;
        if source
            .instances
            .iter()
            .any(|it| it.evidence != Some(Evidence::Last))
        {
            source.limits.extend(failures);
        }
        Ok(Some(source))
    }

    pub async fn in_directory(&self, path: &Path) -> Result<Source, ShownError> {
        let read = async |data: &StoredData| {
            // Free pages are overwritten first, so the search must not wait for the check.
            let remains = self.read(data, &self.search()).await?;
            let outline = data.outline(Depth::Recent).await.ok();
            check_release(outline.and_then(|it| it.facts.identity.cluster_version?.parse().ok()))?;
            Ok(remains)
        };
        let remains = self.files.with_data(path, read).await?;
        self.complete(remains, None).await
    }

    /// Takes the values that the log lacks from the `named` backup, and then from those that are found.
    async fn complete(
        &self,
        mut remains: Remains,
        named: Option<&Path>,
    ) -> Result<Source, ShownError> {
        let mut paths = Vec::from_iter(named.map(Path::to_owned));
        let (mut search, mut notes) = (self.missing_copies(&remains).await?, Vec::new());
        if search.is_some() {
            let found = self.files.backups().await.into_iter().map(|it| it.0);
            paths.extend(
                found
                    .filter(|it| Some(it.as_path()) != named)
                    .take(MAX_OPENED_BACKUPS),
            );
        }
        for path in paths {
            let Some(copies) = &search else { break };
            // Among the files that were found are also those that are no backup.
            if let Ok(other) = self
                .files
                .with_data(&path, async |data| self.read(data, copies).await)
                .await
                && other.cluster.is_some()
                && add_copies(&mut remains, other)
            {
                notes.push(format!(
                    "Values that the log lacks were also sought in {path:?}."
                ));
                search = self.missing_copies(&remains).await?;
            }
        }

        let keys = self.keys(&remains).await?;
        let mut source = Source {
            origin: Origin::Files,
            reach: remains
                .log
                .and_then(|it| Timestamp::from_second(it.time?).ok()),
            limits: remains.limits.clone(),
            notes,
            ..Source::default()
        };
        for found in self.resolve(&remains, keys) {
            let Trace { key, etcd_key, .. } = found.trace;
            let mut instance = match found.value {
                Some(value) => instance_of(
                    StoredValue {
                        key: key.clone(),
                        etcd_key: etcd_key.clone(),
                        value: value.to_vec(),
                    },
                    keys,
                ),
                None => Instance::new(key.clone(), Content::NameOnly),
            };
            instance.evidence = Some(found.evidence);
            source.instances.push(instance.deleted(found.deletion));
        }
        Ok(source)
    }

    async fn keys(&self, remains: &Remains) -> Result<&[EncryptionConfig], ShownError> {
        let versions = remains
            .objects
            .iter()
            .flat_map(|it| &it.lives)
            .flat_map(|it| &it.versions);
        let copied = remains.copies.values().flatten().map(|it| &it.value);
        let values = versions.filter_map(|it| it.value.as_ref()).chain(copied);
        self.files.keys_for(values.map(|it| &it.0[..])).await
    }

    fn resolve<'r>(&self, remains: &'r Remains, keys: &[EncryptionConfig]) -> Vec<Resolved<'r>> {
        let decode = |trace: &Trace, value: &[u8]| {
            Object::parse(&decrypt(&trace.key.resource, &trace.etcd_key, value, keys).ok()?)
        };
        recreation::remains::resolve(remains, self.selection, &decode)
    }

    async fn missing_copies(&self, remains: &Remains) -> Result<Option<Search>, ShownError> {
        let mut wanted = BTreeMap::new();
        for found in self.resolve(remains, self.keys(remains).await?) {
            if found.lacks_copy && !recreation::is_always_managed(&found.trace.key.resource) {
                wanted.extend(
                    found
                        .trace
                        .missing_revision()
                        .map(|it| (found.trace.etcd_key.clone(), it)),
                );
            }
        }
        Ok((!wanted.is_empty()).then_some(Search::Copies(wanted)))
    }
}

/// Returns whether there was any. A revision means nothing in another cluster.
fn add_copies(remains: &mut Remains, other: Remains) -> bool {
    if other.cluster.is_some() && other.cluster != remains.cluster {
        return false;
    }
    let has_any = other.copies.values().any(|it| !it.is_empty());
    for (key, copies) in other.copies {
        remains.copies.entry(key).or_default().extend(copies);
    }
    has_any
}
