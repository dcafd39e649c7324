// SPDX-License-Identifier: Apache-2.0

//! Compares files. Those on a node are read there, and only digests and names leave it.

use machine::queries::{
    FindLogGap, FindRemains, Query, ReadKeyGroups, ReadKeys, ReadObjects, ReadOutline, ReadOverlap,
};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base::error::ShownError;
use diff_report::{Difference, Side};
use etcd_files::contents::{
    Contents, Depth, KeyGroups, KeyMeasure, Keys, Location, LogGap, Outline, Overlap,
};
use kube_objects::remains::{Remains, Search};
use kube_objects::{Extract, Selection};
use machine::Machine;
use recovery::containment::{Circumstances, Containment, Judgement, judge};
use tokio::sync::OnceCell;

/// Enough for the largest database on a slow disk.
const TIMEOUT: Duration = Duration::from_secs(300);

pub struct StoredData {
    pub name: String,
    pub location: Location,
    /// `None` for a file that the user gave.
    pub machine: Option<Arc<dyn Machine>>,
    /// Files on this machine are read only once.
    contents: OnceCell<Contents>,
    /// The log that was replayed into this database, which may be on another machine.
    pub replayed_log: Option<Box<Self>>,
}

impl StoredData {
    pub fn local(name: &str, path: &Path) -> Self {
        Self::new(name, None, Location::Path(path.to_owned()))
    }

    pub fn new(name: &str, machine: Option<Arc<dyn Machine>>, location: Location) -> Self {
        Self {
            name: name.to_owned(),
            location,
            machine,
            contents: OnceCell::new(),
            replayed_log: None,
        }
    }

    /// Stands for data of which only the revision is known.
    pub fn at_revision(revision: i64) -> Self {
        Self {
            contents: Contents::at_revision(revision).into(),
            ..Self::local("", Path::new(""))
        }
    }

    /// The same files, as they are now.
    #[must_use]
    pub fn reopened(&self) -> Self {
        Self::new(&self.name, self.machine.clone(), self.location.clone())
    }

    pub async fn outline(&self, depth: Depth) -> Result<Outline, ShownError> {
        self.compare(
            |location| ReadOutline { location, depth },
            |contents| contents.outline(depth),
        )
        .await
    }

    /// Judges whether this data, of which `outline` was taken, is contained in `kept`. If anything suggests a
    /// second history, a sample is not enough, so `outline` is replaced by a full one.
    pub async fn judge(
        &self,
        outline: &mut Outline,
        kept: &Self,
        circumstances: Circumstances,
    ) -> Result<Judgement, ShownError> {
        loop {
            let overlap = kept.overlap(outline).await?;
            let judgement = judge(&outline.facts, &overlap, circumstances);
            base::log::event(format!(
                "comparison of {} with {}: {:?}, {:?}, {judgement:?}",
                self.name, kept.name, overlap.log, overlap.stored
            ));
            let is_own = matches!(judgement.containment, Containment::OwnWrites { .. });
            if outline.depth == Depth::All || judgement.sign.is_none() || is_own {
                return Ok(judgement);
            }
            *outline = self.outline(Depth::All).await?;
        }
    }

    pub async fn overlap(&self, outline: &Outline) -> Result<Overlap, ShownError> {
        let Some(log) = &self.replayed_log else {
            return self.own_overlap(outline).await;
        };
        let (database, log) =
            tokio::try_join!(self.own_overlap(outline), log.own_overlap(outline))?;
        Ok(database.with_log(log))
    }

    async fn own_overlap(&self, outline: &Outline) -> Result<Overlap, ShownError> {
        self.compare(
            |location| ReadOverlap {
                location,
                with: outline.clone(),
            },
            |contents| contents.overlap(outline),
        )
        .await
    }

    pub async fn log_gap(&self) -> Result<Option<LogGap>, ShownError> {
        self.compare(|location| FindLogGap { location }, Contents::log_gap)
            .await
    }

