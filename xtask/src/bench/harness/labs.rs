// SPDX-License-Identifier: Apache-2.0

//! The clusters of the benchmarks, and the etcd tools that several of them use.

use std::path::{Path, PathBuf};
use std::time::Duration;

use lab::setup::EtcdBinaries;
use lab::{Lab, LabSpec, PATIENCE, Run, ServiceLab, Style, User, require, until};

use super::{Cost, Harness, Outcome};

/// etcd reads the whole of a large database before it answers.
pub const LARGE_PATIENCE: Duration = Duration::from_secs(600);

/// Three members in Docker, without an API server.
pub fn docker(bench: &mut Harness, etcd: &str) -> Outcome<Lab> {
    start(bench, LabSpec::named("bench").without_api().etcd(etcd)?)
}

/// Starts a lab that ends with this process.
pub fn start(bench: &mut Harness, spec: LabSpec) -> Outcome<Lab> {
    let lab = Lab::temporary(spec)?;
    let mut user = user_in(&lab.folder())?;
    if lab.spec().api {
        user = user.env("KUBECONFIG", lab.kubeconfig());
    }
    bench.user = user;
    Ok(lab)
}

/// Three members under systemd.
pub fn systemd(bench: &mut Harness) -> Outcome<ServiceLab> {
    let lab = ServiceLab::up("bench", &[Style::Etcdadm; 3])?;
    bench.user = user_in(&lab.directory())?;
    Ok(lab)
}

/// A user whose `ssh` logs in to the nodes of the lab in this directory.
fn user_in(lab: &Path) -> Outcome<User> {
    let mut user = User::default().path_first(&lab.join("bin"));
    // Snapshots must go to a disk, and the usual temporary directory may be in memory.
    user.home = tempfile::tempdir_in(lab)?;
    Ok(user)
}

/// The flags for direct access. `tls` is the CA, a client certificate and its key.
pub fn direct(endpoints: &str, tls: &[PathBuf; 3]) -> String {
    let [ca, cert, key] = tls.each_ref().map(|file| file.display());
    format!("--endpoints={endpoints} --cacert={ca} --cert={cert} --key={key}")
}

pub fn client_files(lab: &Lab) -> [PathBuf; 3] {
    [lab.ca(), lab.client_cert(), lab.client_key()]
}

pub fn etcdutl(release: &str) -> Outcome<PathBuf> {
    let etcdutl = EtcdBinaries::of(&release.parse()?)?.etcdutl;
    Ok(etcdutl.ok_or_else(|| format!("etcd {release} has no etcdutl"))?)
}

/// Gives an etcdctl command the time for a large database.
pub fn patient(etcdctl: Run) -> Run {
    etcdctl.arg("--command-timeout=10m").within(LARGE_PATIENCE)
}

/// Times `etcdctl snapshot save`.
pub fn save(etcdctl: Run, file: &Path) -> Outcome<Cost> {
    super::time(|| Ok(patient(etcdctl).args(["snapshot", "save"]).arg(file).ok()?))
}

/// The last member takes an election timeout to notice that it is alone.
pub fn wait_for_no_leader(etcdctl: impl Fn() -> Run) -> lab::Result<()> {
    until("the loss of the leader", PATIENCE, || {
        let status = etcdctl().args(["endpoint", "status", "-wjson"]).attempt()?;
        require(status.contains("no leader"), status)
    })
}
