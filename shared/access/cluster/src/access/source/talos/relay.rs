// SPDX-License-Identifier: Apache-2.0

//! Asks the members through talosctl alone. Talos reports no cluster id, revision, hash or metric.

use std::collections::HashSet;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base::error::ShownError;
use cli::system::ScratchDirectory;
use etcd_api::Endpoint;
use log_report::parse_talos_tables;
use machine::talos::{Batch, TalosNode};
use model::{Probe, ProbeErrorKind, ProcessState, ReadProbe, Status, TalosRole};

use super::{PendingProcess, TalosCluster};
use crate::access::api::etcdctl::EtcdctlAnswers;

const STATUS: &[&str] = &["etcd", "status"];
/// Talos first confirms with a quorum that the member is current.
const MEMBERS: &[&str] = &["etcd", "members"];

#[derive(Clone)]
pub struct TalosRelay {
    pub cluster: TalosCluster,
    command_timeout: Duration,
    /// For each node, in order. It is empty once they may be outdated.
    processes: Vec<PendingProcess>,
    first: Arc<(Batch, Batch)>,
    /// The endpoints that have used `first`. Their next probe must ask again.
    probed: Arc<Mutex<HashSet<String>>>,
}

impl TalosRelay {
    pub(crate) fn new(
        cluster: TalosCluster,
        processes: Vec<PendingProcess>,
        command_timeout: Duration,
    ) -> Self {
        let batch = |words| cluster.batch(None, words);
        Self {
            first: Arc::new((batch(STATUS), batch(MEMBERS))),
            cluster,
            command_timeout,
            processes,
            probed: Arc::default(),
        }
    }

    #[must_use]
    pub fn without_cache(&self) -> Self {
        Self::new(self.cluster.clone(), Vec::new(), self.command_timeout)
    }

    pub async fn probe(&self, endpoint: &Endpoint) -> EtcdctlAnswers {
        let found = self.cluster.node_at(&endpoint.host);
        let address = found.map_or(&endpoint.host, |it| &it.node.address);
        let is_first = (self.probed.lock()).is_ok_and(|mut it| it.insert(endpoint.authority()));
        let batch = |words| self.cluster.batch(Some(address), words);
        let (status, members) = match is_first && found.is_some() {
            true => (*self.first).clone(),
            false => (batch(STATUS), batch(MEMBERS)),
        };
        let status = async {
            let status = tokio::select! {
                text = status.answer(address, self.cluster.patience) => text,
                Some(error) = self.stop_of(address) => Err(error),
            };
            let status = status.and_then(|it| parse_status(&it));
            // Talos waits for a member that is down, so only its process shows why there is no answer.
            match status {
                Err(error) => Err(self.stop_of(address).await.unwrap_or(error)),
                Ok(status) => Ok(status),
            }
        };
        let mut list = std::pin::pin!(futures_util::future::maybe_done(
            members.answer(address, self.cluster.patience + self.command_timeout)
        ));
        let status = tokio::select! {
            status = status => status,
            never = async { (&mut list).await; std::future::pending().await } => never,
        };
        let status = match status {
            Ok(status) => status,
            Err(error) => {
                return EtcdctlAnswers {
                    status: failed(address, &error),
                    linearizable_read: failed(address, &error),
                    serializable_read: failed(address, &error),
                    member_list: failed(address, &error),
                    alarms: failed(address, &error),
                };
            }
        };
        let mut text = Err(io::Error::other("etcdserver: no leader"));
        if status.leader.0 != 0 {
            (&mut list).await;
            text = list.take_output().unwrap_or(text);
        }
        let list = text.and_then(|it| {
            let list =
                Some(parse_talos_tables(&it).member_lists.concat()).filter(|it| !it.is_empty());
            list.ok_or_else(|| io::Error::other("`talosctl etcd members` printed no member"))
        });
        let (header, alarms) = (status.header, etcd_api::alarms_from_status(&status));
        EtcdctlAnswers {
            linearizable_read: match &list {
                Ok(_) => Probe::answered(ReadProbe { header }, Duration::ZERO),
                Err(error) => failed(address, error),
            },
            serializable_read: Probe::NotTried,
            member_list: match list {
                Ok(list) => Probe::answered((header, list), Duration::ZERO),
                Err(error) => failed(address, &error),
            },
            alarms: alarms.map_or(Probe::NotTried, |it| Probe::answered(it, Duration::ZERO)),
            status: Probe::answered(status, Duration::ZERO),
        }
    }

    /// Why the node's etcd cannot answer, if that is known.
    async fn stop_of(&self, address: &str) -> Option<io::Error> {
        let mut nodes = self.cluster.nodes.iter().zip(&self.processes);
        let (_, process) = nodes.find(|(it, _)| it.node.address == address)?;
        match process.clone().await {
            Ok(it) if matches!(it.state, ProcessState::Running | ProcessState::Paused) => None,
            Ok(_) => Some(io::Error::new(
                ErrorKind::ConnectionRefused,
                "etcd is not running",
            )),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => None,
            Err(error) => Some(io::Error::new(ErrorKind::HostUnreachable, error)),
        }
    }

    fn node(&self, endpoint: &Endpoint) -> Result<&TalosNode, ShownError> {
        let found = self.cluster.node_at(&endpoint.host).map(|it| &*it.node);
        found.ok_or_else(|| ShownError::unknown(format!("no Talos node is known at {endpoint}")))
    }

    /// Runs `talosctl etcd WORDS` for one member.
    pub async fn call(
        &self,
        endpoint: &Endpoint,
        words: &[&str],
        limit: Duration,
    ) -> Result<(), ShownError> {
        let (talosctl, words) = (&self.cluster.talosctl, [&["etcd"], words].concat());
        let sent = talosctl
            .text(&self.node(endpoint)?.address, &words, limit)
            .await;
        let action = format!("run `{}` on {}", words.join(" "), endpoint.host);
        sent.map(drop)
            .map_err(|it| talosctl.explain(&action, TalosRole::Operator, &it))
    }

    /// Saves a member's snapshot as the returned path, which exists as long as the directory.
    pub async fn snapshot(
        &self,
        endpoint: &Endpoint,
    ) -> Result<(ScratchDirectory, std::path::PathBuf), ShownError> {
        let node = self.node(endpoint)?;
        let save = async {
            let directory = node.scratch()?;
            let path = directory.path.join("snapshot.db");
            node.save_snapshot(&path).await?;
            Ok((directory, path))
        };
        let action = format!("take a snapshot of {}", endpoint.host);
        (save.await).map_err(|it| node.talosctl.explain(&action, TalosRole::Operator, &it))
    }
}

fn parse_status(text: &str) -> io::Result<Status> {
    let status = parse_talos_tables(text)
        .answers
        .pop()
        .and_then(|it| it.status?.ok());
    status.ok_or_else(|| io::Error::other("`talosctl etcd status` printed no status"))
}

fn failed<T>(address: &str, error: &io::Error) -> Probe<T> {
    let kind = match error.kind() {
        ErrorKind::ConnectionRefused => ProbeErrorKind::Refused,
        ErrorKind::HostUnreachable => ProbeErrorKind::NoRoute,
        ErrorKind::TimedOut => ProbeErrorKind::NoAnswer,
        _ if error.to_string().contains("no leader") => ProbeErrorKind::NoLeader,
        _ if error.to_string().contains("learner") => ProbeErrorKind::Unsupported,
        _ => ProbeErrorKind::Server,
    };
    Probe::failed(kind, format!("{address}: {error}"))
}
