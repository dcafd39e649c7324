// SPDX-License-Identifier: Apache-2.0

//! Keeps what was found in the history or in the members' files, where it does not last. The searches of one cluster share a file, and an object
//! leaves it once it is back.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::{self, BufReader, BufWriter, Read as _};
use std::path::{Path, PathBuf};

use base::error::ShownError;
use cli::system::{create_private_dir, private_file};
use kube_objects::{EncryptionConfig, Extract, Object, ObjectKey, Pattern, Selection, StoredValue};
use recreation::remains::Evidence;
use recreation::{Content, Deletion, Instance};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::source::{Origin, Source, instance_of};
use crate::member_files::files::local_error;

const SCHEMA: &str = "kubectl-etcd/deleted-objects/v1";
const PREFIX: &str = "deleted-";

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Saved {
    schema: String,
    /// Older files do not name their cluster.
    pub server: Option<String>,
    /// The selections whose objects were all saved.
    #[serde(default)]
    searches: Vec<Pattern>,
    found: Found,
}

#[derive(Default, Serialize, Deserialize)]
struct Found {
    objects: Vec<Entry>,
    limits: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    #[serde(flatten)]
    stored: StoredValue,
    deletion: Option<Deletion>,
    /// Only from the members' files. With `NameOnly`, the value is empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    evidence: Option<Evidence>,
}

impl Entry {
    fn uid(&self) -> Option<String> {
        Some(recreation::uid_of(&Object::parse(&self.stored.value)?).to_owned())
    }
}

impl Saved {
    /// Returns `None` for any other kind of file.
    pub fn read(path: &Path) -> Result<Option<Self>, ShownError> {
        let mut head = Vec::new();
        if path.is_file() {
            File::open(path)
                .and_then(|it| it.take(128).read_to_end(&mut head))
                .map_err(local_error(path))?;
        }
        if !String::from_utf8_lossy(&head).contains(SCHEMA) {
            return Ok(None);
        }
        let file = File::open(path)
            .map_err(local_error(path))?
            .take(2 * Extract::MAX_BYTES as u64);
        // The parser's message can quote a value.
        serde_json::from_reader(BufReader::new(file)).map_err(|_| {
            ShownError::failed(format!("{path:?} is incomplete or was edited"))
                .with_hint("Name a backup with `--from FILE`.")
        })
    }

    /// `searches` is empty if a filter has left selected objects out.
    pub fn of<'i>(
        instances: impl IntoIterator<Item = &'i Instance>,
        limits: &[String],
        searches: &[Pattern],
    ) -> Self {
        let entries = instances.into_iter().filter_map(|instance| {
            let (etcd_key, value) = match (&instance.sealed, &instance.content) {
                (Some(sealed), _) => (sealed.etcd_key.clone(), sealed.value.clone()),
                (None, Content::NameOnly) => Default::default(),
                (None, _) => (String::new(), instance.object()?.encode().1),
            };
            Some(Entry {
                stored: StoredValue {
                    key: instance.key.clone(),
                    etcd_key,
                    value,
                },
                deletion: instance.deletion,
                evidence: instance.evidence,
            })
        });
        let found = Found {
            objects: entries.collect(),
            limits: limits.to_vec(),
        };
        Self {
            searches: searches.to_vec(),
            found,
            ..Self::default()
        }
    }

    pub fn values(&self) -> impl Iterator<Item = &[u8]> {
        self.found.objects.iter().map(|it| &it.stored.value[..])
    }

    pub fn keys(&self) -> BTreeSet<&ObjectKey> {
        self.found.objects.iter().map(|it| &it.stored.key).collect()
    }

    pub fn into_source(self, selection: &Selection, keys: &[EncryptionConfig]) -> Source {
        let mut source = Source {
            origin: Origin::Saved,
            limits: self.found.limits,
            ..Source::default()
        };
        for Entry {
            stored,
            deletion,
            evidence,
        } in self.found.objects
        {
            let instance = match evidence {
                Some(Evidence::NameOnly) => Instance::new(stored.key, Content::NameOnly),
                _ => instance_of(stored, keys),
            };
            source.instances.push(Instance {
                deletion,
                evidence,
                ..instance
            });
        }
        let keys = BTreeSet::from_iter(source.keys().into_iter().cloned());
        for key in selection
            .named()
            .filter(|it| self.server.is_some() && keys.contains(it))
        {
            if let Some(contents) = Pattern::contents_of(&key)
                && key.resource.group().is_empty()
                && !self
                    .searches
                    .iter()
                    .any(|it| it.matches(&key) || *it == contents)
            {
                source
                    .limits
                    .push(format!("only some of the objects in {key} were saved"));
            }
        }
        source
    }

    /// Whether both fit into one file. A second object of a name must not replace the only copy of the first.
    fn can_join(&self, other: &Self) -> bool {
        let own = BTreeMap::from_iter(self.found.objects.iter().map(|it| (&it.stored.key, it)));
        let entries = self.found.objects.iter().chain(&other.found.objects);
        // The history counts revisions, and a log counts entries.
        let is_from_files =
            |saved: &Self| saved.found.objects.iter().any(|it| it.evidence.is_some());
        // A file with several deletions of a name stays as it is, because printed commands divide it by time.
        own.len() == self.found.objects.len()
            && other.keys().len() == other.found.objects.len()
            && entries.map(|it| it.stored.value.len()).sum::<usize>() <= Extract::MAX_BYTES
            && is_from_files(self) == is_from_files(other)
            && other.found.objects.iter().all(|new| {
                own.get(&new.stored.key).is_none_or(|old| {
                    // A later search can find less, because free pages are overwritten.
                    old.evidence == new.evidence
                        && (old.stored.value == new.stored.value
                            || new.evidence != Some(Evidence::Older)
                                && old.uid().is_some()
                                && old.uid() == new.uid())
                })
            })
    }

    fn join(&mut self, other: Self) {
        let keys = other.keys();
        self.found
            .objects
            .retain(|it| !keys.contains(&it.stored.key));
        self.found.objects.extend(other.found.objects);
        base::list::add_new(&mut self.found.limits, other.found.limits);
        base::list::add_new(&mut self.searches, other.searches);
    }
}

