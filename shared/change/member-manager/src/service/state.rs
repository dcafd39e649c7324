// SPDX-License-Identifier: Apache-2.0

//! Defines [`ServiceManager`], the member manager for systemd, and loads the unit that it controls.

use std::cell::{Cell, OnceCell};

use cluster::access::DiscoveredNodes;
use machine::systemd::{EtcdService, GUARD_DROP_IN, RancherServer, Unit, UnitError};
use model::{Distribution, EtcdConfig, Version};
use planner::RefusalId;

use super::control::UnitControl;
use super::drop_ins::{self, JOIN_CONFIG, JOIN_DROP_IN};
use crate::NodeError;
use crate::data::{AsideDir, DataPaths};
use crate::transport::HelperRunner as _;
use crate::view::Obstacle;

/// TLS files in these directories are not checked, because they may exist only while the service runs.
/// systemd puts a service's private files there, such as credentials.
const PRIVATE_DIRECTORIES: [&str; 4] = ["/run/", "/var/run/", "/tmp/", "/var/tmp/"];

/// The program that a unit runs, with its settings.
#[derive(Clone)]
pub(super) enum Program {
    Etcd(Box<EtcdService>),
    /// An RKE2 or k3s server, which configures and runs etcd.
    Rancher(RancherServer),
}

/// A unit and what its next start would do, read at one moment.
#[derive(Clone)]
pub(super) struct Service {
    pub unit: Unit,
    pub program: Program,
    pub config: EtcdConfig,
    pub paths: DataPaths,
}

impl Service {
    /// Whether the unit has the tool's drop-in that keeps it from starting.
    pub(crate) fn has_guard_drop_in(&self) -> bool {
        self.unit.has_drop_in(GUARD_DROP_IN)
    }

    /// Whether the unit has the tool's temporary drop-in for joining the cluster.
    pub(crate) fn has_join_drop_in(&self) -> bool {
        self.unit.has_drop_in(JOIN_DROP_IN)
    }

    /// Lists the temporary files with which the member joins, whether or not they exist.
    pub fn join_paths(&self) -> Vec<String> {
        let mut paths = drop_ins::join_paths(self.unit.name());
        if let Program::Rancher(server) = &self.program {
            paths.push(format!("{}/{JOIN_CONFIG}", server.drop_in_directory));
        }
        paths
    }
}

pub(super) struct ServiceManager {
    pub control: UnitControl,
    /// RKE2 or k3s, if the unit runs one of them.
    pub rancher: Option<Distribution>,
    /// The peer URLs of the member that the unit runs.
    pub peer_urls: Vec<String>,
    /// The hosts of the other voters that were healthy when the command began.
    pub healthy_peers: Vec<String>,
    /// For the procedure that a wrapper script needs.
    pub repair_command: String,
    /// The nodes that were reached, on which the peers' settings are read.
    pub nodes: DiscoveredNodes,
    /// `--aside-dir`: where the old data is kept.
    pub aside_dir: Option<String>,
    pub load_reads: machine::ReadPlan,
    pub view_reads: machine::ReadPlan,
    pub version: Cell<Option<Version>>,
    /// The result of the first `load`, on which the operation's plan is based.
    pub initial_service: OnceCell<Service>,
}

impl ServiceManager {
    pub(super) fn runs_etcd_in_pod(&self) -> bool {
        self.rancher == Some(Distribution::Rke2)
    }

    /// Reads the unit and its files. Refuses if the data paths have changed since the first call.
    pub(super) async fn load(&self) -> Result<Service, NodeError> {
        self.load_reads
            .run(&self.control.runner.machine, async |machine| {
                self.load_with(&self.control.on(machine)).await
            })
            .await
    }

    pub(super) async fn load_with(&self, control: &UnitControl) -> Result<Service, NodeError> {
        let (machine, runner) = (control.machine(), &control.runner);
        let unit = control.unit().await?;
        let refuse = |error| self.refuse(self.unit_obstacle(&error));
        let (config, mut paths, program) = if let Some(distribution) = self.rancher {
            let server = RancherServer::load(machine, distribution, Some(&unit))
                .await
                .map_err(refuse)?;
            let config = match server.etcd_config(machine).await {
                Some(config) => config,
                None => server.etcd_config_without_data(machine).await,
            };
            // RKE2 and k3s renew their certificates at startup, so no TLS files are checked.
            let paths = DataPaths {
                data_dir: server.data_path("server/db"),
                // The files are in `etcd/member` instead of `member`.
                nested_in: Some("etcd"),
                ..DataPaths::default()
            };
            (config, paths, Program::Rancher(server))
        } else {
            let etcd = match EtcdService::load(machine, &unit).await {
                Err(error) if error.is_in_wrapper() => {
                    let refusal = Box::pin(self.wrapper_refusal(&unit, &error)).await;
                    machine
                        .check_connection()
                        .map_err(NodeError::from_machine)?;
                    return Err(refusal.into());
                }
                loaded => loaded.map_err(refuse)?,
            };
            let mut paths = DataPaths::from_config(&etcd.config, &etcd.working_directory);
            if unit.has_dynamic_user() {
                let located = super::dynamic_user::locate(machine, &unit, &mut paths).await;
                located.map_err(refuse)?;
            }
            (etcd.config.clone(), paths, Program::Etcd(Box::new(etcd)))
        };
        if !paths.data_dir.starts_with('/') {
            let problem = "is not an absolute path";
            return Err(refuse(UnitError::new("data-dir", problem)));
        }
        paths
            .tls_files
            .retain(|path| !PRIVATE_DIRECTORIES.iter().any(|d| path.starts_with(d)));
        paths
            .resolve_links(async |path| runner.real_path(path).await)
            .await?;
        if let Some(directory) = &self.aside_dir {
            let path = runner.real_path(directory).await?;
            paths.aside_dir = Some(AsideDir {
                node_path: path.clone(),
                helper_path: path,
                source_data_dir: paths.data_dir.clone(),
            });
        }
        let service = Service {
            unit,
            program,
            config,
            paths,
        };
        let initial = self.initial_service.get_or_init(|| service.clone());
        if initial.paths.dirs_to_set_aside() != service.paths.dirs_to_set_aside() {
            let problem = "has changed since the plan was made";
            return Err(refuse(UnitError::new("data-dir or wal-dir", problem)));
        }
        Ok(service)
    }

    /// Where the member's data is. [`Self::load`] ensures that this does not change.
    pub(super) async fn data_paths(&self) -> Result<DataPaths, NodeError> {
        match self.initial_service.get() {
            Some(service) => Ok(service.paths.clone()),
            None => Ok(self.load().await?.paths),
        }
    }

    pub(super) fn unit_obstacle(&self, error: &UnitError) -> Obstacle {
        Obstacle {
            refusal: RefusalId::UnitNotUnderstood,
            sentence: format!(
                "{} cannot be replaced safely: {error}",
                self.control.runner.description
            ),
            remedy: format!(
                "On the node, find that setting with `systemctl cat {}`, correct or remove it, and run \
                 `systemctl daemon-reload`. Then try again.",
                base::shell::quote(&self.control.name)
            ),
        }
    }

    /// Converts an obstacle to a refusal, unless a lost connection is the real cause.
    pub(super) fn refuse(&self, obstacle: Obstacle) -> NodeError {
        match self.control.machine().check_connection() {
            Err(lost) => NodeError::from_machine(lost),
            Ok(()) => obstacle.into_refusal().into(),
        }
    }
}
