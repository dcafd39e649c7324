// SPDX-License-Identifier: Apache-2.0

//! The instructions that `salvage` prints for restoring the snapshot that it wrote. It has not observed a
//! cluster, so the distribution is inferred from the data directory's path.

use base::plugin::Plugin;
use base::shell::quote;
use model::Distribution;
use planner::{Need, Remedy};

use super::rancher::reset::restore_steps;

/// Returns the restore steps. `path` must be absolute, because RKE2 and k3s change directory.
pub fn restore_snapshot(distribution: Option<Distribution>, path: &str) -> Remedy {
    let file = quote(path);
    match distribution {
        Some(owner @ (Distribution::K3s | Distribution::Rke2)) => {
            let steps = (1..)
                .zip(restore_steps(owner, path))
                .map(|(number, step)| format!("\n{number}. {step}"));
            Remedy::new(
                Need::Quorum,
                [],
                format!(
                    "{}\nRestore it as follows.{}",
                    planner::untested_on(owner.name()),
                    steps.collect::<String>()
                ),
                [],
            )
        }
        // These are the settings of `pkg/backup/etcd_unix.go` in k0s.
        Some(Distribution::K0s) => Remedy::new(
            Need::Quorum,
            [],
            "k0s itself restores only a whole backup archive. Instead, stop k0s on every controller, and move \
             /var/lib/k0s/etcd aside. Run this command on one controller with its peer ADDRESS, and give the new \
             directory the owner of the old one. Then start that controller, and join the others again. \
             We have not run these steps on k0s.",
            [format!("sudo etcdutl snapshot restore {file} --data-dir /var/lib/k0s/etcd --name \"$(hostname)\" \
                 --initial-cluster \"$(hostname)=https://ADDRESS:2380\" --initial-advertise-peer-urls https://ADDRESS:2380").into()],
        ),
        _ => Remedy::new(
            Need::Quorum,
            [],
            "The directory does not show which distribution it belongs to. Any restore command for etcd snapshots \
             accepts the file. With kubeadm, RKE1 or systemd, this command shows the plan for the restore.",
            [Plugin::Replace
                .line(&format!(
                    "recover --dry-run --snapshot {file} --ssh USER@NODE"
                ))
                .into()],
        ),
    }
}