/// The saved files of one cluster. They have values, so they are private and lie with the snapshots, not the journals.
pub(super) struct Store {
    pub directory: PathBuf,
    pub server: String,
}

impl Store {
    /// The newest comes first. Files of other clusters are left out.
    pub fn files(&self) -> impl Iterator<Item = (PathBuf, Saved)> {
        let mut paths = Vec::new();
        for entry in fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten()
        {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with(PREFIX) && name.ends_with(".json") {
                paths.push((
                    entry.metadata().and_then(|it| it.modified()).ok(),
                    entry.path(),
                ));
            }
        }
        paths.sort();
        let files = paths
            .into_iter()
            .rev()
            .filter_map(|(_, path)| Some((Saved::read(&path).ok()??, path)));
        files
            .filter(|it| it.0.server.as_ref().is_none_or(|it| *it == self.server))
            .map(|(saved, path)| (path, saved))
    }

    pub fn new_path(&self) -> PathBuf {
        let unique = format!("{} {}", self.server, jiff::Timestamp::now());
        self.directory.join(short_name(PREFIX, &unique))
    }

    fn empty(&self) -> Saved {
        Saved {
            schema: SCHEMA.to_owned(),
            server: Some(self.server.clone()),
            ..Saved::default()
        }
    }

    /// Writes a new file that the user has named.
    pub fn export(&self, path: &Path, found: Saved) -> Result<(), ShownError> {
        let mut saved = self.empty();
        saved.join(found);
        let export = || {
            if path.parent() == Some(&self.directory) {
                create_private_dir(&self.directory)?;
            }
            write_new(path, &saved)
        };
        export().map_err(local_error(path)).map_err(|error| {
            error.with_hint("Name another file with `--save` at once, because the history expires.")
        })
    }

    pub fn save(&self, new: Saved) -> Result<PathBuf, ShownError> {
        let save = || {
            let _lock = self.lock()?;
            let joinable = self
                .files()
                .find(|(_, old)| old.server.is_some() && old.can_join(&new));
            let (path, mut saved) = joinable.unwrap_or_else(|| (self.new_path(), self.empty()));
            saved.join(new);
            write(&path, &saved).map(|()| path)
        };
        save().map_err(local_error(&self.directory)).map_err(|error| {
            error.with_hint("Name another directory with `--snapshot-dir` at once, because the history expires.")
        })
    }

