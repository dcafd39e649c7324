// SPDX-License-Identifier: Apache-2.0

//! Clusters without namespaces or containers: real etcd processes on loopback addresses, and a
//! kubeconfig with any number of contexts that lead to them. They need no root.

mod api;
mod etcd;
mod workstation;

pub use api::{ApiStandIn, RENEWED_ID_TOKEN, TOKEN};
pub use etcd::EtcdProcesses;
pub use workstation::Workstation;

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use crate::error::{LabError, Result};

fn listen(host: Ipv4Addr) -> Result<(TcpListener, SocketAddr)> {
    TcpListener::bind((host, 0))
        .and_then(|listener| listener.local_addr().map(|address| (listener, address)))
        .map_err(|error| LabError::value(format!("cannot listen on {host}: {error}")))
}

/// A port that accepts connections and never responds.
#[derive(Debug)]
pub struct SilentPort {
    _listener: TcpListener,
    /// Its `https://` URL.
    pub url: String,
}

impl SilentPort {
    /// Opens a free port.
    pub fn open() -> Result<Self> {
        let (listener, address) = listen(Ipv4Addr::LOCALHOST)?;
        Ok(Self {
            _listener: listener,
            url: format!("https://{address}"),
        })
    }
}
