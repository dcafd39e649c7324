// SPDX-License-Identifier: Apache-2.0

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

use super::listen;
use crate::error::{LabError, Result};
use crate::etcd::{CertificateFor, Pki};
use crate::files;
use crate::setup::{EtcdBinaries, EtcdRelease};
use crate::{Leash, PATIENCE, Run, until};

/// A real etcd cluster with mutual TLS. Its members are called m0, m1 and so on.
#[derive(Debug)]
pub struct EtcdProcesses {
    members: Vec<Member>,
    /// Further flags for the members that start from now on.
    pub flags: Vec<String>,
    binaries: EtcdBinaries,
    pki: Pki,
    directory: tempfile::TempDir,
}

#[derive(Debug)]
struct Member {
    client_url: String,
    peer_url: String,
    process: Option<Leash>,
}

impl EtcdProcesses {
    /// Starts a cluster and waits until every member is healthy.
    pub fn start(release: &EtcdRelease, size: usize) -> Result<Self> {
        Self::start_with(release, size, &[])
    }

    /// Starts a cluster with flags that are added to the usual ones, or override them.
    pub fn start_with(release: &EtcdRelease, size: usize, flags: &[&str]) -> Result<Self> {
        let directory =
            tempfile::tempdir().map_err(LabError::file("create", "a temporary directory"))?;
        let pki = Pki::make(directory.path(), "etcd-ca")?;
        pki.issue("client", &CertificateFor::client("client", None))?;
        let mut cluster = Self {
            members: Vec::new(),
            flags: flags.iter().map(|flag| (*flag).to_owned()).collect(),
            binaries: EtcdBinaries::of(release)?,
            pki,
            directory,
        };
        for _ in 0..size {
            cluster.prepare_member()?;
        }
        for index in 0..size {
            cluster.spawn(index, "new")?;
        }
        cluster.wait_healthy()?;
        Ok(cluster)
    }

    /// Chooses the addresses of one more member and returns its peer URL.
    pub fn prepare_member(&mut self) -> Result<String> {
        let index = self.members.len();
        // Outgoing connections use 127.0.0.1, so they cannot take a port that was chosen here.
        let [.., high, low] = std::process::id().to_be_bytes();
        let host = Ipv4Addr::new(127, high, low, 10 + index as u8);
        let (client, peer) = (listen(host)?, listen(host)?);
        let name = format!("m{index}");
        self.pki.issue(
            &name,
            &CertificateFor::server(&name, Vec::new(), vec![host, Ipv4Addr::LOCALHOST]),
        )?;
        let peer_url = format!("https://{}", peer.1);
        self.members.push(Member {
            client_url: format!("https://{}", client.1),
            peer_url: peer_url.clone(),
            process: None,
        });
        Ok(peer_url)
    }

    /// Starts a prepared member after it was added to the cluster.
    pub fn join(&mut self, index: usize) -> Result<()> {
        self.spawn(index, "existing")
    }

    fn spawn(&mut self, index: usize, state: &str) -> Result<()> {
        let peers = self.members.iter().enumerate();
        let peers: Vec<_> = peers
            .map(|(index, member)| format!("m{index}={}", member.peer_url))
            .collect();
        let (name, log) = (format!("m{index}"), self.log(index));
        let member = &mut self.members[index];
        let mut etcd = Command::new(&self.binaries.etcd);
        etcd.env_clear()
            .current_dir(self.directory.path())
            .args(["--name", &name, "--data-dir", &name])
            .args([
                "--initial-cluster",
                &peers.join(","),
                "--initial-cluster-state",
                state,
            ])
            .args([
                "--listen-client-urls",
                &member.client_url,
                "--advertise-client-urls",
                &member.client_url,
            ])
            .args([
                "--listen-peer-urls",
                &member.peer_url,
                "--initial-advertise-peer-urls",
                &member.peer_url,
            ])
            // A busy test machine must not cause elections.
            .args([
                "--unsafe-no-fsync",
                "--heartbeat-interval=300",
                "--election-timeout=3000",
            ])
            .stderr(File::create(&log).map_err(LabError::file("create", &log))?);
        for prefix in ["--", "--peer-"] {
            etcd.arg(format!("{prefix}client-cert-auth"));
            etcd.arg(format!("{prefix}trusted-ca-file"))
                .arg(self.pki.certificate("ca"));
            etcd.arg(format!("{prefix}cert-file"))
                .arg(self.pki.certificate(&name));
            etcd.arg(format!("{prefix}key-file"))
                .arg(self.pki.key(&name));
        }
        member.process = Some(
            etcd.args(&self.flags)
                .spawn()
                .map_err(LabError::file("start", &self.binaries.etcd))?
                .into(),
        );
        Ok(())
    }