    /// Drops the copies that are no longer needed, and the file with the last of them.
    pub fn forget(&self, path: &Path, keys: &BTreeSet<ObjectKey>) -> Result<(), ShownError> {
        let _lock = self.lock().map_err(local_error(&self.directory))?;
        let Some(mut saved) = Saved::read(path)? else {
            return Ok(());
        };
        let entries = &mut saved.found.objects;
        let kept = entries.iter().filter(|it| !keys.contains(&it.stored.key));
        let containers = BTreeSet::from_iter(kept.flat_map(|it| it.stored.key.containers()));
        entries.retain(|it| !keys.contains(&it.stored.key) || containers.contains(&it.stored.key));
        // Some of their objects are gone from the file now.
        saved.searches.retain(|search| {
            let namespace = search.namespace.as_ref().or(search.name.as_ref());
            namespace.is_some() && keys.iter().all(|it| it.namespace.as_ref() != namespace)
        });
        let result = if saved.found.objects.is_empty() {
            fs::remove_file(path)
        } else {
            write(path, &saved)
        };
        result.map_err(local_error(path))
    }

    /// Writes a file for a printed command. The same content always gets the same name.
    pub fn save_input(&self, prefix: &str, content: &Value) -> Result<PathBuf, ShownError> {
        let path = self
            .directory
            .join(short_name(prefix, &content.to_string()));
        self.lock()
            .and_then(|_lock| write(&path, content))
            .map_err(local_error(&path))?;
        Ok(path)
    }

    fn lock(&self) -> io::Result<Option<File>> {
        create_private_dir(&self.directory)?;
        // Windows and some network file systems cannot lock a directory, and saving matters more.
        Ok(File::open(&self.directory)
            .ok()
            .filter(|it| it.lock().is_ok()))
    }
}

/// A command with this name has to fit one line.
fn short_name(prefix: &str, text: &str) -> String {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    format!("{prefix}{:08x}.json", hasher.finish() >> 32)
}

fn write(path: &Path, content: &impl Serialize) -> io::Result<()> {
    // The search for backups skips this suffix.
    let unfinished = path.with_extension("part");
    let _ = fs::remove_file(&unfinished);
    write_new(&unfinished, content)?;
    fs::rename(unfinished, path)
}

fn write_new(path: &Path, content: &impl Serialize) -> io::Result<()> {
    let file = private_file().write(true).create_new(true).open(path)?;
    let mut file = BufWriter::new(file);
    serde_json::to_writer(&mut file, content)?;
    file.into_inner()?.sync_all()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_stored_files_of_version_1_open() {
        for (name, deletions) in [
            ("deleted.json", 0),
            ("deleted-dated.json", 1),
            ("deleted-twice.json", 2),
            ("deleted-from-files.json", 3),
        ] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR"))
                .join("testdata/undelete")
                .join(name);
            let source = Saved::read(&path)
                .unwrap()
                .unwrap()
                .into_source(&Selection::default(), &[]);
            let all = || source.instances.iter();
            let keys = all().filter(|it| it.object().is_some());
            let keys = BTreeSet::from_iter(keys.map(|it| it.key.to_string()));
            assert_eq!(Vec::from_iter(keys), ["configmaps/settings in shop"]);
            assert_eq!(all().flat_map(|it| it.deletion).count(), deletions);
            if deletions == 3 {
                let evidence = [Evidence::Older, Evidence::Last, Evidence::NameOnly];
                assert!(all().flat_map(|it| it.evidence).eq(evidence));
                assert_eq!(all().flat_map(|it| &it.sealed).count(), 1);
            }
        }
    }

    #[test]
    fn searches_share_a_file_unless_that_would_replace_an_object() {
        let directory = tempfile::tempdir().unwrap();
        let store = |server: &str| Store {
            directory: directory.path().to_owned(),
            server: server.to_owned(),
        };
        let key = |name| ObjectKey::cluster_wide("secrets", name);
        let save = |server, name, uid| {
            let object = Object::Json(json!({"apiVersion": "v1", "metadata": {"uid": uid}}));
            let instance = Instance::new(key(name), Content::Object(object));
            store(server)
                .save(Saved::of([&instance], &[], &[]))
                .unwrap()
        };
        let first = save("one", "a", "1");
        assert_eq!([save("one", "a", "1"), save("one", "b", "2")], [&*first; 2]);
        assert_ne!(save("one", "a", "3"), first);
        assert_ne!(save("two", "c", "4"), first);
        assert_eq!(store("one").files().count(), 2);

        store("one").forget(&first, &[key("a")].into()).unwrap();
        assert!(first.exists());
        store("one").forget(&first, &[key("b")].into()).unwrap();
        assert!(!first.exists());
    }
}
