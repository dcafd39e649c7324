// SPDX-License-Identifier: Apache-2.0

//! The manual restore of RKE2 and k3s. One server restores a snapshot with `--cluster-reset`, and the others
//! join it with empty data.

use base::shell::quote;
use model::Distribution;
use planner::script::{bash, step};

pub const RESTORE_IN_RANCHER: &str = "Rancher provisioned these nodes and rewrites their \
    configuration, so do not reset the cluster by hand. Copy every data directory, then restore an \
    etcd snapshot from the cluster's page in Rancher. Writes made after that snapshot are lost";

/// The drop-in file that sets `server` during a join. It sorts after the usual files, and so overrides them.
pub const JOIN_CONFIG: &str = "zz-kubectl-etcd-join.yaml";
pub const ETCD_DATA_PATH: &str = "server/db/etcd";

/// The procedure for nodes whose settings are unknown.
pub fn restore_steps(distribution: Distribution, path_on_server: &str) -> Vec<String> {
    let (program, mut file) = (distribution.name().to_lowercase(), quote(path_on_server));
    let mut steps = vec![
        "If a node has `config.yaml.d/50-rancher.yaml`, restore a snapshot in Rancher instead."
            .to_owned(),
    ];
    // Some releases double the absolute path of a compressed snapshot (k3s-io/k3s#14526).
    if let Some(stem) = path_on_server.strip_suffix(".zip") {
        let archive = std::mem::replace(&mut file, quote(&format!("{stem}.unpacked")));
        let unpack = bash(&[format!(
            "umask 077; unzip -p {archive} > {file}.part; mv {file}.part {file}"
        )]);
        steps.push(step(
            "Unpack the snapshot on the server that will restore it:",
            [format!("sudo {unpack}")],
        ));
    }
    steps.extend([
        match distribution {
            Distribution::Rke2 => "Stop rke2 on every server with `rke2-killall.sh`, because etcd outlives the unit.".to_owned(),
            _ => format!("Stop {program} on every server."),
        },
        // The reset fails while `server` is set. If S3 is configured, it would look for the file there.
        format!("On one server, run `{program} server --cluster-reset --server= --etcd-s3=false \
             --cluster-reset-restore-path={file}` as root, with the other flags and variables of its unit. Then \
             start the unit."),
        format!("Join the other servers, one server at a time. First set `server` to the URL of the reset server and \
             configure the token, because a server without `server` creates a new, empty cluster. Then rename \
             `{ETCD_DATA_PATH}` in its data directory and start the unit.")]);
    steps
}
