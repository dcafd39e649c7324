// SPDX-License-Identifier: Apache-2.0

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use lab::Leash;
use sha2::{Digest as _, Sha256};
use tokio::net::UnixStream;
use tonic::Request;
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

use crate::cri::messages::{
    Container, ContainerMetadata, Create, Id, Image, LinuxPod, Namespaces, OF_THE_NODE, Pod,
    PodMetadata, RunPod, Security,
};

const IMAGE: &str = "docker.io/kubectl-etcd-lab/pause:1";

/// A containerd of one's own, with its interface for kubelets.
pub struct Containerd {
    folder: tempfile::TempDir,
    _process: Leash,
}

impl Containerd {
    /// Starts it and gives it an image.
    pub fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        let runc = root.join("runc");
        lab::write_runc(&runc).unwrap();
        let config = format!(
            "version = 2\nroot = \"{0}/root\"\nstate = \"{0}/state\"\n\
             [grpc]\naddress = \"{0}/containerd.sock\"\n\
             [plugins.\"io.containerd.grpc.v1.cri\"]\nsandbox_image = \"{IMAGE}\"\n\
             [plugins.\"io.containerd.grpc.v1.cri\".containerd]\nsnapshotter = \"native\"\n\
             [plugins.\"io.containerd.grpc.v1.cri\".containerd.runtimes.runc]\n\
             runtime_type = \"io.containerd.runc.v2\"\n\
             [plugins.\"io.containerd.grpc.v1.cri\".containerd.runtimes.runc.options]\n\
             BinaryName = \"{1}\"\n",
            root.display(),
            runc.display()
        );
        let file = root.join("config.toml");
        fs::write(&file, config).unwrap();
        let log = fs::File::create(root.join("log")).unwrap();
        let process = Command::new("containerd")
            .arg("--config")
            .arg(&file)
            .stdout(Stdio::null())
            .stderr(log)
            .spawn();
        let containerd = Self {
            _process: Leash::from(process.unwrap()),
            folder,
        };
        lab::eventually("containerd's answer", || containerd.ctr(&["images", "ls"]));
        let archive = image_archive(containerd.folder.path());
        let archive = archive.to_str().unwrap();
        containerd.ctr(&["images", "import", archive]).unwrap();
        containerd
    }

    /// Where it listens.
    pub fn socket(&self) -> PathBuf {
        self.folder.path().join("containerd.sock")
    }

    /// Starts a pod with one container of these labels, and returns the container's id.
    pub async fn run(&self, labels: &[(&str, &str)]) -> String {
        let pod = Pod {
            metadata: Some(PodMetadata {
                name: "etcd-n1".to_owned(),
                uid: "1".to_owned(),
                namespace: "kube-system".to_owned(),
            }),
            linux: Some(LinuxPod {
                security: Some(Security {
                    namespaces: Some(Namespaces {
                        network: OF_THE_NODE,
                    }),
                }),
            }),
        };
        let config = Some(pod.clone());
        let Id { id } = self.call("RunPodSandbox", RunPod { config }).await;
        let label = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let container = Container {
            metadata: Some(ContainerMetadata {
                name: "etcd".to_owned(),
            }),
            image: Some(Image {
                image: IMAGE.to_owned(),
            }),
            labels: labels.iter().map(label).collect(),
        };
        let create = Create {
            pod: id,
            container: Some(container),
            config: Some(pod),
        };
        let created: Id = self.call("CreateContainer", create).await;
        let _: Id = self.call("StartContainer", created.clone()).await;
        created.id
    }

    /// Ends a container.
    pub async fn stop(&self, id: &str) {
        let id = id.to_owned();
        let _: Id = self.call("StopContainer", Id { id }).await;
    }

    async fn call<Q, A>(&self, name: &str, request: Q) -> A
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        let socket = self.socket();
        let connector = tower::service_fn(move |_: http::Uri| {
            let socket = socket.clone();
            async move { Ok::<_, io::Error>(TokioIo::new(UnixStream::connect(socket).await?)) }
        });
        let target = Endpoint::from_static("http://localhost");
        let mut grpc = Grpc::new(target.connect_with_connector(connector).await.unwrap());
        grpc.ready().await.unwrap();
        let path = format!("/runtime.v1.RuntimeService/{name}");
        let path = PathAndQuery::from_maybe_shared(path).unwrap();
        let codec = ProstCodec::<Q, A>::default();
        let answer = grpc.unary(Request::new(request), path, codec).await;
        answer
            .unwrap_or_else(|status| panic!("{name}: {status}"))
            .into_inner()
    }

    /// Its own client, in the namespace of kubelets.
    fn ctr(&self, words: &[&str]) -> Result<String, String> {
        let output = Command::new("ctr")
            .arg("--address")
            .arg(self.socket())
            .args(["--namespace", "k8s.io"])
            .args(words)
            .output()
            .unwrap();
        if output.status.success() {
            Ok(String::from_utf8(output.stdout).unwrap())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    }
}

/// What runs in it would outlive it.
impl Drop for Containerd {
    fn drop(&mut self) {
        for id in self.ctr(&["tasks", "ls", "-q"]).unwrap_or_default().lines() {
            let _ = self.ctr(&["tasks", "rm", "--force", id]);
        }
    }
}

/// The image of a program that waits, as `docker save` writes one.
fn image_archive(folder: &Path) -> PathBuf {
    let layer = fs::read(lab::pause_tar().unwrap()).unwrap();
    let digest = Sha256::digest(&layer);
    let digest: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    let config = format!(
        r#"{{"architecture":"{}","os":"linux","config":{{"Entrypoint":["/pause"],"Env":["PATH=/bin"]}},
            "rootfs":{{"type":"layers","diff_ids":["sha256:{digest}"]}}}}"#,
        if cfg!(target_arch = "aarch64") {
            "arm64"
        } else {
            "amd64"
        },
    );
    let manifest =
        format!(r#"[{{"Config":"config.json","RepoTags":["{IMAGE}"],"Layers":["layer.tar"]}}]"#);
    let files = [
        ("layer.tar", layer),
        ("config.json", config.into_bytes()),
        ("manifest.json", manifest.into_bytes()),
    ];
    for (name, bytes) in &files {
        fs::write(folder.join(name), bytes).unwrap();
    }
    let archive = folder.join("image.tar");
    let tar = Command::new("tar")
        .arg("-C")
        .arg(folder)
        .arg("-cf")
        .arg(&archive)
        .args(files.iter().map(|(name, _)| name))
        .status();
    assert!(tar.unwrap().success());
    archive
}
