// SPDX-License-Identifier: Apache-2.0

//! Parses etcd's static pod manifest, and maps the paths in its container to paths on the node.

use k8s_openapi::api::core::v1::{Container, Pod};
use kubernetes::{EtcdPod, etcd_pod, pod_from_yaml};
use model::EtcdConfig;

use crate::command_line::CommandLine;
use crate::data::DataPaths;
use crate::paths::{file_name, is_at_or_below};

#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// The file's content. Empty if the pod was read from the Kubernetes API.
    pub text: String,
    pod: Pod,
    etcd: EtcdPod,
}

/// The paths of etcd's files on the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPaths {
    pub data: DataPaths,
    /// The directories that a helper pod must mount.
    pub mount_dirs: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("\"{path}\" is not in a directory of the node that the pod mounts")]
pub struct NotOnHostPath {
    pub path: String,
}

impl Manifest {
    /// Returns `None` unless the text defines a pod that runs etcd.
    pub fn parse(text: &str) -> Option<Self> {
        Self::from_pod(pod_from_yaml(text)?, text.to_owned())
    }

    pub fn from_pod(pod: Pod, text: String) -> Option<Self> {
        let etcd = etcd_pod(&pod)?;
        Some(Self { text, pod, etcd })
    }

    pub fn etcd(&self) -> &EtcdPod {
        &self.etcd
    }

    pub fn config(&self) -> &EtcdConfig {
        &self.etcd.process.config
    }

    pub fn image(&self) -> Option<&str> {
        self.etcd.process.image.as_deref()
    }

    pub fn command_line(&self) -> CommandLine {
        let container = self.container().cloned().unwrap_or_default();
        let variables = container.env.into_iter().flatten();
        let environment = variables.filter_map(|var| Some(format!("{}={}", var.name, var.value?)));
        CommandLine {
            entrypoint: container.command.unwrap_or_default(),
            command: container.args.unwrap_or_default(),
            environment: environment.collect(),
        }
    }

    pub fn memory_limit_bytes(&self) -> Option<u64> {
        let limits = self.container()?.resources.as_ref()?.limits.as_ref()?;
        diagnosis::quota::parse_size(&limits.get("memory")?.0)
    }

    pub fn container_name(&self) -> &str {
        &self.etcd.container
    }

    pub fn etcd_binary(&self) -> String {
        let words = self.command_line();
        let mut all = words.entrypoint.iter().chain(&words.command);
        all.find(|word| file_name(word) == "etcd")
            .cloned()
            .unwrap_or_else(|| "etcd".to_owned())
    }

    /// Maps etcd's paths to the node. Fails if the data is not on a hostPath volume.
    pub fn host_paths(&self) -> Result<HostPaths, NotOnHostPath> {
        let folder = self.container().and_then(|c| c.working_dir.clone());
        let in_container = DataPaths::from_config(self.config(), folder.as_deref().unwrap_or("/"));
        let required = |path: String| self.host_path(&path).ok_or(NotOnHostPath { path });
        // A TLS file that is not on a hostPath volume cannot be checked, which is not an obstacle.
        let certificates = in_container.certificates.into_iter();
        let certificates =
            certificates.filter_map(|(setting, path)| Some((setting, self.host_path(&path)?)));
        let tls_files = in_container.tls_files.iter();
        let paths = DataPaths {
            data_dir: required(in_container.data_dir)?,
            wal_dir: in_container.wal_dir.map(required).transpose()?,
            certificates: certificates.collect(),
            tls_files: tls_files.filter_map(|path| self.host_path(path)).collect(),
            ..DataPaths::default()
        };
        let mut folders = vec![paths.data_dir.clone()];
        // Renaming a separate WAL directory needs its parent.
        folders.extend(paths.wal_parent());
        let certificates = paths.certificates.iter().map(|(_, path)| path);
        let files = certificates.chain(&paths.tls_files);
        folders.extend(files.filter_map(|path| Some(path.rsplit_once('/')?.0.to_owned())));
        folders.sort();
        folders.dedup();
        Ok(HostPaths {
            data: paths,
            mount_dirs: folders,
        })
    }

    /// Converts a path in the container to the path on the node, if it is on a hostPath volume.
    fn host_path(&self, path: &str) -> Option<String> {
        let mounts = self.container()?.volume_mounts.as_ref()?;
        // Use the innermost mount. A `subPathExpr` depends on the pod's variables, so it is not supported.
        let mount = mounts
            .iter()
            .filter(|mount| is_at_or_below(path, &mount.mount_path))
            .max_by_key(|mount| mount.mount_path.len())
            .filter(|mount| mount.sub_path_expr.is_none())?;
        let spec = self.pod.spec.as_ref()?;
        let volume = spec.volumes.iter().flatten().find(|v| v.name == mount.name);
        let host = volume?.host_path.as_ref()?;
        let rest = path
            .strip_prefix(mount.mount_path.trim_end_matches('/'))
            .unwrap_or_default();
        let sub = mount.sub_path.as_deref().unwrap_or_default();
        let mut node_path = host.path.trim_end_matches('/').to_owned();
        if !sub.is_empty() {
            node_path.push('/');
            node_path.push_str(sub.trim_matches('/'));
        }
        node_path.push_str(rest);
        (!node_path.is_empty()).then_some(node_path)
    }

    fn container(&self) -> Option<&Container> {
        let containers = &self.pod.spec.as_ref()?.containers;
        containers.iter().find(|c| c.name == self.etcd.container)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_found_on_the_node_through_the_pods_volumes() {
        let text = "kind: Pod\nmetadata: {name: etcd, namespace: kube-system}\nspec:\n  containers:\n  \
                    - name: etcd\n    command: [etcd, --name=a, --data-dir=/d/etcd, --wal-dir=/wal, --cert-file=/d/a.crt, --peer-cert-file=/b.crt, --peer-key-file=/d/b.key]\n    \
                    volumeMounts:\n    - {mountPath: /d, name: data}\n    - {mountPath: /wal, name: wal}\n  \
                    volumes:\n  - {name: data, hostPath: {path: /srv}}\n  - {name: wal, hostPath: {path: /fast/wal}}\n";
        let manifest = Manifest::parse(text).unwrap();
        let host_paths = manifest.host_paths().unwrap();
        assert_eq!(host_paths.data.member_dir(), "/srv/etcd/member");
        assert_eq!(host_paths.data.wal(), "/fast/wal");
        // A file in the image has no path on the node.
        let certificate = ("cert-file".to_owned(), "/srv/a.crt".to_owned());
        assert_eq!(host_paths.data.certificates, [certificate]);
        assert_eq!(host_paths.data.tls_files, ["/srv/b.key"]);
        assert_eq!(host_paths.mount_dirs, ["/fast", "/srv", "/srv/etcd"]);
        assert_eq!(manifest.etcd_binary(), "etcd");

        let volatile = text.replace("hostPath: {path: /srv}", "emptyDir: {}");
        let error = Manifest::parse(&volatile)
            .unwrap()
            .host_paths()
            .unwrap_err();
        assert_eq!(error.path, "/d/etcd");
        assert_eq!(Manifest::parse("kind: Pod\n"), None);
    }
}
