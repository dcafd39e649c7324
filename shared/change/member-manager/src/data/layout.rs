// SPDX-License-Identifier: Apache-2.0

//! Says where a member's data and TLS files are. Each member manager builds a [`DataPaths`], from which the
//! rest of `data` takes the paths for its node helper commands.
//!
//! A replacement *sets aside* (renames) the *member directory*, and the WAL directory if that is separate:
//!
//! | Layout | Member directory | Database |
//! |---|---|---|
//! | Plain etcd | `DATA_DIR/member` | `DATA_DIR/member/snap/db` |
//! | Nested (RKE2, k3s) | `DATA_DIR/etcd` | `DATA_DIR/etcd/member/snap/db` |
//! | Nested (Bitnami) | `DATA_DIR/data` | `DATA_DIR/data/member/snap/db` |

use etcd_files::contents::Location;
use etcd_files::inventory::Scope;
use model::EtcdConfig;

use super::tls_files;

/// The settings that name etcd's certificates. Keys are never read.
const CERTIFICATE_SETTINGS: [&str; 2] = ["cert-file", "peer-cert-file"];

/// The directory of `--aside-dir`, on another disk, to which the old data is moved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AsideDir {
    /// The directory as the node helper sees it. Only in a Docker container does it differ from `node_path`.
    pub helper_path: String,
    pub node_path: String,
    /// The node's path of the member's data directory. Each copy records it, to show whose data it holds.
    pub source_data_dir: String,
}

/// The paths of etcd's files as the helper sees them. In a Docker container these are the paths in
/// etcd's settings. Otherwise they are paths on the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataPaths {
    /// etcd's `--data-dir` or, in the nested layout, the parent of that.
    pub data_dir: String,
    /// In the nested layout, the name of etcd's own data directory.
    pub nested_in: Option<&'static str>,
    /// `--wal-dir`, unless it is inside `member/`.
    pub wal_dir: Option<String>,
    /// The certificates to read, as pairs such as `("cert-file", "/pki/server.crt")`. Keys are never listed.
    pub certificates: Vec<(String, String)>,
    /// The certificates, keys and CA files that must exist. Only paths that the helper can see belong here.
    pub tls_files: Vec<String>,
    pub aside_dir: Option<AsideDir>,
}

impl DataPaths {
    /// Builds the plain layout from etcd's settings. Relative data paths are resolved against `working_dir`.
    pub fn from_config(config: &EtcdConfig, working_dir: &str) -> Self {
        let absolute = |path: &str| {
            let path = path.trim_end_matches('/');
            if path.starts_with('/') {
                path.to_owned()
            } else {
                format!("{}/{path}", working_dir.trim_end_matches('/'))
            }
        };
        let data_dir = absolute(&config.data_dir());
        let member = format!("{data_dir}/member");
        let wal = config.get("wal-dir").filter(|path| !path.is_empty());
        // A WAL inside `member/` is renamed with it.
        let is_separate =
            |path: &String| *path != member && !path.starts_with(&format!("{member}/"));
        let certificates = CERTIFICATE_SETTINGS
            .iter()
            .filter_map(|setting| Some(((*setting).to_owned(), config.get(setting)?.to_owned())))
            .filter(|(_, path)| path.starts_with('/'))
            .collect();
        Self {
            wal_dir: wal.map(absolute).filter(is_separate),
            data_dir,
            nested_in: None,
            certificates,
            tls_files: tls_files::required_paths(config),
            aside_dir: None,
        }
    }

    /// The directories that a helper pod must mount.
    pub fn directories(&self) -> Vec<String> {
        let mut directories = vec![self.data_dir.clone()];
        // Renaming a separate WAL directory needs its parent.
        directories.extend(self.wal_parent());
        let certificates = self.certificates.iter().map(|(_, path)| path);
        let files = certificates.chain(&self.tls_files);
        directories.extend(files.filter_map(|path| Some(path.rsplit_once('/')?.0.to_owned())));
        directories.sort();
        directories.dedup();
        directories
    }

    /// The directory that is set aside: `member/`, or in the nested layout its parent.
    pub fn member_dir(&self) -> String {
        self.in_data_dir(self.nested_in.unwrap_or("member"))
    }

    /// Returns the database's path in a member directory, which may have been renamed.
    pub(super) fn database_in(&self, member_dir: &str) -> String {
        let nesting = if self.nested_in.is_some() {
            "/member"
        } else {
            ""
        };
        format!("{member_dir}{nesting}/snap/db")
    }

    pub fn in_data_dir(&self, name: &str) -> String {
        format!("{}/{name}", self.data_dir)
    }

    pub fn database(&self) -> String {
        self.database_in(&self.member_dir())
    }

    pub fn location(&self) -> Location {
        Location::Member {
            snap_dir: self.snap_dir().into(),
            wal_dir: self.wal().into(),
        }
    }

    /// Where to look for data besides the files of [`Self::location`].
    pub fn scope(&self) -> Scope {
        Scope {
            snap_dir: self.snap_dir(),
            wal_dir: self.wal(),
            set_aside: self.dirs_to_set_aside(),
            around: std::iter::once(self.data_dir.clone())
                .chain(self.wal_dir.clone())
                .collect(),
        }
    }

