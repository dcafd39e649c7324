// SPDX-License-Identifier: Apache-2.0
//! A cache of container names on disk, for shell completion.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use cli::system::{create_private_dir, create_private_file};

pub type NameAndImage = (String, String);

/// Caches an engine's containers, for completion when the engine is slow. Losing it is harmless.
pub struct NameCache {
    file: PathBuf,
}

impl NameCache {
    /// Returns an engine's cache, which is in `$XDG_CACHE_HOME/docker-inspect-run/containers`.
    pub fn for_engine(engine: &str) -> Option<Self> {
        let base = etcetera::choose_base_strategy().ok()?;
        let folder = etcetera::BaseStrategy::cache_dir(&base).join("docker-inspect-run/containers");
        Some(Self::in_directory(&folder, engine))
    }

    fn in_directory(folder: &Path, engine: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        engine.hash(&mut hasher);
        let file = folder.join(format!("{:016x}.json", hasher.finish()));
        Self { file }
    }

    /// Returns an empty list if the cache is unreadable.
    pub fn load(&self) -> Vec<NameAndImage> {
        let text = std::fs::read_to_string(&self.file).unwrap_or_default();
        serde_json::from_str(&text).unwrap_or_default()
    }

    pub fn save(&self, names: &[NameAndImage]) -> std::io::Result<()> {
        if self.load() == names {
            return Ok(());
        }
        if let Some(folder) = self.file.parent() {
            create_private_dir(folder)?;
        }
        let mut file = create_private_file(&self.file)?;
        file.write_all(serde_json::json!(names).to_string().as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_engine_has_a_separate_cache() -> std::io::Result<()> {
        let dir = tempfile::tempdir()?;
        let folder = dir.path().join("new");
        let [one, other] =
            ["unix:///a", "unix:///b"].map(|host| NameCache::in_directory(&folder, host));
        assert_eq!(one.load(), []);
        let names = [("web".to_owned(), "nginx".to_owned())];
        one.save(&names)?;
        assert_eq!((one.load().as_slice(), other.load()), (&names[..], vec![]));
        std::fs::write(&one.file, "[[\"we")?;
        assert_eq!(one.load(), []);
        one.save(&[])
    }
}
