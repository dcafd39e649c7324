// SPDX-License-Identifier: Apache-2.0

//! Reads a member's [`Definition`] from its node.

use std::sync::Arc;

use kubernetes::model::pod_definition;
use kubernetes::pod_from_yaml;
use machine::Machine;
use machine::systemd::Unit;
use model::{Definition, Distribution, EtcdConfig, Paths, ProcessKind, ProcessObservation};

use super::process_state::DOCKER_CONTAINERS;
use crate::access::nodes::Installation;
use crate::access::source::docker::definition::container_definition;

/// The result has the settings of `process`, because it runs with those even if a file has changed since.
pub(crate) async fn read_definition(
    machine: &Arc<dyn Machine>,
    installation: Option<&Installation>,
    process: &ProcessObservation,
) -> Option<Definition> {
    // A script may start etcd with settings that we cannot see, so the default directory would be a guess.
    process.config.get("data-dir")?;
    let config = process.config.clone();
    match process.kind {
        ProcessKind::DockerContainer => of_container(machine, process.id.as_ref()?, config).await,
        ProcessKind::TalosService => Some(Definition {
            user: None,
            config,
            paths: Paths::SameAsNode,
        }),
        ProcessKind::Pod => of_static_pod(machine.as_ref(), installation?, config).await,
        ProcessKind::LocalProcess => {
            of_unit(machine.as_ref(), installation?.unit.as_ref()?, config).await
        }
    }
}

async fn of_container(
    machine: &Arc<dyn Machine>,
    id: &str,
    config: EtcdConfig,
) -> Option<Definition> {
    if let Some(engine) = machine.docker_engine().await
        && let Ok(container) = engine.inspect_container(id).await
    {
        return Some(container_definition(&container, config));
    }
    let path = format!("{DOCKER_CONTAINERS}/{id}/config.v2.json");
    let stored = serde_json::from_str(&machine.as_ref().read_text(&path).await.ok()?).ok()?;
    Some(container_definition(&stored, config))
}

pub(super) async fn of_static_pod(
    machine: &dyn Machine,
    installation: &Installation,
    config: EtcdConfig,
) -> Option<Definition> {
    if installation.distribution == Some(Distribution::Rke2) {
        // RKE2 generates its manifest, which mounts the data directory at the same path.
        let (user, paths) = (None, Paths::SameAsNode);
        return Some(Definition {
            user,
            config,
            paths,
        });
    }
    let pod = pod_from_yaml(&machine.read_text(&installation.file).await.ok()?)?;
    Some(Definition {
        config,
        ..pod_definition(&pod)?
    })
}

async fn of_unit(machine: &dyn Machine, name: &str, config: EtcdConfig) -> Option<Definition> {
    let unit = Unit::list(machine, &[name]).await.ok()?.pop()?;
    let data_dir = config.data_dir();
    let paths = match unit.check_paths([data_dir.as_str()].into_iter().chain(config.get("wal-dir")))
    {
        Ok(()) => Paths::SameAsNode,
        Err(error) => Paths::Unmappable(error.to_string()),
    };
    // Without the link that systemd creates at each start, the data would seem to be gone.
    if unit.has_dynamic_user() && !machine.exists(&unit.private_path(&data_dir)?.link).await {
        return None;
    }
    // systemd corrects a dynamic user's files at each start. A unit that runs as root may start etcd as
    // another user, as k0s and RKE2 do.
    let user = unit.get("User");
    let is_checked = !unit.has_dynamic_user() && !matches!(user, "" | "root" | "0");
    let user = is_checked.then(|| user.to_owned());
    Some(Definition {
        user,
        config,
        paths,
    })
}
