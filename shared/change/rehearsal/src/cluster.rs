// SPDX-License-Identifier: Apache-2.0

//! Creates and starts a rehearsal's disposable etcd cluster. `id` is the rehearsal's id.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;
use std::time::{Duration, Instant};

use base::error::ShownError;
use cluster::access::args::{AccessArgs, DockerHostArg};
use cluster::access::{DisposableCluster, Environment, Login, Origin, Settings};
use docker_client::Engine;
use engine::Cluster;
use model::Via;

use super::certificates::{Authority, CA_FILE, CERT_FILE, KEY_FILE};
use super::error::RehearsalError;
use super::{names, request};

/// How long the members may take to form a cluster, including reading a large restored database.
const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Returns unused ports on 127.0.0.1.
pub(crate) fn free_ports(count: usize) -> std::io::Result<Vec<u16>> {
    let listeners: Vec<TcpListener> = (0..count)
        .map(|_| TcpListener::bind("127.0.0.1:0"))
        .collect::<Result<_, _>>()?;
    // The listeners are all still open, so the ports are distinct.
    listeners
        .iter()
        .map(|listener| listener.local_addr().map(|address| address.port()))
        .collect()
}

/// Returns the settings with which an operation reaches the members. Their host names resolve only inside
/// the Docker network, so each is mapped to its entry in `ports`, which is published on 127.0.0.1.
/// `directory` has the client certificate.
pub fn settings(
    id: &str,
    engine: DockerHostArg,
    ports: &[u16],
    directory: &Path,
    login: Option<Login>,
) -> Result<Settings, ShownError> {
    let defaults = Settings::merge(&AccessArgs::default(), &Environment::default(), None)?;
    let hosts = (1..=ports.len()).map(|number| names::member(id, number));
    let ports_by_host: BTreeMap<String, u16> = hosts.zip(ports.iter().copied()).collect();
    Ok(Settings {
        endpoints: (1..=ports.len())
            .map(|number| request::client_url(id, number))
            .collect(),
        endpoints_origin: Origin::Flag,
        docker_hosts: vec![engine],
        docker_origin: Origin::Flag,
        cacert: Some(directory.join(CA_FILE)),
        cert: Some(directory.join(CERT_FILE)),
        key: Some(directory.join(KEY_FILE)),
        login,
        via: Some(Via::Endpoints),
        disposable: Some(DisposableCluster {
            label: names::label(id),
            ports: ports_by_host,
        }),
        ..defaults
    })
}

pub(crate) async fn create_network_and_volumes(
    engine: &Engine,
    id: &str,
    member_count: usize,
) -> Result<(), RehearsalError> {
    let label = (names::LABEL, id);
    engine.create_network(&names::network(id), label).await?;
    for number in 1..=member_count {
        engine
            .create_volume(&names::member(id, number), label)
            .await?;
    }
    Ok(())
}

pub async fn start(
    engine: &Engine,
    id: &str,
    image: &str,
    ports: &[u16],
    flags: &[(String, String)],
    authority: &Authority,
) -> Result<(), RehearsalError> {
    for (number, port) in (1..).zip(ports) {
        let member = request::MemberContainerSpec {
            id,
            number,
            count: ports.len(),
            port: *port,
            image,
            flags,
        };
        let name = names::member(id, number);
        engine
            .create_container(Some(&name), &member.request())
            .await?;
        let files = authority.member_archive(&name)?;
        engine
            .put_archive(&name, request::DATA_MOUNT_POINT, files)
            .await?;
        engine.start_container(&name).await?;
    }
    Ok(())
}

/// Waits until every member answers a linearizable read.
pub async fn wait_healthy(
    engine: &Engine,
    id: &str,
    settings: &Settings,
    member_count: usize,
) -> Result<(), RehearsalError> {
    let started = Instant::now();
    loop {
        let cluster = Cluster::new(settings.clone());
        let healthy = match cluster.observe_fully().await {
            Ok(observation) => observation
                .members
                .iter()
                .filter(|member| {
                    member.linearizable_read.value().is_some() && member.status.value().is_some()
                })
                .count(),
            // No member responds yet.
            Err(_) => 0,
        };
        if healthy == member_count {
            return Ok(());
        }
        if started.elapsed() > START_TIMEOUT {
            let mut why = format!("{healthy} of {member_count} members answer");
            for number in 1..=member_count {
                let name = names::member(id, number);
                let lines = engine.logs_tail(&name, 1, None).await.unwrap_or_default();
                if let Some(line) = lines.last() {
                    why.push_str(&format!("; {name} said last: {}", line.text));
                }
            }
            return Err(RehearsalError::NotUp {
                seconds: START_TIMEOUT.as_secs(),
                why,
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
