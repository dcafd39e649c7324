// SPDX-License-Identifier: Apache-2.0

//! Follows the start of kubeadm's static pod.

use std::sync::Arc;

use diagnosis::preflight::Part;
use kubernetes::model::{Launcher, pod_definition};
use kubernetes::{EtcdPod, etcd_pod, pod_from_yaml};
use machine::Machine;
use model::{Break, StartFault};

use super::account::{Lookup, look_up};
use super::examination::Examination;
use super::launch::Launch;
use crate::access::source::machine::start::evidence::Files;
use crate::access::source::machine::start::static_pod::unreadable_manifest;
use crate::access::{Installation, running_servers};
use model::{Paths, Unmapped};

impl Examination<'_> {
    pub async fn of_static_pod(&mut self, node: &Arc<dyn Machine>, installation: &Installation) {
        let (machine, path) = (node.as_ref(), installation.file.as_str());
        Box::pin(self.check_kubelet(machine)).await;
        Box::pin(self.check_runtime(machine)).await;
        if path != model::ACTIVE_MANIFEST {
            let message = format!("{:?} does not exist", model::ACTIVE_MANIFEST);
            self.report([Break::new(StartFault::ManifestUnreadable, "node", message)]);
        }
        let manifest = Files::read(machine, &[path]).await;
        let text = manifest.0.first().map_or("", |(_, text)| text);
        let pod = pod_from_yaml(text);
        let (Some(etcd), Some(definition)) = (
            pod.as_ref().and_then(etcd_pod),
            pod.as_ref().and_then(pod_definition),
        ) else {
            self.report(unreadable_manifest(path, text));
            return self.skip(Part::Everything, "its manifest cannot be read");
        };
        let containers = pod.iter().flat_map(|it| &it.spec).flat_map(|it| {
            it.containers
                .iter()
                .chain(it.init_containers.iter().flatten())
        });
        for container in containers {
            let setting = manifest.setting(
                "image",
                "image",
                container.image.as_deref().unwrap_or_default(),
            );
            self.check_image(
                machine,
                StartFault::PodImage,
                setting,
                container.image_pull_policy.as_deref(),
            )
            .await;
        }
        for source in etcd
            .mounts
            .iter()
            .filter_map(|it| it.volume.host_path.as_ref())
        {
            if matches!(source.type_.as_deref(), Some("Directory" | "File"))
                && !machine.exists(&source.path).await
            {
                let found = Break::new(
                    StartFault::PodCannotStart,
                    "node",
                    format!("{:?} does not exist", source.path),
                );
                self.report([found.at(manifest.setting("hostPath", "path", &source.path))]);
            }
        }
        let user = match look_up(
            machine,
            definition.user.as_deref().unwrap_or_default(),
            "",
            "",
        )
        .await
        {
            Lookup::Found(user) => user,
            _ => None,
        };
        match Box::pin(launch_of(machine, &etcd, &definition.paths, path)).await {
            Ok(mut launch) => {
                launch.user.clone_from(&user);
                self.check_launch(machine, &launch).await;
            }
            Err(reason) => self.skip(Part::Settings, reason),
        }
        self.check_addresses(machine, &etcd.process.config).await;
        let directories = match definition.data_on_node() {
            Ok(directories) => directories,
            Err(Unmapped::NotOnNode(_)) => {
                let message = "no hostPath volume holds its data directory";
                return self.report([Break::new(StartFault::DataNotPersistent, path, message)]);
            }
            Err(unknown) => return self.skip(Part::Files, unknown.to_string()),
        };
        let found = self.unwritable(machine, user, &directories).await;
        self.report(found);
        self.check_mounts(machine, &directories).await;
        self.check_files(machine, &directories).await;
    }
}

/// Combines the manifest's settings with the binary of the running container.
async fn launch_of<'a>(
    machine: &dyn Machine,
    etcd: &EtcdPod,
    paths: &'a Paths,
    manifest: &str,
) -> Result<Launch<'a>, String> {
    let mut servers = running_servers(machine).await.unwrap_or_default();
    // The binary runs as root, and any pod can name a process etcd. So a second match rules out both.
    servers.retain(|it| it.config.name() == etcd.process.config.name());
    let [server] = &servers[..] else {
        return Err(
            "no single running etcd has its name, so there is no binary to try them with"
                .to_owned(),
        );
    };
    let (_, arguments, environment) = command_of(etcd)?;
    // A kubelet that works applies a new manifest within seconds, so this process is from an older one.
    let words = machine.process_strings(server.pid, "cmdline").await;
    if words.get(1..) != Some(&arguments[..]) {
        return Err(format!(
            "the kubelet has not applied {manifest:?}, so its image may have another etcd"
        ));
    }
    let root = format!("/proc/{}/root", server.pid);
    let locate = move |path: &str| {
        paths
            .on_node(path)
            .unwrap_or_else(|_| format!("{root}/{}", path.trim_start_matches('/')))
    };
    Launch::read(
        machine,
        (format!("/proc/{}/exe", server.pid), arguments, environment),
        locate,
    )
    .await
}

/// The program, the arguments and the variables of a container that runs etcd directly.
pub(super) fn command_of(etcd: &EtcdPod) -> Result<(String, Vec<String>, Vec<String>), String> {
    let Launcher::Etcd(program) = &etcd.launcher else {
        return Err("a script starts etcd".to_owned());
    };
    let unknown = etcd
        .process
        .pod
        .iter()
        .flat_map(|it| &it.unknown_settings)
        .next();
    if let Some(name) = unknown {
        return Err(format!("the value of {name} is unknown"));
    }
    let arguments = etcd.arguments.trim_prefix(std::slice::from_ref(program));
    let variables = etcd
        .environment
        .iter()
        .map(|(name, value)| format!("{name}={value}"));
    Ok((program.clone(), arguments.to_vec(), variables.collect()))
}
