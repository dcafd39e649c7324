// SPDX-License-Identifier: Apache-2.0
//! Loads the user's snapshot into a rehearsal's cluster before its members start.

use std::path::Path;

use base::error::Explain as _;
use docker_client::Engine;

use super::error::RehearsalError;
use super::one_shot::{ContainerOutput, run_once};
use super::request::{initial_cluster, initial_cluster_token, peer_url};
use super::tar_file::TAR_TRANSFER_TIMEOUT;
use super::{names, request, tar_file};

const SNAPSHOT_FILE: &str = "snapshot.db";

/// Restores a snapshot into every member's empty volume, with the image's etcdutl or etcdctl.
pub async fn restore(
    engine: &Engine,
    id: &str,
    image: &str,
    member_count: usize,
    snapshot: &Path,
) -> Result<(), RehearsalError> {
    let snapshot_error = |why: String| RehearsalError::Snapshot {
        path: snapshot.display().to_string(),
        why,
    };
    let unpacked = archive::TemporarySnapshot::unpack(snapshot).map_err(|error| {
        let hint = error.hint().map(|hint| format!(". {hint}"));
        snapshot_error(format!("{}{}", error.problem, hint.unwrap_or_default()))
    })?;
    let snapshot = unpacked.as_ref().map_or(snapshot, |file| file.path());
    let volume = names::snapshot_volume(id);
    engine.create_volume(&volume, (names::LABEL, id)).await?;
    let snapshot_mount = request::mount(&volume, request::SNAPSHOT_MOUNT_POINT);
    for number in 1..=member_count {
        let name = names::member(id, number);
        let mounts = [
            snapshot_mount.clone(),
            request::mount(&name, request::DATA_MOUNT_POINT),
        ];
        let mut output = ContainerOutput::default();
        // etcd 3.5 added etcdutl, and 3.6 removed etcdctl's restore (etcd CHANGELOG-3.5, 3.6).
        for program in ["etcdutl", "etcdctl"] {
            let command = vec![
                program.to_owned(),
                "snapshot".to_owned(),
                "restore".to_owned(),
                format!("{}/{SNAPSHOT_FILE}", request::SNAPSHOT_MOUNT_POINT),
                format!("--name={}", names::member(id, number)),
                format!("--data-dir={}", request::DATA_DIR),
                format!("--initial-cluster={}", initial_cluster(id, member_count)),
                format!("--initial-cluster-token={}", initial_cluster_token(id)),
                format!("--initial-advertise-peer-urls={}", peer_url(id, number)),
            ];
            let command: Vec<&str> = command.iter().map(String::as_str).collect();
            let body = request::one_shot(id, image, &command, &mounts);
            // All containers share the snapshot's volume, so only the first one uploads it.
            let needs_upload = number == 1 && program == "etcdutl";
            let result = run_once(engine, &body, TAR_TRANSFER_TIMEOUT, async |container| {
                if !needs_upload {
                    return Ok(());
                }
                let tar = tar_file::stream_file(snapshot, SNAPSHOT_FILE)
                    .map_err(|e| snapshot_error(e.to_string()))?;
                let directory = request::SNAPSHOT_MOUNT_POINT;
                let upload =
                    engine.put_archive_stream(container, directory, tar, TAR_TRANSFER_TIMEOUT);
                // An `Engine` error would be mistaken below for a missing etcdutl.
                upload
                    .await
                    .map_err(|error| snapshot_error(format!("the upload failed: {error}")))
            })
            .await;
            match result {
                Ok(new_output) => output = new_output,
                // The image has no etcdutl, so the container failed to start.
                Err(RehearsalError::Engine(_)) if program == "etcdutl" => continue,
                Err(error) => return Err(error),
            }
            // An init process reports a missing binary with code 127. Any other result is final.
            if output.code != 127 {
                break;
            }
        }
        if output.code != 0 {
            let mut lines = output.text.lines().map(str::trim);
            let line = lines.rfind(|line| !line.is_empty());
            return Err(snapshot_error(
                line.unwrap_or("no error message").to_owned(),
            ));
        }
    }
    engine.remove_volume(&volume).await?;
    Ok(())
}
