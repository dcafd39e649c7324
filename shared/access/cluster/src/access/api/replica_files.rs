// SPDX-License-Identifier: Apache-2.0

//! Reads the files of a StatefulSet's pod whose start script hides why etcd does not run.

use std::time::Duration;

use etcd_files::FileCheck;
use kubernetes::stateful_set::connect_with_shell;
use kubernetes::{EtcdPod, KubeTarget};
use model::{FileSystem, LogContent, ProcessState};

use crate::access::source::machine::read_storage;
use crate::postmortem::check_on;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Leaves `pod` as it is if etcd runs, or if the files cannot be read.
pub(super) async fn attach(target: &KubeTarget, pod: &mut EtcdPod, helper: &[u8]) {
    let is_in_script = pod
        .process
        .log
        .value()
        .is_some_and(|log| !pod.launcher.has_reached_etcd(&log.lines));
    if pod.is_running() && pod.process.replica().is_some() && is_in_script {
        let _ = tokio::time::timeout(TIMEOUT, Box::pin(read(target, pod, helper))).await;
    }
}

async fn read(target: &KubeTarget, pod: &mut EtcdPod, helper: &[u8]) -> Option<()> {
    let machine = connect_with_shell(target, &pod.container_ref(), helper)
        .await
        .ok()?;
    let has_no_etcd = async || {
        machine
            .process_ids(&["etcd"])
            .await
            .ok()
            .filter(Vec::is_empty)
    };
    has_no_etcd().await?;
    let process = &mut pod.process;
    let data_dir = process.config.get("data-dir")?.to_owned();
    let wal_dir = process.config.urls("wal-dir").pop();
    let files = check_on(machine.as_ref(), &data_dir, wal_dir.as_deref()).await;
    let space = machine.space(&data_dir).await;
    machine.check_connection().ok()?;
    let mut storage = read_storage(machine.as_ref(), data_dir.clone(), wal_dir).await;
    if let Ok(machine::Space {
        free_bytes,
        total_bytes,
    }) = space
    {
        storage.file_system = Some(FileSystem {
            mount_point: data_dir,
            total_bytes,
            free_bytes,
            ..FileSystem::default()
        });
    }
    // Files that etcd changed meanwhile can look damaged.
    has_no_etcd().await?;
    let raft = storage.raft.as_ref();
    if matches!(files, Ok(FileCheck::Damaged(_)))
        || raft.is_some_and(|it| it.log == LogContent::Absent || it.is_database_missing)
    {
        (process.state, process.state_text) =
            (ProcessState::Exited, "Running without etcd".to_owned());
    }
    process.setup.files = Some(files.unwrap_or_else(FileCheck::NotChecked));
    process.host.get_or_insert_default().storage = Some(storage);
    Some(())
}