    pub fn snap_dir(&self) -> String {
        self.etcd_dir() + "/member/snap"
    }

    /// etcd's own `--data-dir`.
    pub fn etcd_dir(&self) -> String {
        self.nested_in
            .map_or_else(|| self.data_dir.clone(), |name| self.in_data_dir(name))
    }

    /// The name, without its stamp, of the directory in which a recovery prepares a separate WAL. It is beside
    /// the WAL directory, because a rename cannot cross file systems.
    pub(super) fn wal_scratch(&self) -> Option<String> {
        let (parent, name) = self.wal_dir.as_deref()?.rsplit_once('/')?;
        Some(format!("{parent}/{}-{name}", crate::RECOVERY_DIRECTORY))
    }

    /// Where the recovery with this `stamp` prepares a separate WAL.
    pub fn restored_wal(&self, stamp: &str) -> Option<String> {
        Some(super::names::set_aside_path(&self.wal_scratch()?, stamp))
    }

    /// The renames that put the data directory `restored` and the WAL in [`Self::restored_wal`] in place, once
    /// the old data is set aside. The WAL comes first, because its cluster id tells a resumed run what it finds.
    pub fn renames_from(&self, restored: &str, stamp: &str) -> Vec<(String, String)> {
        let wal = self.restored_wal(stamp).zip(self.wal_dir.clone());
        let rest = if self.nested_in.is_some() {
            restored.to_owned()
        } else {
            format!("{restored}/member")
        };
        wal.into_iter().chain([(rest, self.member_dir())]).collect()
    }

    pub fn wal(&self) -> String {
        let default = self.etcd_dir() + "/member/wal";
        self.wal_dir.clone().unwrap_or(default)
    }

    /// Returns the member directory and, if it is separate, the WAL directory.
    pub fn dirs_to_set_aside(&self) -> Vec<String> {
        std::iter::once(self.member_dir())
            .chain(self.wal_dir.clone())
            .collect()
    }

    /// Resolves the symbolic links in `data_dir`. A WAL inside it is updated too.
    pub(crate) async fn resolve_links<E>(
        &mut self,
        real_path: impl AsyncFn(&str) -> Result<String, E>,
    ) -> Result<(), E> {
        let real = real_path(&self.data_dir).await?;
        if let Some(wal) = &self.wal_dir {
            // The WAL itself cannot be resolved, because it is missing once the data is set aside.
            if let Some((parent, _)) = format!("{wal}/").rsplit_once("/member/")
                && real_path(parent).await? == real
            {
                self.wal_dir = None;
            } else if let Some(rest) = wal.strip_prefix(&format!("{}/", self.data_dir)) {
                self.wal_dir = Some(format!("{real}/{rest}"));
            }
        }
        self.data_dir = real;
        Ok(())
    }

    /// The parent of a separate WAL directory, or `None` if the WAL is inside `member/`.
    pub(crate) fn wal_parent(&self) -> Option<String> {
        let wal = self.wal_dir.as_deref()?;
        let (parent, _name) = wal.rsplit_once('/').unwrap_or_default();
        Some(if parent.is_empty() { "/" } else { parent }.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_follow_the_settings() {
        let config = EtcdConfig::from_command(["etcd", "--name=a"], []);
        let paths = DataPaths::from_config(&config, "/");
        assert_eq!(paths.database(), "/a.etcd/member/snap/db");
        let config = EtcdConfig::from_command(
            [
                "etcd",
                "--data-dir=/var/lib/rancher/etcd/",
                "--wal-dir",
                "/wal/etcd",
            ],
            [],
        );
        let paths = DataPaths::from_config(&config, "/");
        assert_eq!(paths.member_dir(), "/var/lib/rancher/etcd/member");
        assert_eq!(paths.wal(), "/wal/etcd");
        assert_eq!(paths.wal_parent().as_deref(), Some("/wal"));
        assert_eq!(
            paths.renames_from("/new", "STAMP"),
            [
                ("/wal/.kubectl-etcd-recover-etcd.before-STAMP", "/wal/etcd"),
                ("/new/member", "/var/lib/rancher/etcd/member"),
            ]
            .map(|(from, to)| (from.to_owned(), to.to_owned()))
        );
        let config =
            EtcdConfig::from_command(["etcd", "--data-dir=/d", "--wal-dir=/d/member/wal"], []);
        assert_eq!(
            DataPaths::from_config(&config, "/").dirs_to_set_aside(),
            ["/d/member"]
        );
    }

    #[tokio::test]
    async fn a_wal_in_the_member_directory_is_recognized_behind_a_link() {
        for (data, wal, separate) in [
            ("/link", "/real/member/wal", None),
            ("/real", "/link/member/wal", None),
            ("/link", "/link/wal", Some("/real/wal")),
            ("/link", "/disk/member/wal", Some("/disk/member/wal")),
        ] {
            let config = EtcdConfig::from_command(["--data-dir", data, "--wal-dir", wal], []);
            let mut paths = DataPaths::from_config(&config, "/");
            let real_path = async |path: &str| Ok::<_, ()>(path.replace("/link", "/real"));
            paths.resolve_links(real_path).await.unwrap();
            assert_eq!(
                (&*paths.data_dir, paths.wal_dir.as_deref()),
                ("/real", separate)
            );
        }
    }
}
