// SPDX-License-Identifier: Apache-2.0

//! Shortens the wait for a machine that is off.
//!
//! ssh may take three times as long to connect as etcd. While it tries, a node that was reached dials the
//! etcd ports of that machine, which the check would otherwise do afterwards.

use std::net::IpAddr;
use std::sync::Arc;

use etcd_api::{Endpoint, EtcdError};
use futures_util::future::join_all;
use machine::{Machine, Socket};
use tokio::sync::watch;
use tokio::time::timeout;

use super::discovery::NodeVisit;
use crate::access::settings::Settings;

/// A machine, and the client and peer endpoint of its own member.
type ReachedNode = (Arc<dyn Machine>, Vec<Endpoint>);

/// Dials other machines from the first node that was reached.
#[derive(Default)]
pub(super) struct PortProbe(watch::Sender<Option<ReachedNode>>);

impl PortProbe {
    pub fn offer(&self, visit: &NodeVisit) {
        let found = || {
            let config = &visit.survey.as_ref()?.processes.first()?.config;
            let own = ["advertise-client-urls", "initial-advertise-peer-urls"].into_iter();
            let own = own.map(|flag| Endpoint::parse(config.urls(flag).first()?, false).ok());
            Some((
                visit.node.machine.clone().ok()?,
                own.collect::<Option<_>>()?,
            ))
        };
        self.0
            .send_modify(|first| *first = first.take().or_else(found));
    }

    /// Completes only if both ports of `address` drop packets. A name could be an alias that only ssh knows.
    pub async fn silence(&self, settings: &Settings, address: &str) -> String {
        let may_give_up = !settings.is_repair && address.parse::<IpAddr>().is_ok();
        if may_give_up && let Some(reason) = self.dial(settings, address).await {
            return reason;
        }
        std::future::pending().await
    }

    async fn dial(&self, settings: &Settings, address: &str) -> Option<String> {
        let (machine, own) = self
            .0
            .subscribe()
            .wait_for(Option::is_some)
            .await
            .ok()?
            .clone()?;
        let limit = settings.dial_timeout;
        let dials = own
            .iter()
            .map(|own| timeout(limit, machine.connect(Socket::Tcp(address, own.port))));
        if join_all(dials).await.iter().any(Result::is_ok) {
            return None;
        }
        for own in own {
            let endpoint = Endpoint {
                host: address.to_owned(),
                ..own
            };
            let error = EtcdError::DialTimeout {
                endpoint: endpoint.to_string(),
                timeout: limit,
            };
            settings.nodes.note_failure(endpoint, error);
        }
        Some(format!(
            "no connection after {} s, and its etcd ports do not respond either",
            limit.as_secs_f64()
        ))
    }
}