    /// Unlike a comparison, this fetches values.
    pub async fn extract(&self, selection: &Selection) -> Result<Extract, ShownError> {
        let (location, selection) = (self.location.clone(), selection.clone());
        let read = self
            .ask(ReadObjects {
                location,
                selection,
            })
            .await;
        read.map_err(|cause| {
            ShownError::failed(format!("cannot read the objects in {}", self.name)).caused_by(cause)
        })
    }

    /// This fetches values too.
    pub async fn remains(&self, search: &Search) -> Result<Remains, ShownError> {
        let (location, search) = (self.location.clone(), search.clone());
        let read = self.ask(FindRemains { location, search }).await;
        read.map_err(|cause| {
            ShownError::failed(format!("cannot search the files of {}", self.name)).caused_by(cause)
        })
    }

    pub async fn difference(&self, other: &Self) -> Result<Difference, ShownError> {
        let (a, b) = tokio::try_join!(self.key_groups(), other.key_groups())?;
        let mut difference = Difference {
            a: Side::new(&self.name, &a.facts, a.keys),
            b: Side::new(&other.name, &b.facts, b.keys),
            auth_differs: a.facts.auth.zip(b.facts.auth).map(|(a, b)| a != b),
            ..Difference::default()
        };
        let (groups, add) = (a.differing(&b), |change, key| difference.add(change, key));
        match self.contents.get().zip(other.contents.get()) {
            _ if groups.is_empty() => {}
            Some((a, b)) => a.visit_changes(b, add),
            None => {
                let (a, b) = tokio::try_join!(
                    self.keys(Some(&groups), KeyMeasure::Value),
                    other.keys(Some(&groups), KeyMeasure::Value)
                )?;
                a.visit_changes(b, add);
            }
        }
        difference.sort();
        Ok(difference)
    }

    pub(super) async fn key_groups(&self) -> Result<KeyGroups, ShownError> {
        self.compare(|location| ReadKeyGroups { location }, Contents::key_groups)
            .await
    }

    pub(super) async fn keys(
        &self,
        groups: Option<&[u16]>,
        measure: KeyMeasure,
    ) -> Result<Keys, ShownError> {
        self.compare(
            |location| ReadKeys {
                location,
                groups: groups.map(Vec::from),
                measure,
            },
            |contents| contents.keys(groups, measure),
        )
        .await
    }

    fn node(&self) -> Option<&dyn Machine> {
        self.machine.as_deref().filter(|it| !it.is_local())
    }

    async fn ask<Q: Query>(&self, query: Q) -> Result<Q::Answer, String> {
        if let Some(node) = self.node() {
            if let Some(node) = node.as_talos() {
                node.copy_files().await.map_err(|it| it.to_string())?;
            }
            let answer = tokio::time::timeout(TIMEOUT, node.ask(query)).await;
            return answer.unwrap_or_else(|error| Err(error.to_string()));
        }
        let answer = tokio::task::spawn_blocking(|| query.answer()).await;
        answer
            .unwrap_or_else(|error| Err(error.into()))
            .map_err(|error| error.to_string())
    }

    /// A comparison asks several times, so it keeps the contents of local files.
    async fn compare<Q: Query>(
        &self,
        query: impl FnOnce(Location) -> Q,
        answer: impl FnOnce(&Contents) -> Q::Answer,
    ) -> Result<Q::Answer, ShownError> {
        let failed = |cause: String| {
            ShownError::unknown(format!("cannot read the data of {}", self.name)).caused_by(cause)
        };
        let location = self.location.clone();
        if self.node().is_some() {
            return self.ask(query(location)).await.map_err(failed);
        }
        let read = async || {
            let contents = tokio::task::spawn_blocking(move || Contents::read(&location)).await;
            Ok::<_, ShownError>(contents.map_err(|error| failed(error.to_string()))??)
        };
        Ok(answer(self.contents.get_or_try_init(read).await?))
    }
}

impl std::fmt::Debug for StoredData {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}
