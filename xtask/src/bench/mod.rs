// SPDX-License-Identifier: Apache-2.0

//! `cargo xtask bench`: measures a plugin and its peer in the same run.
//!
//! Each benchmark is one module with a function `run`, and `harness` has what they share.

mod backup;
mod by_hand;
mod db;
mod diff;
mod fleet;
mod harness;
mod health;
mod inspect;
mod kubeadm;
mod logs;
mod maintenance;
mod outage;
mod preflight;
mod recover;
mod replace;
mod salvage;
mod sample_logs;
mod service;
mod ssh;
mod top;
mod undelete;
mod undelete_files;
mod vpn;

use std::process::ExitCode;

use base::error::ShownError;
use clap::Subcommand;
use cli::output::Printer;

use harness::{Options, Size, Sizes};

/// What can be measured.
#[derive(Debug, Subcommand)]
pub enum Bench {
    /// Checking a database, beside `etcdutl snapshot status`
    Db(Sizes),
    /// Comparing two snapshots with a million keys, beside `etcdutl snapshot status` of both
    Diff(Size),
    /// Finding a namespace in 1 GB beside `etcdutl snapshot restore`, and creating its 5,000 objects beside `kubectl create`
    Undelete(Size),
    /// Searching 1 GB and five log files for a deleted namespace, beside `etcdctl snapshot save`
    UndeleteFiles(Size),
    /// `kubectl etcd-health top` beside `etcdctl snapshot save` and `etcdutl snapshot status`
    Top(Size),
    /// Diagnosing a saved log, beside ripgrep
    Logs(Size),
    /// `kubectl etcd-replace snapshot --keep` beside `etcdctl snapshot save`
    Backup(Sizes),
    /// `kubectl etcd-replace defrag` beside `etcdctl defrag`
    Maintenance(Size),
    /// docker-inspect-run, beside a bare API call, runlike, docker-autocompose and runlikers
    Inspect(Options),
    /// `kubectl etcd-health` beside etcdctl's calls; start-up and sizes
    Health(Options),
    /// `kubectl etcd-health --ssh` beside one `ssh NODE sudo etcdctl endpoint status`
    Ssh(Options),
    /// `kubectl etcd-health` without a quorum and with a dead machine, and the repairs of such outages
    Outage(Options),
    /// Health, `node`, `recover` and `top` over a slow link, beside one `ssh NODE sudo etcdctl`
    Vpn {
        #[command(flatten)]
        size: Size,
        /// Measure health with only a kubeconfig instead, beside `kubectl get pods`
        #[arg(long)]
        kubeadm: bool,
    },
    /// `kubectl etcd-health preflight` for one member, beside `etcdctl snapshot save` on its node
    Preflight(Size),
    /// `kubectl etcd-replace recover` beside `etcdutl snapshot restore` and two joins
    Recover(Size),
    /// `kubectl etcd-replace salvage` beside `etcdutl defrag`
    Salvage(Sizes),
    /// Replacing a systemd member over ssh, beside the same steps in a script
    Service(Size),
    /// `kubectl etcd-replace node` beside the same steps as etcdctl's and docker's commands
    Replace(Sizes),
    /// `kubectl etcd-health --all-contexts` beside a shell loop over single checks
    Fleet(Options),
    /// Health, a replacement and a recovery on kubeadm, compared with kubectl exec and a script
    Kubeadm(Options),
}

impl Bench {
    /// Runs it. The numbers are the default sizes in megabytes.
    pub fn run(self, printer: Printer) -> Result<ExitCode, ShownError> {
        match self {
            Self::Db(sizes) => sizes.measure(printer, &[100, 1000, 4000], db::run),
            Self::Diff(size) => size.measure(printer, 1000, diff::run),
            Self::Undelete(size) => size.measure(printer, 1000, undelete::run),
            Self::UndeleteFiles(size) => size.measure(printer, 1000, undelete_files::run),
            Self::Top(size) => size.measure(printer, 1000, top::run),
            Self::Logs(size) => size.measure(printer, 200, logs::run),
            Self::Backup(sizes) => sizes.measure(printer, &[100, 1000], backup::run),
            Self::Maintenance(size) => size.measure(printer, 1000, maintenance::run),
            Self::Inspect(options) => options.measure(printer, inspect::run),
            Self::Health(options) => options.measure(printer, health::run),
            Self::Ssh(options) => options.measure(printer, ssh::run),
            Self::Outage(options) => options.measure(printer, outage::run),
            Self::Vpn { size, kubeadm } if kubeadm => size.options.measure(printer, vpn::kubeadm),
            Self::Vpn { size, .. } => size.measure(printer, 200, vpn::run),
            Self::Preflight(size) => size.measure(printer, 1000, preflight::run),
            Self::Recover(size) => size.measure(printer, 1000, recover::run),
            Self::Salvage(sizes) => sizes.measure(printer, &[100, 1000], salvage::run),
            Self::Service(size) => size.measure(printer, 100, service::run),
            Self::Replace(sizes) => sizes.measure(printer, &[100, 1000], replace::run),
            Self::Fleet(options) => options.measure(printer, fleet::run),
            Self::Kubeadm(options) => options.measure(printer, kubeadm::run),
        }
    }
}
