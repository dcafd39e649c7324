// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask bench`: measures, side by side in one run.

mod by_hand;
mod db;
mod diff;
mod filler;
mod fleet;
mod health;
mod inspect;
mod kubeadm;
mod logs;
mod maintenance;
mod memory;
mod outage;
mod outage_repairs;
mod preflight;
mod recover;
mod replace;
mod salvage;
mod service;
mod ssh;
mod startup;
mod times;
mod top;
mod undelete;
mod undelete_files;
mod vpn;

use base::error::ShownError;
use clap::Subcommand;
use cli::output::Printer;

/// What can be measured.
#[derive(Debug, Subcommand)]
pub enum Bench {
    /// Checking a database, beside `etcdutl snapshot status`
    Db(db::BenchDb),
    /// Comparing two snapshots with a million keys, beside `etcdutl snapshot status` of both
    Diff,
    /// Finding a namespace in 1 GB beside `etcdutl snapshot restore`, and creating its 5,000 objects beside `kubectl create`
    Undelete,
    /// Searching 1 GB and five log files for a deleted namespace, beside `etcdctl snapshot save`
    UndeleteFiles,
    /// `kubectl etcd-health top` beside `etcdctl snapshot save` and `etcdutl snapshot status`
    Top(top::BenchTop),
    /// Diagnosing a saved log, beside ripgrep
    Logs(logs::BenchLogs),
    /// `kubectl etcd-replace snapshot` and `defrag` beside etcdctl's commands
    Maintenance(maintenance::BenchMaintenance),
    /// docker-inspect-run, beside a bare API call, runlike, docker-autocompose and runlikers
    Inspect(inspect::BenchInspect),
    /// `kubectl etcd-health` beside etcdctl's calls; start-up and sizes
    Health(health::BenchHealth),
    /// `kubectl etcd-health --ssh` beside one `ssh NODE sudo etcdctl endpoint status`
    Ssh,
    /// `kubectl etcd-health` without a quorum and with a dead machine, and the repairs of such outages
    Outage,
    /// Health, `node`, `recover` and `top` over a slow link, beside one `ssh NODE sudo etcdctl`
    Vpn(vpn::BenchVpn),
    /// `kubectl etcd-health preflight` for one member, beside `etcdctl snapshot save` on its node
    Preflight(preflight::BenchPreflight),
    /// `kubectl etcd-replace recover` beside `etcdutl snapshot restore` and two joins
    Recover(recover::BenchRecover),
    /// `kubectl etcd-replace salvage` beside `etcdutl defrag`
    Salvage(salvage::BenchSalvage),
    /// Replacing a systemd member over ssh, beside the same steps in a script
    Service(service::BenchService),
    /// `kubectl etcd-replace node` beside the same steps as etcdctl's and docker's commands
    Replace(replace::BenchReplace),
    /// `kubectl etcd-health --all-contexts` beside a shell loop over single checks
    Fleet,
    /// Health, a replacement and a recovery on kubeadm, compared with kubectl exec and a script
    Kubeadm(kubeadm::BenchKubeadm),
}

impl Bench {
    /// Runs it.
    pub fn run(self, printer: Printer) -> Result<std::process::ExitCode, ShownError> {
        match self {
            Self::Db(db) => db.run(printer),
            Self::Diff => diff::run(printer),
            Self::Undelete => undelete::run(printer),
            Self::UndeleteFiles => undelete_files::run(printer),
            Self::Top(top) => top.run(printer),
            Self::Logs(logs) => logs.run(printer),
            Self::Maintenance(maintenance) => maintenance.run(printer),
            Self::Inspect(inspect) => inspect.run(printer),
            Self::Health(health) => health.run(printer),
            Self::Service(service) => service.run(printer),
            Self::Outage => outage::run(printer),
            Self::Vpn(vpn) => vpn.run(printer),
            Self::Ssh => ssh::run(printer),
            Self::Preflight(preflight) => preflight.run(printer),
            Self::Recover(recover) => recover.run(printer),
            Self::Salvage(salvage) => salvage.run(printer),
            Self::Replace(replace) => replace.run(printer),
            Self::Fleet => fleet::run(printer),
            Self::Kubeadm(kubeadm) => kubeadm.run(printer),
        }
    }
}