    /// The log file of a member.
    pub fn log(&self, index: usize) -> PathBuf {
        self.directory.path().join(format!("m{index}.log"))
    }

    /// Injects the fault `multiref` and waits until the member has crashed. Returns its database file.
    pub fn corrupt(&mut self, index: usize) -> Result<PathBuf> {
        crate::etcd::EtcdCtl::seed(|| self.etcdctl(index), crate::EtcdSpec::default().keys)?;
        // A snapshot makes etcd commit its pending writes to the database file.
        let snapshot = self.directory.path().join("snapshot.db");
        self.etcdctl(index)
            .args(["snapshot", "save"])
            .arg(snapshot)
            .ok()?;
        self.kill(index);
        let path = self
            .directory
            .path()
            .join(format!("m{index}/member/snap/db"));
        let mut bytes = fs::read(&path).map_err(LabError::file("read", &path))?;
        crate::fault::reference_page_twice(&mut bytes)?;
        files::write(&path, bytes)?;
        self.join(index)?;
        let mut process = self.members[index].process.take();
        until("the crash of etcd", PATIENCE, || {
            let status = process
                .as_mut()
                .and_then(|process| process.try_wait().ok()?);
            status.ok_or_else(|| "it is running".to_owned())
        })?;
        self.wait_healthy()?;
        Ok(path)
    }

    /// Sends a signal, such as `STOP`, to a member.
    pub fn signal(&self, index: usize, signal: &str) -> Result<()> {
        let id = self.members[index]
            .process
            .as_ref()
            .map(|it| it.id().to_string());
        Run::new("kill")
            .args(["-s", signal])
            .args(id)
            .ok()
            .map(drop)
    }

    /// Kills a member.
    pub fn kill(&mut self, index: usize) {
        self.members[index].process = None;
    }

    /// Waits until every running member serves a linearizable read.
    pub fn wait_healthy(&self) -> Result<()> {
        for index in (0..self.members.len()).filter(|index| self.members[*index].process.is_some())
        {
            until("a healthy etcd member", PATIENCE, || {
                self.etcdctl(index)
                    .args(["get", "health"])
                    .ok()
                    .map_err(|error| {
                        let log = fs::read_to_string(self.log(index)).unwrap_or_default();
                        format!(
                            "{error}; its log ends with: {}",
                            log.lines().last().unwrap_or_default()
                        )
                    })
            })?;
        }
        Ok(())
    }

    /// etcdctl, connected to one member.
    pub fn etcdctl(&self, index: usize) -> Run {
        let [ca, certificate, key] = self.client_files();
        Run::new(&self.binaries.etcdctl)
            .without_env("ETCDCTL_")
            .env("ETCDCTL_ENDPOINTS", &self.members[index].client_url)
            .env("ETCDCTL_CACERT", ca)
            .env("ETCDCTL_CERT", certificate)
            .env("ETCDCTL_KEY", key)
    }

    /// The client URLs of all members.
    pub fn endpoints(&self) -> Vec<String> {
        self.members
            .iter()
            .map(|member| member.client_url.clone())
            .collect()
    }

    /// The CA, a client certificate and its key.
    pub fn client_files(&self) -> [PathBuf; 3] {
        [
            self.pki.certificate("ca"),
            self.pki.certificate("client"),
            self.pki.key("client"),
        ]
    }

    /// The contents of a context's settings file that leads to this cluster.
    pub fn settings(&self) -> serde_json::Value {
        let [ca, certificate, key] = self.client_files();
        serde_json::json!({ "endpoints": self.endpoints(), "cacert": ca, "cert": certificate, "key": key })
    }
}
