// SPDX-License-Identifier: Apache-2.0

use std::path::{Path, PathBuf};
use std::time::Duration;

use containers::docker::{Engine, EngineOptions, Environment, resolve};
use db_report::wal_identity;
use diagnosis::model::{ProcessKind, ProcessObservation};
use serde_json::Value;

use super::candidate::Candidate;
use super::mounts::{mounts, on_node};

/// What the source for this machine says where a process was seen.
const HERE: &str = "this machine";
/// Where an engine of this machine keeps what it knows of a container.
const KEPT: &str = "/var/lib/docker/containers";

/// Where a member's files can be read.
pub(super) enum Place {
    /// On this machine.
    Here {
        /// The data dir.
        data_dir: PathBuf,
        /// `--wal-dir`, where etcd was given one.
        wal_dir: Option<PathBuf>,
    },
    /// In a container, by its engine.
    Container {
        /// The engine.
        engine: Engine,
        /// The container's id.
        id: String,
        /// The data dir as the container sees it.
        data_dir: String,
    },
}

/// Finds the files of a member; `None` where nobody tells a way.
pub(super) async fn find(
    candidate: &Candidate,
    docker_context: Option<&str>,
    deadline: Duration,
) -> Option<Place> {
    let process = &candidate.process;
    let data_dir = absolute(process, "data-dir")?;
    let wal_dir = absolute(process, "wal-dir");
    if process.seen_on == HERE {
        // In a container (kind) the process sees its own folders by these paths, and the machine's own
        // etcd may lie there.
        let place = here(process, &data_dir, wal_dir.as_deref());
        return place.filter(|place| !place.is_anothers(candidate));
    }
    if process.kind != ProcessKind::DockerContainer {
        return None;
    }
    let id = process.id.clone()?;
    let engine = engine(process, docker_context, deadline)?;
    if engine.host().starts_with("unix://") {
        let container = engine.inspect_container(&id).await.ok()?;
        let place = mounted(&container, &data_dir, wal_dir.as_deref());
        // A socket may lead to another machine, where the same path is another member's.
        if let Some(place) = place.filter(|place| place.is_of(candidate)) {
            return Some(place);
        }
    }
    Some(Place::Container {
        engine,
        id,
        data_dir,
    })
}

fn absolute(process: &ProcessObservation, flag: &str) -> Option<String> {
    let path = process.config.get(flag)?;
    path.starts_with('/').then(|| path.to_owned())
}

/// What the source for this machine found: a container whose engine may be dead, else a process or
/// static pod, which sees the data dir where the machine has it.
fn here(process: &ProcessObservation, data_dir: &str, wal_dir: Option<&str>) -> Option<Place> {
    if process.kind == ProcessKind::DockerContainer {
        let file = Path::new(KEPT)
            .join(process.id.as_ref()?)
            .join("config.v2.json");
        let kept: Value = serde_json::from_str(&std::fs::read_to_string(file).ok()?).ok()?;
        return mounted(&kept, data_dir, wal_dir);
    }
    Some(Place::Here {
        data_dir: data_dir.into(),
        wal_dir: wal_dir.map(PathBuf::from),
    })
}

fn mounted(container: &Value, data_dir: &str, wal_dir: Option<&str>) -> Option<Place> {
    let mounts = mounts(container);
    Some(Place::Here {
        data_dir: on_node(&mounts, data_dir)?,
        wal_dir: wal_dir.and_then(|wal_dir| on_node(&mounts, wal_dir)),
    })
}

impl Place {
    /// Whether the log that lies there is this member's own.
    fn is_of(&self, candidate: &Candidate) -> bool {
        let Self::Here { .. } = self else {
            return true;
        };
        let own = candidate.member.map(|member| member.0);
        own.is_some() && self.member() == own
    }

    /// Whether the log that lies there says that it is another member's.
    fn is_anothers(&self, candidate: &Candidate) -> bool {
        let (there, own) = (self.member(), candidate.member.map(|member| member.0));
        there.is_some() && own.is_some() && there != own
    }

    /// The id of the member whose log lies there, as far as it can be read.
    fn member(&self) -> Option<u64> {
        let Self::Here { data_dir, wal_dir } = self else {
            return None;
        };
        let in_data_dir = data_dir.join("member/wal");
        let identity = wal_identity(wal_dir.as_ref().unwrap_or(&in_data_dir));
        identity.ok().map(|identity| identity.member_id)
    }
}

/// The engine that showed the process: by the context that was named, else by its address.
fn engine(
    process: &ProcessObservation,
    docker_context: Option<&str>,
    deadline: Duration,
) -> Option<Engine> {
    let by_context = docker_context.map(|name| EngineOptions {
        context: Some(name.to_owned()),
        ..EngineOptions::default()
    });
    let by_host = EngineOptions {
        host: Some(process.seen_on.clone()),
        ..EngineOptions::default()
    };
    let environment = Environment {
        docker_host: None,
        docker_context: None,
        ..Environment::from_process()
    };
    by_context
        .into_iter()
        .chain([by_host])
        .filter_map(|options| resolve(&options, &environment).ok())
        .filter_map(|resolved| Engine::new(&resolved.endpoint).ok())
        .find(|engine| engine.host() == process.seen_on)
        .map(|engine| engine.with_deadline(deadline))
}
