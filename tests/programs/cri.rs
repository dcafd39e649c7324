// SPDX-License-Identifier: Apache-2.0
//! A real containerd, asked whether a container runs.
#![cfg(target_os = "linux")]

mod containerd;
mod messages;

use std::path::Path;

use containerd::Containerd;
use machine::LocalMachine;

const ETCD: [(&str, &str); 2] = [
    ("io.kubernetes.pod.namespace", "kube-system"),
    ("io.kubernetes.container.name", "etcd"),
];

#[tokio::test]
async fn a_container_is_seen_while_it_runs_and_no_longer() {
    let containerd = Containerd::start();
    let socket = containerd.socket();
    assert_eq!(runs(&socket, &ETCD).await, Some(false));
    let container = containerd.run(&ETCD).await;
    assert_eq!(runs(&socket, &ETCD).await, Some(true));
    let other = [("io.kubernetes.container.name", "kube-apiserver")];
    assert_eq!(runs(&socket, &other).await, Some(false));
    containerd.stop(&container).await;
    assert_eq!(runs(&socket, &ETCD).await, Some(false));
}

#[tokio::test]
async fn where_no_runtime_listens_nothing_is_known() {
    assert_eq!(runs(Path::new("/nowhere.sock"), &ETCD).await, None);
}

async fn runs(socket: &Path, labels: &[(&str, &str)]) -> Option<bool> {
    machine::cri::is_running(
        &LocalMachine::new(Default::default()),
        socket.to_str()?,
        labels,
    )
    .await
}
