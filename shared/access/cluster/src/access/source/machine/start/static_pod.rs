// SPDX-License-Identifier: Apache-2.0

//! Finds why a kubelet does not run etcd's static pod.

use kubernetes::pod_from_yaml;
use machine::{Machine, cri};
use model::{Break, Distribution, Setting, StartFault};

use super::super::manifest_folder;
use super::evidence::{Examined, Files, ScriptError, error_place};
use super::kubelet::{LOG_FILE, kubelet_break};
use super::pod_errors::pod_error;
use crate::access::nodes::Installation;

/// A check that fails is added to `failures`, and the other checks still run.
pub(super) async fn examine(
    machine: &dyn Machine,
    installation: &Installation,
    is_down: bool,
    failures: &mut Vec<ScriptError>,
) -> Examined {
    let path = installation.file.as_str();
    if let Some(root) = path
        .strip_suffix("/server/db/etcd/config")
        .filter(|_| is_down)
    {
        let manifest = format!("{root}/agent/pod-manifests/etcd.yaml");
        let log = format!("{root}/agent/logs/kubelet.log");
        // RKE2 generates the manifest, so it has no line to correct.
        let pod = pod_error(machine, installation, &manifest, &log).await;
        failures.extend(pod.clone().err());
        return Some((pod.ok()?.map(|(found, _)| found), Vec::new()));
    }
    installation
        .distribution
        .filter(|it| *it == Distribution::Kubeadm)?;
    let manifest = Files::read(machine, &[path]).await;
    let text = &manifest.0.first()?.1;
    let settings = settings(&manifest, text).unwrap_or_default();
    if !is_down {
        return Some((None, settings));
    }
    if let Some(found) = unreadable_manifest(path, text) {
        return Some((Some(found), settings));
    }
    let (kubelet, pod) = tokio::join!(
        kubelet_break(machine),
        pod_error(machine, installation, model::ACTIVE_MANIFEST, LOG_FILE)
    );
    failures.extend(kubelet.clone().err().or(pod.clone().err()));
    let (kubelet, pod) = (kubelet.unwrap_or_default(), pod.unwrap_or_default());
    let named = |name: &str| {
        settings
            .iter()
            .find(|setting| setting.name == name)
            .cloned()
    };
    let Some((found, value)) = pod.filter(|_| kubelet.is_none()) else {
        // A kubelet that waits for a stalled API server has not tried to pull the image yet.
        if let Some(image) =
            named("image").filter(|_| kubelet.is_none() && path == model::ACTIVE_MANIFEST)
            && cri::has_image(machine, &image.value).await == Some(false)
        {
            let found = Break::new(
                StartFault::PodImage,
                "the container runtime",
                format!(
                    "{:?} is not on the node, and has not been pulled so far",
                    image.value
                ),
            );
            return Some((Some(found.at(image)), settings));
        }
        return Some((kubelet, settings));
    };
    let setting = match (found.fault, value) {
        (StartFault::PodImage, _) => named("image"),
        (StartFault::ProgramMissing, _) => named("command"),
        (StartFault::PodRejected, Some(resource)) => {
            named(&format!("resources.requests.{resource}"))
        }
        (StartFault::PodCannotStart, Some(path)) => {
            Some(manifest.setting("hostPath", "path", &path))
        }
        (StartFault::PauseImage, Some(image)) => Some(
            Files::read(
                machine,
                &["/etc/containerd/config.toml", "/etc/crio/crio.conf"],
            )
            .await
            .setting("the sandbox image", "", &image),
        ),
        (StartFault::ManifestUnreadable, _) => Some(Setting::new(
            "the file",
            path,
            error_place(path, &found.message),
        )),
        _ => None,
    };
    Some((Some(found.at(setting)), settings))
}

pub(crate) fn unreadable_manifest(path: &str, text: &str) -> Option<Break> {
    let problem = manifest_folder::parse("etcd.yaml", text)?.problem?;
    let setting = Setting::new("the file", path, error_place(path, &problem));
    Some(Break::new(StartFault::ManifestUnreadable, path, problem).at(setting))
}

fn settings(manifest: &Files, text: &str) -> Option<Vec<Setting>> {
    let spec = pod_from_yaml(text)?.spec?;
    let container = spec
        .containers
        .iter()
        .find(|container| container.name == "etcd")?;
    let mut settings = Vec::from_iter(
        container
            .image
            .iter()
            .map(|image| manifest.setting("image", "image", image)),
    );
    if let Some(program) = container.command.iter().flatten().next() {
        let line = manifest.find(|line| line.trim_matches(['-', ' ', '"', '\'', ',']) == program);
        settings.push(Setting::new(
            "command",
            program,
            line.map(|(place, _)| place),
        ));
    }
    let requests = container
        .resources
        .iter()
        .flat_map(|it| &it.requests)
        .flatten();
    settings.extend(requests.map(|(name, amount)| {
        manifest.setting(&format!("resources.requests.{name}"), name, &amount.0)
    }));
    Some(settings)
}
