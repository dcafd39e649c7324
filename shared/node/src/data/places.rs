// SPDX-License-Identifier: Apache-2.0

use diagnosis::model::EtcdConfig;

use super::tls_files;

/// The settings that name what etcd shows to others; keys are never read.
const SETTINGS: [&str; 2] = ["cert-file", "peer-cert-file"];

/// Setting and path of etcd's own certificates.
fn certificate_paths(config: &EtcdConfig) -> Vec<(String, String)> {
    SETTINGS
        .iter()
        .filter_map(|setting| Some(((*setting).to_owned(), config.get(setting)?.to_owned())))
        .filter(|(_, path)| path.starts_with('/'))
        .collect()
}

/// The folder that `--aside-dir` names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AsideDir {
    /// As the helper sees it.
    pub path: String,
    /// As the node itself names it.
    pub on_node: String,
    /// The data folder, as the node itself names it: a copy says where it came from.
    pub origin: String,
}

/// etcd's default where `--data-dir` is not given (server/embed/config.go).
fn default_data_dir(config: &EtcdConfig) -> String {
    format!("{}.etcd", config.get("name").unwrap_or("default"))
}

/// Where etcd's files are, as the helper sees them: in a container made with the same mounts that
/// is the path which etcd's own settings name; on the node itself it is the path on the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Places {
    /// `--data-dir`.
    pub data_dir: String,
    /// Whether etcd's data directory is `data_dir/etcd` and is set aside whole, as on RKE2 and k3s.
    pub is_nested: bool,
    /// A separate `--wal-dir`; none where the log lies inside `member/`, as it does by default.
    pub wal_dir: Option<String>,
    /// Setting and path of the certificates that etcd shows to others; never a key.
    pub certificates: Vec<(String, String)>,
    /// The certificates, keys and CA files that must exist. Only paths that the helper can see belong here.
    pub tls_files: Vec<String>,
    /// The folder of `--aside-dir`.
    pub aside: Option<AsideDir>,
}

impl Places {
    /// From etcd's settings; a relative folder lies in the working folder of the process.
    pub fn of(config: &EtcdConfig, working_dir: &str) -> Self {
        let absolute = |path: &str| {
            let path = path.trim_end_matches('/');
            if path.starts_with('/') {
                path.to_owned()
            } else {
                format!("{}/{path}", working_dir.trim_end_matches('/'))
            }
        };
        let data = config.get("data-dir").filter(|path| !path.is_empty());
        let data_dir = absolute(&data.map_or_else(|| default_data_dir(config), str::to_owned));
        let member = format!("{data_dir}/member");
        let wal = config.get("wal-dir").filter(|path| !path.is_empty());
        // One inside `member/` goes with it.
        let is_separate =
            |path: &String| *path != member && !path.starts_with(&format!("{member}/"));
        Self {
            wal_dir: wal.map(absolute).filter(is_separate),
            data_dir,
            is_nested: false,
            certificates: certificate_paths(config),
            tls_files: tls_files::required(config),
            aside: None,
        }
    }

    /// The directory that is set aside: `member/`, or the one that contains it.
    pub fn member(&self) -> String {
        self.beside(if self.is_nested { "etcd" } else { "member" })
    }

    /// A path below `member/`, given [`Self::member`] or its name after it was set aside.
    pub(super) fn inside(&self, directory: &str, path: &str) -> String {
        format!(
            "{directory}{}/{path}",
            if self.is_nested { "/member" } else { "" }
        )
    }

    /// A file of ours beside the data.
    pub fn beside(&self, name: &str) -> String {
        format!("{}/{name}", self.data_dir)
    }

    /// The database.
    pub fn database(&self) -> String {
        self.inside(&self.member(), "snap/db")
    }

    /// The folder of the write-ahead log.
    pub fn wal(&self) -> String {
        self.wal_dir
            .clone()
            .unwrap_or_else(|| self.inside(&self.member(), "wal"))
    }

    /// What has to be set aside: `member/`, and a separate WAL.
    pub(crate) fn to_set_aside(&self) -> Vec<String> {
        std::iter::once(self.member())
            .chain(self.wal_dir.clone())
            .collect()
    }

    /// Names the data folder by another path that leads to it, and a WAL inside it with it.
    pub(crate) fn move_data_dir(&mut self, to: String) {
        let inside = format!("{}/", self.data_dir);
        if let Some(wal) = &mut self.wal_dir
            && let Some(rest) = wal.strip_prefix(&inside)
        {
            *wal = format!("{to}/{rest}");
        }
        self.data_dir = to;
    }

    /// The folder above a separate WAL.
    pub(crate) fn wal_parent(&self) -> Option<String> {
        let wal = self.wal_dir.as_deref()?;
        let parent = wal.rsplit_once('/').map_or("/", |(parent, _)| parent);
        Some(if parent.is_empty() { "/" } else { parent }.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_follow_the_settings() {
        let config = EtcdConfig::from_command(["etcd", "--name=a"], []);
        let places = Places::of(&config, "/");
        assert_eq!(places.database(), "/a.etcd/member/snap/db");
        let config = EtcdConfig::from_command(
            [
                "etcd",
                "--data-dir=/var/lib/rancher/etcd/",
                "--wal-dir",
                "/wal/etcd",
            ],
            [],
        );
        let places = Places::of(&config, "/");
        assert_eq!(places.member(), "/var/lib/rancher/etcd/member");
        assert_eq!(places.wal(), "/wal/etcd");
        assert_eq!(places.wal_parent().as_deref(), Some("/wal"));
        let config =
            EtcdConfig::from_command(["etcd", "--data-dir=/d", "--wal-dir=/d/member/wal"], []);
        assert_eq!(Places::of(&config, "/").to_set_aside(), ["/d/member"]);
    }
}
