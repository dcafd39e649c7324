// SPDX-License-Identifier: Apache-2.0

//! Reads the etcd manifests in the kubelet's static pod directory.

use futures_util::future::join_all;
use kubernetes::{etcd_pod, pod_from_yaml};
use machine::Machine;
use model::{EtcdConfig, ManifestFile, ManifestFolder};

/// Extracts etcd's configuration from a static pod manifest.
pub(super) fn etcd_config(text: &str) -> Option<EtcdConfig> {
    etcd_pod(&pod_from_yaml(text)?).map(|pod| pod.process.config)
}

/// Parses a file of the directory. Returns `None` if it is unrelated to etcd or the kubelet ignores it.
pub(crate) fn parse(name: &str, text: &str) -> Option<ManifestFile> {
    // The kubelet skips only hidden files (kubernetes pkg/kubelet/config/file_linux.go).
    if name.starts_with('.') {
        return None;
    }
    if let Some(config) = etcd_config(text) {
        return Some(ManifestFile {
            name: name.to_owned(),
            data_dir: data_dir_on_node(text, &config),
            config: Some(config),
            problem: None,
        });
    }
    // The file defines no etcd pod. That is a problem only if its name suggests that it should.
    if !name.starts_with("etcd") {
        return None;
    }
    let problem = match base::yaml::parse(text) {
        // Other files may define other pods, such as a backup, but etcd.yaml must define etcd.
        Ok(value) if name != "etcd.yaml" && is_pod(&value) => return None,
        Ok(value) if value.is_null() => "it is empty".to_owned(),
        Ok(_) => "it does not define a pod with an etcd container".to_owned(),
        Err(error) => {
            let message = error.to_string();
            message.lines().next().unwrap_or_default().to_owned()
        }
    };
    Some(ManifestFile {
        name: name.to_owned(),
        problem: Some(problem),
        ..ManifestFile::default()
    })
}

fn data_dir_on_node(manifest: &str, config: &EtcdConfig) -> Option<String> {
    let definition = kubernetes::model::pod_definition(&kubernetes::pod_from_yaml(manifest)?)?;
    definition.paths.on_node(config.get("data-dir")?).ok()
}

fn is_pod(value: &serde_json::Value) -> bool {
    let containers = value["spec"]["containers"].as_array();
    value["kind"] == "Pod" && containers.is_some_and(|containers| !containers.is_empty())
}

/// Reads etcd's manifests, including broken ones. Returns `None` if `directory` cannot be listed.
pub async fn load(machine: &dyn Machine, directory: &str) -> Option<ManifestFolder> {
    let read = |name: String| async move {
        let path = format!("{directory}/{name}");
        if !machine.metadata(&path).await.ok()?.is_file() {
            return None;
        }
        match machine.read_text(&path).await {
            Ok(text) => parse(&name, &text),
            // The kubelet skips it too.
            Err(error) if error.kind() == std::io::ErrorKind::FileTooLarge => None,
            Err(error) => name.starts_with("etcd").then(|| ManifestFile {
                name,
                problem: Some(error.to_string()),
                ..ManifestFile::default()
            }),
        }
    };
    let files = join_all(machine.list(directory).await.ok()?.into_iter().map(read)).await;
    Some(ManifestFolder {
        node: None,
        path: directory.to_owned(),
        files: files.into_iter().flatten().collect(),
    })
}
