// SPDX-License-Identifier: Apache-2.0

//! Describes the StatefulSet of some pods, and decides whether the plugins may change them.

use k8s_openapi::api::core::v1::{Container, Pod};
use model::{Distribution, Exclusion, Reconciler, StatefulSetFacts};
use serde_json::Value;

use super::requests::get;
use super::volumes;
use crate::model::pod::etcd_container;
use crate::model::replica::stateful_set_name;
use crate::model::{EtcdDeployment, Launcher};
use crate::{EtcdPod, KubeTarget, Selection};

pub(super) const BITNAMI_STOP_HOOK: &str = "/opt/bitnami/scripts/etcd/prestop.sh";

/// Also completes `deployment`, which describes the same `pods`. Returns `None` if they have no StatefulSet.
pub(crate) async fn describe(
    target: &KubeTarget,
    selection: &Selection,
    pods: &[Pod],
    deployment: &mut EtcdDeployment,
) -> Option<StatefulSetFacts> {
    let first = pods.first()?;
    let namespace = first.metadata.namespace.clone()?;
    let name = stateful_set_name(first)?.to_owned();
    let service = first.spec.as_ref()?.subdomain.clone().unwrap_or_default();
    let core = format!("/api/v1/namespaces/{namespace}");
    let set_path = format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/{name}");
    let service_path = format!("{core}/services/{service}");
    let mut facts = match tokio::try_join!(get(target, &set_path), get(target, &service_path)) {
        Ok((set, service)) => from_objects(&set, &service, pods, &deployment.pods),
        Err(error) => StatefulSetFacts {
            exclusion: Some(Exclusion::Unreadable(error.to_string())),
            ..Default::default()
        },
    };
    if !selection.is_hosted() {
        facts.exclusion.get_or_insert(Exclusion::Unnamed);
    }
    if facts.exclusion.is_none() {
        deployment.distribution = Some(Distribution::StatefulSet);
    }
    for pod in &deployment.pods {
        let Some(status) = &pod.process.pod else {
            continue;
        };
        if !status.unknown_settings.is_empty() {
            deployment.notes.push(format!(
                "these settings of pod {} could not be resolved: {}",
                pod.name,
                status.unknown_settings.join(", ")
            ));
        }
    }
    volumes::describe(target, &namespace, &mut deployment.pods).await;
    Some(StatefulSetFacts {
        namespace,
        name,
        ..facts
    })
}

pub(super) fn from_objects(
    set: &Value,
    service: &Value,
    pods: &[Pod],
    members: &[EtcdPod],
) -> StatefulSetFacts {
    let (spec, owner) = (&set["spec"], &set["metadata"]["ownerReferences"][0]);
    let text = |it: &Value| it.as_str().unwrap_or_default().to_owned();
    let number = |it: &Value| it.as_u64().unwrap_or(0);
    let (replicas, strategy) = (number(&spec["replicas"]), &spec["updateStrategy"]);
    let mut facts = StatefulSetFacts {
        replicas,
        starts_pods_in_order: spec["podManagementPolicy"] != "Parallel",
        reconciler: reconciler(set).or(reconciler(service)),
        ..Default::default()
    };
    for position in 0..replicas.min(100) {
        let name = format!(
            "{}-{}",
            text(&set["metadata"]["name"]),
            number(&spec["ordinals"]["start"]) + position
        );
        let Some(pod) = pods
            .iter()
            .find(|it| it.metadata.name.as_ref() == Some(&name))
        else {
            facts.missing_pods.push(name);
            continue;
        };
        let revision = pod
            .metadata
            .labels
            .as_ref()
            .and_then(|it| it.get("controller-revision-hash"));
        if revision.map(String::as_str) != set["status"]["updateRevision"].as_str() {
            facts.is_rolling_out |= strategy["type"] != "OnDelete"
                && position >= number(&strategy["rollingUpdate"]["partition"]);
        } else if spec["podManagementPolicy"] == "Parallel"
            && set["status"]["currentRevision"] == set["status"]["updateRevision"]
        {
            facts.recreatable_pods.push(name);
        }
    }
    let name = text(&service["metadata"]["name"]);
    let uses_service = members.iter().any(|it| {
        it.process
            .config
            .urls("initial-advertise-peer-urls")
            .iter()
            .any(|url| url.contains(&format!("{}.{name}", it.name)))
    });
    if replicas > 1
        && uses_service
        && !name.is_empty()
        && service["spec"]["publishNotReadyAddresses"] != true
    {
        facts.unpublished_service = Some(name);
    }
    facts.exclusion = match owner.is_null() {
        false => Some(Exclusion::Owned(format!(
            "{} {}",
            text(&owner["kind"]),
            text(&owner["name"])
        ))),
        true => pods
            .iter()
            .zip(members)
            .find_map(|(pod, member)| exclusion(pod, member)),
    };
    facts
}

