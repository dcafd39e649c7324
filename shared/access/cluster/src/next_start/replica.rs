// SPDX-License-Identifier: Apache-2.0

//! Follows the start of a StatefulSet's pod, in an ephemeral container that has its image and its volumes.

use std::sync::Arc;
use std::time::Duration;

use diagnosis::preflight::Part;
use kubernetes::stateful_set::{MemberPod, PodError, PodState};
use kubernetes::{EtcdPod, KubeTarget};
use machine::Machine;
use model::{Break, ProcessObservation, StartFault};

use super::docker::find_etcd;
use super::examination::Examination;
use super::launch::Launch;
use super::static_pod::command_of;
use crate::access::kube_options;
use model::DataDirectories;

/// An operation has just made the same trial when it opened the pod.
const MAX_TRIAL_AGE: Duration = Duration::from_secs(60);

impl Examination<'_> {
    pub async fn of_replica(&mut self, process: &ProcessObservation) {
        if self
            .observation
            .stateful_set()
            .is_some_and(|it| it.exclusion == Some(model::Exclusion::Unnamed))
        {
            return self.skip(
                Part::Everything,
                "a container is added to a pod only if you name its namespace with `--namespace`",
            );
        }
        let api = match KubeTarget::load(&kube_options(&self.examiner.settings)).await {
            Ok(api) => Arc::new(api),
            Err(error) => return self.skip(Part::Everything, error.to_string()),
        };
        match Box::pin(self.check_pod(api, process)).await {
            Ok(()) => {}
            Err(error @ PodError::CannotStart(_)) => self.report_obstacle(&error.to_string()),
            Err(error) => self.skip(Part::Everything, error.to_string()),
        }
    }

    fn report_obstacle(&mut self, message: &str) {
        self.report([Break::new(
            StartFault::PodCannotStart,
            "Kubernetes",
            etcd_logs::sanitize(message),
        )]);
    }

    async fn check_pod(
        &mut self,
        api: Arc<KubeTarget>,
        process: &ProcessObservation,
    ) -> Result<(), PodError> {
        let (namespace, name) = process.name.split_once('/').unwrap_or_default();
        let pod = MemberPod::open(api, namespace, name).await?;
        let state = pod.state().await?;
        let (mut next, mut has_same_settings) = (state.etcd.clone(), true);
        if self.includes_boot() {
            let successor = pod.describe_successor(&state).await?;
            successor
                .obstacles
                .iter()
                .for_each(|it| self.report_obstacle(it));
            self.report(
                successor
                    .data_loss
                    .map(|it| Break::new(StartFault::DataNotPersistent, "Kubernetes", it)),
            );
            for reason in successor.unknown {
                self.skip(Part::Definition, reason);
            }
            // A container that lacks an object would stay in the pod, and wait for it.
            let Some(etcd) = successor.etcd.filter(|_| successor.obstacles.is_empty()) else {
                self.skip(Part::Everything, "its next pod cannot run etcd");
                return Ok(());
            };
            (next, has_same_settings) = (etcd, successor.has_same_settings);
        }
        pod.check_start(&state, MAX_TRIAL_AGE).await?;
        let state = pod.state().await?;
        let architecture = pod.architecture(&state).await;
        let helper = self
            .examiner
            .settings
            .helper
            .load_binary(architecture.as_deref().unwrap_or("amd64"));
        let machine = pod
            .connect(&helper.map_err(PodError::Helper)?, &["agent"])
            .await?;

        let place = |etcd: &EtcdPod| {
            model::Mount::holding(&etcd.mounts, &etcd.process.config.data_dir())
                .map(|(mount, rest)| (mount.volume.name.clone(), rest))
        };
        if place(&next) != place(&state.etcd) {
            let message = "the StatefulSet's template gives it another data directory";
            self.report([Break::new(
                StartFault::DataDirectoryChanged,
                "Kubernetes",
                message,
            )]);
        }
        self.check_container(&*machine, &state, &next, has_same_settings)
            .await;
        match DataDirectories::of(&state.etcd.process.config, |path| {
            model::Mount::holding(&state.etcd.mounts, path)
                .map(|_| state.path_for_helper(path))
                .ok_or(())
        }) {
            Ok(directories) => {
                let found = self.unwritable(&*machine, None, &directories).await;
                // The kubelet gives the volume to a pod's fsGroup when it mounts it.
                self.report(found.map(Break::indirectly));
                self.check_files(&*machine, &directories).await;
            }
            Err(()) => self.skip(Part::Files, "they are not on a volume"),
        }
        Ok(())
    }

    async fn check_container(
        &mut self,
        machine: &dyn Machine,
        state: &PodState,
        next: &EtcdPod,
        has_same_settings: bool,
    ) {
        let volumes = |etcd: &EtcdPod| {
            Vec::from_iter(etcd.mounts.iter().map(|it| {
                (
                    it.target.clone(),
                    it.volume.secret.clone().map(|it| it.secret_name),
                    it.volume.config_map.clone().map(|it| it.name),
                )
            }))
        };
        if next.process.image.as_deref() != Some(state.image()) {
            return self.skip(
                Part::Settings,
                "the StatefulSet's template has another image",
            );
        } else if volumes(next)
            .iter()
            .any(|it| !volumes(&state.etcd).contains(it))
        {
            return self.skip(
                Part::Settings,
                "the StatefulSet's template has other volumes",
            );
        }
        let locate = |path: &str| state.path_for_helper(path);
        let (program, arguments, environment) = match command_of(next) {
            Ok(command) => command,
            // The same script has started etcd with the same input, but the files of a Secret can have changed.
            Err(_) if has_same_settings && next.process.config.config_file.is_none() => {
                return self
                    .check_certificates(machine, &next.process.config, &locate)
                    .await;
            }
            Err(reason) => {
                return self.skip(
                    Part::Settings,
                    format!("they may have changed, and {reason}"),
                );
            }
        };
        let variables = machine
            .read_text("/proc/self/environ")
            .await
            .unwrap_or_default();
        let variables = Vec::from_iter(variables.split('\0').map(str::to_owned));
        let Some(program) = find_etcd(machine, &program, &variables).await else {
            return self.skip(
                Part::Settings,
                format!("{program:?} was not found in its image"),
            );
        };
        match Launch::read(machine, (program, arguments, environment), locate).await {
            Ok(mut launch) => {
                launch.spare_directory = state.etcd.data_mount().map(|it| locate(&it.target));
                self.check_launch(machine, &launch).await;
            }
            Err(reason) => self.report([Break::new(
                StartFault::SettingsRejected,
                "Kubernetes",
                reason,
            )]),
        }
    }
}
