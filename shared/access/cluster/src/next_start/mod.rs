// SPDX-License-Identifier: Apache-2.0

//! Finds out whether a member would start again, from what its next start would read. It changes nothing that the
//! member uses. Each platform has a file that walks through its start chain, with the checks in the other files.

mod account;
mod addresses;
mod boot;
mod certificates;
mod containerd;
mod disks;
mod docker;
mod dynamic_user;
mod examination;
mod files;
mod fstab;
mod kubelet;
mod launch;
mod rancher;
mod replica;
mod runtime;
mod service;
mod static_pod;
mod swap;
mod talos;
mod transient;
mod trial;
mod untried;

use std::sync::Arc;

use diagnosis::preflight::{NextStart, Part};
use diagnosis::view::MemberView;
use etcd_api::Dialer;
use machine::Machine;
use model::{Distribution, Observation, ProcessKind, ProcessObservation};

use self::examination::Examination;
use crate::access::{Installation, Login, Settings};

/// The start that is asked about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Horizon {
    /// The process starts again on new data, so its present files do not matter.
    Rejoin,
    /// Like `Rejoin`, but the data is that of a recovery, which checks what depends on it.
    Restore,
    /// The process starts again.
    Restart,
    /// The node boots again, or the pod is created again.
    Reboot,
    /// Like `Reboot`, and also reads what an upgrade needs to know about the files.
    Upgrade,
}

/// The means of reaching the members and their nodes.
pub struct Examiner {
    pub settings: Settings,
    /// `None` if the members are only reached through the etcdctl in their pods.
    pub dialer: Option<Dialer>,
    pub login: Option<Login>,
}

impl Examiner {
    pub async fn examine(
        &self,
        observation: &Observation,
        member: &MemberView<'_>,
        horizon: Horizon,
    ) -> NextStart {
        let process = member.observed.process.as_ref();
        let mut examination = Examination {
            examiner: self,
            observation,
            member,
            horizon,
            result: NextStart::default(),
        };
        match process {
            Some(process) => Box::pin(examination.of_process(process)).await,
            None => examination.lacks_node(),
        }
        examination.result
    }

    fn node_of(
        &self,
        member: &MemberView<'_>,
        process: &ProcessObservation,
    ) -> Option<(Arc<dyn Machine>, Option<Installation>)> {
        let nodes = &self.settings.nodes;
        if let Some(machine) = nodes.machine(&process.seen_on) {
            return Some((machine, nodes.installation(&process.seen_on)));
        }
        let hosts = model::url::hosts(&member.target().peer_urls);
        let node = nodes
            .all()
            .into_iter()
            .find(|node| node.machine.is_ok() && hosts.iter().any(|host| node.has_name(host)))?;
        Some((node.machine.ok()?, node.installation))
    }
}

impl Examination<'_> {
    async fn of_process(&mut self, process: &ProcessObservation) {
        if self.observation.stateful_set().is_some() {
            return Box::pin(self.of_replica(process)).await;
        }
        let node = self.examiner.node_of(self.member, process);
        if process.is_plain_container() {
            return Box::pin(self.of_container(process, node)).await;
        }
        let Some((machine, Some(installation))) = node else {
            return self.lacks_node();
        };
        match (installation.distribution, &installation.unit) {
            (Some(Distribution::Kubeadm), _) => {
                Box::pin(self.of_static_pod(&machine, &installation)).await
            }
            (Some(owner @ (Distribution::K3s | Distribution::Rke2)), Some(unit)) => {
                Box::pin(self.of_server(&*machine, &installation, (owner, unit), process)).await
            }
            (Some(Distribution::Talos), _) => Box::pin(self.of_talos(&*machine)).await,
            (Some(owner @ (Distribution::K3s | Distribution::Rke2 | Distribution::K0s)), _) => {
                let reason = format!("{} generates etcd's settings when it starts", owner.name());
                self.of_files_only(&*machine, &installation, process, reason)
                    .await;
            }
            (_, Some(unit)) if process.kind == ProcessKind::LocalProcess => {
                Box::pin(self.of_service(&*machine, &installation, unit, process)).await;
            }
            _ => {
                let reason = "no systemd unit, kubeadm manifest or Docker container was found that starts it";
                self.of_files_only(&*machine, &installation, process, reason.to_owned())
                    .await;
            }
        }
        if let Err(error) = machine.check_connection()
            && machine.as_talos().is_none()
        {
            // A lost connection makes files look absent.
            self.result = NextStart::default();
            self.skip(
                Part::Everything,
                format!("the connection to its node was lost: {error}"),
            );
        }
    }

    fn lacks_node(&mut self) {
        self.skip(
            Part::Everything,
            "its node was not reached, which needs `--ssh` or a shell on the node",
        );
    }

    /// Checks the data of a member whose start cannot be followed.
    async fn of_files_only(
        &mut self,
        machine: &dyn Machine,
        installation: &Installation,
        process: &ProcessObservation,
        reason: String,
    ) {
        self.skip(Part::Settings, reason);
        if let Some(unit) = &installation.unit {
            self.check_enabled(machine, unit).await;
        }
        self.check_present_files(machine, installation, process)
            .await;
    }

    async fn check_present_files(
        &mut self,
        machine: &dyn Machine,
        installation: &Installation,
        process: &ProcessObservation,
    ) {
        // Another kind of pod has paths of its own.
        let is_on_node = process.kind == ProcessKind::LocalProcess
            || installation.distribution == Some(Distribution::Rke2);
        match model::DataDirectories::of(&process.config, |path| {
            model::Paths::SameAsNode.on_node(path)
        }) {
            Ok(directories) if is_on_node => {
                self.check_mounts(machine, &directories).await;
                self.check_files(machine, &directories).await;
            }
            _ => self.skip(Part::Files, "its data directory was not found on the node"),
        }
    }
}
