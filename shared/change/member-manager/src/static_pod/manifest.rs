// SPDX-License-Identifier: Apache-2.0

//! Parses etcd's static pod manifest, and maps the paths in its container to paths on the node.

use k8s_openapi::api::core::v1::{Container, Pod};
use kubernetes::{EtcdPod, etcd_pod, pod_from_yaml};
use model::{EtcdConfig, Unmapped};

use crate::command_line::CommandLine;
use crate::data::DataPaths;
use crate::paths::file_name;

#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// The file's content. Empty if the pod was read from the Kubernetes API.
    pub text: String,
    pod: Pod,
    etcd: EtcdPod,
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

    pub fn etcd_binary(&self) -> String {
        let words = self.command_line();
        let mut all = words.entrypoint.iter().chain(&words.command);
        all.find(|word| file_name(word) == "etcd")
            .cloned()
            .unwrap_or_else(|| "etcd".to_owned())
    }

    /// Fails if the data is not on a hostPath volume.
    pub fn data_paths(&self) -> Result<DataPaths, Unmapped> {
        let container = self.container().cloned().unwrap_or_default();
        let paths = kubernetes::model::container_paths(&self.pod, &container);
        let seen = DataPaths::from_config(
            self.config(),
            container.working_dir.as_deref().unwrap_or("/"),
        );
        // A TLS file that is not on a hostPath volume cannot be checked, which is not an obstacle.
        let certificates = seen.certificates.into_iter();
        let certificates =
            certificates.filter_map(|(setting, path)| Some((setting, paths.on_node(&path).ok()?)));
        Ok(DataPaths {
            data_dir: paths.on_node(&seen.data_dir)?,
            wal_dir: seen.wal_dir.map(|it| paths.on_node(&it)).transpose()?,
            certificates: certificates.collect(),
            tls_files: seen
                .tls_files
                .iter()
                .flat_map(|it| paths.on_node(it))
                .collect(),
            ..DataPaths::default()
        })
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
        let paths = manifest.data_paths().unwrap();
        assert_eq!(paths.member_dir(), "/srv/etcd/member");
        assert_eq!(paths.wal(), "/fast/wal");
        // A file in the image has no path on the node.
        let certificate = ("cert-file".to_owned(), "/srv/a.crt".to_owned());
        assert_eq!(paths.certificates, [certificate]);
        assert_eq!(paths.tls_files, ["/srv/b.key"]);
        assert_eq!(paths.directories(), ["/fast", "/srv", "/srv/etcd"]);
        assert_eq!(manifest.etcd_binary(), "etcd");

        let volatile = text.replace("hostPath: {path: /srv}", "emptyDir: {}");
        let error = Manifest::parse(&volatile)
            .unwrap()
            .data_paths()
            .unwrap_err();
        assert_eq!(error, Unmapped::NotOnNode("/d/etcd".to_owned()));
        assert_eq!(Manifest::parse("kind: Pod\n"), None);
    }
}