/// Each of these tools marks the objects that it applies.
fn reconciler(object: &Value) -> Option<Reconciler> {
    for (field, key, tool) in [
        (
            "labels",
            "kustomize.toolkit.fluxcd.io/name",
            Reconciler::FluxKustomization,
        ),
        (
            "labels",
            "helm.toolkit.fluxcd.io/name",
            Reconciler::FluxHelmRelease,
        ),
        ("labels", "argocd.argoproj.io/instance", Reconciler::ArgoCd),
        (
            "annotations",
            "argocd.argoproj.io/tracking-id",
            Reconciler::ArgoCd,
        ),
    ] {
        if !object["metadata"][field][key].is_null() {
            return Some(tool);
        }
    }
    None
}

/// Bitnami's `run.sh` passes a file in this directory to etcd. Its set-up generates one from the variables.
fn has_bitnami_config_file(member: &EtcdPod) -> bool {
    const DIRECTORY: &str = "/opt/bitnami/etcd/conf";
    // The chart mounts an empty directory there, because the root file system is read-only.
    let mut mounts = member.mounts.iter();
    let is_mounted =
        mounts.any(|it| it.target.starts_with(DIRECTORY) && it.volume.empty_dir.is_none());
    let mut names = member.environment.keys();
    member.launcher == Launcher::Bitnami
        && (is_mounted || names.any(|it| it.starts_with("ETCD_CFG_") || it == "ETCD_CONF_FILE"))
}

/// The command of the preStop hook, unless that only waits.
pub(super) fn stop_hook(container: &Container) -> Option<String> {
    let hook = container
        .lifecycle
        .as_ref()?
        .pre_stop
        .as_ref()
        .filter(|it| it.sleep.is_none())?;
    let Some(exec) = &hook.exec else {
        return Some("a request".to_owned());
    };
    let command = exec.command.as_ref()?.join(" ");
    let is_harmless = |word: &str| {
        word.parse::<u32>().is_ok()
            || matches!(
                word.rsplit('/').next(),
                Some("sh" | "bash" | "-c" | "sleep")
            )
    };
    (!command.split_whitespace().all(is_harmless)).then_some(command)
}

fn exclusion(pod: &Pod, member: &EtcdPod) -> Option<Exclusion> {
    let (spec, config) = (pod.spec.as_ref()?, &member.process.config);
    let is_on = |name: &str| {
        member
            .environment
            .get(name)
            .is_some_and(|it| ["yes", "true", "1"].contains(&it.to_lowercase().as_str()))
    };
    if let Some(name) = ["ETCD_DISASTER_RECOVERY", "ETCD_START_FROM_SNAPSHOT"]
        .into_iter()
        .find(|it| is_on(it))
    {
        return Some(Exclusion::RestoresItself(format!("the variable {name}")));
    }
    let container_with = |words: &[&str]| {
        spec.init_containers
            .iter()
            .flatten()
            .chain(&spec.containers)
            .find_map(|it| {
                let line = Vec::from_iter(
                    it.command
                        .iter()
                        .chain(&it.args)
                        .flatten()
                        .flat_map(|it| it.split_whitespace()),
                )
                .join(" ");
                words
                    .iter()
                    .any(|word| line.contains(word))
                    .then(|| format!("the container {}", it.name))
            })
    };
    if let Some(container) = container_with(&["snapshot restore", "etcdbrctl"]) {
        return Some(Exclusion::RestoresItself(container));
    }
    let is_lasting = |path: &String| {
        model::Mount::holding(&member.mounts, path).is_some_and(|(it, _)| {
            it.volume.persistent_volume_claim.is_some() || it.volume.host_path.is_some()
        })
    };
    let has_unknown_hook = stop_hook(etcd_container(pod)?).is_some_and(|it| {
        it != BITNAMI_STOP_HOOK
            || member.launcher != Launcher::Bitnami
            || is_on("ETCD_DISABLE_STORE_MEMBER_ID")
    });
    let is_unknown_script = matches!(&member.launcher, Launcher::Script(text) if !text.contains("etcd ") || text.split_whitespace().any(|it| ["if", "case", "rm", "mv", "source", "."].contains(&it)));
    // A join brings its own `--initial-cluster` settings, and a Pending pod has no address yet.
    let unknown = member
        .process
        .pod
        .iter()
        .filter(|it| it.phase != "Pending")
        .flat_map(|it| &it.unknown_settings)
        .find(|it| !it.starts_with("initial-cluster"));
    Some(Exclusion::Unsupported(
        if let Some(container) = container_with(&["member remove", "member add"]) {
            format!("{container} changes the member list by itself")
        } else if has_unknown_hook {
            "its preStop hook may remove the member or its data".to_owned()
        } else if is_unknown_script {
            "it starts etcd with a script whose effects are unknown".to_owned()
        } else if config.config_file.is_some() || has_bitnami_config_file(member) {
            "etcd takes its settings from a configuration file".to_owned()
        } else if let Some(setting) = unknown {
            format!("{setting} could not be resolved")
        } else if !config
            .urls("wal-dir")
            .iter()
            .chain([&config.data_dir()])
            .all(is_lasting)
        {
            "its data is not on a volume claim or a host path".to_owned()
        } else if config.is_true("force-new-cluster") {
            "it starts etcd with force-new-cluster".to_owned()
        } else if spec.host_pid == Some(true) {
            "its pods share the node's processes".to_owned()
        } else {
            return None;
        },
    ))
}
