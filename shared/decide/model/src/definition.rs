// SPDX-License-Identifier: Apache-2.0

//! How a member is set up, and where its files therefore are on its node. The paths are strings, because
//! the workstation may run Windows.

use etcd_files::contents::Location;

use crate::EtcdConfig;

/// What a container, a pod or a unit says about its member. Its settings can hold secrets, so it is never stored.
#[derive(Clone, Debug)]
pub struct Definition {
    /// The user whose access to the files can be checked on the node.
    pub user: Option<String>,
    pub config: EtcdConfig,
    pub paths: Paths,
}

/// How the paths that a process sees relate to those of its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Paths {
    SameAsNode,
    Mounted(Vec<Mount>),
    /// Holds the reason.
    Unmappable(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount<V = Storage> {
    /// The path in the container.
    pub target: String,
    /// The directory of the volume that is mounted, or empty for all of it.
    pub subpath: String,
    pub volume: V,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Storage {
    /// A file or directory of the node.
    Bind(String),
    /// A Docker volume. `path` is empty if the engine does not show it.
    Volume { name: String, path: String },
    /// Something that the node has no path for, such as `tmpfs`.
    Other(String),
    /// Holds the reason why its place on the node is unknown.
    Unknown(String),
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unmapped {
    #[error("{0:?} is not in a directory of the node that the container mounts")]
    NotOnNode(String),
    #[error("the place of {path:?} on the node is unknown, because {reason}")]
    Unknown { path: String, reason: String },
}

/// A member's directories, on the machine that reads them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataDirectories {
    pub data: String,
    /// `--wal-dir`
    pub separate_log: Option<String>,
}

impl Definition {
    pub fn data_on_node(&self) -> Result<DataDirectories, Unmapped> {
        DataDirectories::of(&self.config, |path| self.paths.on_node(path))
    }
}

impl DataDirectories {
    /// `locate` converts a path of etcd.
    pub fn of<E>(
        config: &EtcdConfig,
        locate: impl Fn(&str) -> Result<String, E>,
    ) -> Result<Self, E> {
        let separate_log = config.get("wal-dir").filter(|it| !it.is_empty());
        Ok(Self {
            data: locate(&config.data_dir())?,
            separate_log: separate_log.map(&locate).transpose()?,
        })
    }

    pub fn log(&self) -> String {
        let default = || format!("{}/member/wal", self.data);
        self.separate_log.clone().unwrap_or_else(default)
    }

    pub fn snap(&self) -> String {
        format!("{}/member/snap", self.data)
    }

    pub fn location(&self) -> Location {
        Location::Member {
            snap_dir: self.snap().into(),
            wal_dir: self.log().into(),
        }
    }
}

impl Paths {
    pub fn mounts(&self) -> &[Mount] {
        match self {
            Self::Mounted(mounts) => mounts,
            Self::SameAsNode | Self::Unmappable(_) => &[],
        }
    }

    /// Converts a path that the process sees.
    pub fn on_node(&self, path: &str) -> Result<String, Unmapped> {
        let unknown = |reason: &str| Unmapped::Unknown {
            path: path.to_owned(),
            reason: reason.to_owned(),
        };
        let not_on_node = || Unmapped::NotOnNode(path.to_owned());
        let (mount, within) = match self {
            Self::SameAsNode if path.starts_with('/') => return Ok(join("", path)),
            Self::SameAsNode => return Err(unknown("it is relative")),
            Self::Unmappable(reason) => return Err(unknown(reason)),
            Self::Mounted(mounts) => Mount::holding(mounts, path).ok_or_else(not_on_node)?,
        };
        match &mount.volume {
            Storage::Volume { path, .. } if path.is_empty() => {
                Err(unknown("the engine does not show where its volume is"))
            }
            Storage::Bind(path) | Storage::Volume { path, .. } => Ok(join(path, &within)),
            Storage::Other(_) => Err(not_on_node()),
            Storage::Unknown(reason) => Err(unknown(reason)),
        }
    }
}

impl<V> Mount<V> {
    pub fn new(target: &str, subpath: &str, volume: V) -> Self {
        Self {
            target: join("", target),
            subpath: subpath.trim_matches('/').to_owned(),
            volume,
        }
    }

    /// The innermost mount that holds `path`, and the relative path within its volume.
    pub fn holding<'a>(mounts: &'a [Self], path: &str) -> Option<(&'a Self, String)> {
        let holders = mounts.iter().filter(|it| is_at_or_below(path, &it.target));
        let mount = holders.max_by_key(|it| it.target.len())?;
        let within = join(&mount.subpath, path.strip_prefix(&mount.target)?);
        Some((mount, within.trim_matches('/').to_owned()))
    }

    pub fn is_at(&self, path: &str) -> bool {
        self.target == join("", path)
    }

    pub fn is_inside(&self, directory: &str) -> bool {
        is_at_or_below(&self.target, directory) && !self.is_at(directory)
    }
}

impl Storage {
    /// Whether it outlasts the container, so that another one can mount it.
    pub fn is_lasting(&self) -> bool {
        !matches!(self, Self::Other(_))
    }
}

pub fn is_at_or_below(path: &str, directory: &str) -> bool {
    let rest = path.strip_prefix(directory.trim_end_matches('/'));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Only the root directory ends with a slash.
fn join(directory: &str, rest: &str) -> String {
    let directory = directory.trim_end_matches('/');
    match rest.trim_matches('/') {
        "" if !directory.is_empty() => directory.to_owned(),
        rest => format!("{directory}/{rest}"),
    }
}

#[test]
fn the_innermost_mount_maps_a_path() {
    let bind = |path: &str| Storage::Bind(path.to_owned());
    let paths = Paths::Mounted(vec![
        Mount::new("/lib/", "", bind("/other")),
        Mount::new("/lib/etcd", "/n1/", bind("/srv/")),
        Mount::new("/lib/etcd/member/wal", "", bind("/")),
        Mount::new("/lib/memory", "", Storage::Other("tmpfs".to_owned())),
    ]);
    for (seen, on_node) in [
        ("/lib/etcd/", Some("/srv/n1")),
        ("/lib/etcd/member", Some("/srv/n1/member")),
        ("/lib/etcd/member/wal/0.wal", Some("/0.wal")),
        ("/lib/etcd-other", Some("/other/etcd-other")),
        ("/lib/memory/etcd", None),
        ("/data", None),
        ("lib", None),
    ] {
        assert_eq!(paths.on_node(seen).ok().as_deref(), on_node, "{seen}");
    }
}
