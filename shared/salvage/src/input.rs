// SPDX-License-Identifier: Apache-2.0

//! Reads the files that a salvage works from, and checks that they belong together.

use std::path::{Path, PathBuf};

use etcd_files::format::{find_files, names_in, snapshot_database_index};
use etcd_files::{CheckOptions, DbReport, InspectOptions, WalIdentity, check_file};

use crate::Watch;
use crate::bolt::Bolt;
use crate::buckets::BucketList;
use crate::error::SalvageError;
use crate::keys::Keys;
use crate::log::Log;
use crate::pages::{MAX_REVISION, Pages};

pub(crate) struct Database {
    /// Its position in [`Inputs::databases`].
    pub position: u16,
    pub path: PathBuf,
    pub bolt: Bolt,
    pub pages: Pages,
    /// The newest first. A sound database has only that of its last transaction.
    pub lists: Vec<BucketList>,
    /// Its revision, if it passed the check of `kubectl etcd-health db`.
    pub sound_revision: Option<i64>,
}

#[derive(Default)]
pub(crate) struct Inputs {
    pub databases: Vec<Database>,
    /// The most advanced first.
    pub logs: Vec<Log>,
    pub keys: Keys,
}

impl Inputs {
    pub fn read(paths: &[PathBuf], watch: Watch<'_>) -> Result<Self, SalvageError> {
        let mut inputs = Self::default();
        let mut owners: Vec<(&Path, WalIdentity)> = Vec::new();
        let mut logs: Vec<(&Path, Log)> = Vec::new();
        let options = InspectOptions {
            check: CheckOptions::for_this_machine(),
            wal_dir: None,
        };
        for path in paths {
            let files = find_files(path, None)?;
            let report = etcd_files::inspect(path, &options, watch)?;
            let database = report.database.as_ref();
            if !report.changed.is_empty() || database.is_some_and(|db| db.changed_while_read) {
                return Err(SalvageError::InUse { path: path.clone() });
            }
            if let Some((path, report)) = files.database.as_ref().zip(database) {
                inputs.add_database(path, report, watch)?;
            }
            if let Some(directory) = &files.snap_dir {
                let names = names_in(directory)?.into_iter();
                for name in names.filter(|name| snapshot_database_index(name).is_some()) {
                    let path = directory.join(name);
                    inputs.add_database(&path, &check_file(&path, options.check, watch)?, watch)?;
                }
            }
            if let Some((directory, wal)) = files.wal_dir.as_ref().zip(report.wal.as_ref()) {
                owners.extend(wal.identity.map(|identity| (path.as_path(), identity)));
                let parts = Log::read_all(directory, &mut inputs.keys, watch)?;
                logs.extend(parts.into_iter().map(|log| (path.as_path(), log)));
            }
        }
        inputs.check_cluster(&owners)?;
        for (position, (first, a)) in logs.iter().enumerate() {
            if let Some((second, _)) = logs[..position].iter().find(|(_, b)| contradict(a, b)) {
                return Err(SalvageError::different(first, second));
            }
        }
        inputs.logs = logs.into_iter().map(|(_, log)| log).collect();
        (inputs.logs).sort_by_key(|log| std::cmp::Reverse((log.rank(), log.entries.len())));
        Ok(inputs)
    }

    fn add_database(
        &mut self,
        path: &Path,
        report: &DbReport,
        watch: Watch<'_>,
    ) -> Result<(), SalvageError> {
        let bolt = Bolt::open(path).map_err(SalvageError::reading(path))?;
        let content = report.state.as_ref().and_then(|s| s.content.as_ref());
        let sound_revision = content
            .filter(|content| {
                report.can_be_restored_from && content.current_revision < MAX_REVISION
            })
            .map(|content| content.current_revision);
        let position = u16::try_from(self.databases.len()).unwrap_or(u16::MAX);
        let is_sound = sound_revision.is_some();
        let pages = Pages::scan(&bolt, position, is_sound, &mut self.keys, watch);
        let roots = match bolt.meta.filter(|_| is_sound) {
            Some(meta) => &[meta.root.root][..],
            None => &pages.bucket_lists,
        };
        let lists = roots
            .iter()
            .filter_map(|page| BucketList::read(&bolt, *page));
        let mut lists: Vec<_> = lists.collect();
        lists.sort_by_key(|list| std::cmp::Reverse(list.consistent_index));
        self.databases.push(Database {
            position,
            path: path.to_owned(),
            bolt,
            pages,
            lists,
            sound_revision,
        });
        Ok(())
    }

    /// A database records no cluster id, but it lists the members whose logs have one.
    fn check_cluster(&self, owners: &[(&Path, WalIdentity)]) -> Result<(), SalvageError> {
        let Some((first, identity)) = owners.first() else {
            return Ok(());
        };
        let mut others = owners.iter();
        if let Some((other, _)) = others.find(|(_, o)| o.cluster_id != identity.cluster_id) {
            return Err(SalvageError::different(first, other));
        }
        for database in &self.databases {
            let list = database.lists.first();
            let ids = list.map(|list| list.small_buckets(&database.bolt).member_ids());
            let ids = ids.unwrap_or_default();
            let is_listed = |id: u64| ids.contains(&format!("{id:x}").into_bytes());
            if !ids.is_empty() && !owners.iter().any(|(_, owner)| is_listed(owner.member_id)) {
                return Err(SalvageError::different(first, &database.path));
            }
        }
        Ok(())
    }
}

/// A leader writes only one entry for each index.
fn contradict(a: &Log, b: &Log) -> bool {
    a.indexed().any(|(index, own)| {
        let position = b.count_until(index).and_then(|count| count.checked_sub(1));
        let other = position.and_then(|position| b.entries.get(position));
        other.is_some_and(|other| {
            other.term == own.term && other.checksum != own.checksum && own.request.is_replayed()
        })
    })
}
