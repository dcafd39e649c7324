// SPDX-License-Identifier: Apache-2.0

//! Maintenance requests, over a connection or through the etcdctl of the members' pods.
//!
//! During a NOSPACE alarm, no helper pod can be created to read a client certificate. With only a
//! kubeconfig and an image that has no shell, etcdctl is then the only way to the members.

use base::error::ShownError;
use cluster::access::Relay;
use diagnosis::view::ClusterView;
use engine::lock::KEY;
use engine::{Context, Failure};
use etcd_api::{Endpoint, EtcdClient, EtcdError};
use model::{Alarm, MemberId};
use std::time::Duration;

pub struct MaintenanceClient<'a> {
    context: &'a Context,
    route: Route,
}

enum Route {
    Client(Box<EtcdClient>),
    Relay(Box<Relay>, Endpoint),
}

impl<'a> MaintenanceClient<'a> {
    /// Connects to one member. Fails after Ctrl-C, or if the operation has lost its lock.
    pub async fn connect(context: &'a Context, endpoint: &str) -> Result<Self, Failure> {
        context.check_before_change().await?;
        let route = match context.cluster.relay() {
            Some(relay) => {
                let endpoint = Endpoint::parse(endpoint, /* default_tls */ true);
                Route::Relay(Box::new(relay), endpoint?)
            }
            None => {
                let client = context.cluster.client(endpoint).await?;
                Route::Client(Box::new(
                    client.with_timeout(context.options.wait_timeout()),
                ))
            }
        };
        Ok(Self { context, route })
    }

    /// Sends `request` over the connection, or else runs the equivalent etcdctl command.
    async fn send(
        &self,
        etcdctl_args: &[&str],
        request: impl AsyncFnOnce(&EtcdClient) -> Result<(), EtcdError>,
    ) -> Result<(), ShownError> {
        match &self.route {
            Route::Client(client) => Ok(request(client).await?),
            Route::Relay(relay, endpoint) => {
                relay
                    .call(endpoint, etcdctl_args, self.context.options.wait_timeout())
                    .await
            }
        }
    }

    /// Compacts and waits for the member to finish. An "already compacted" error counts as success, because
    /// the member also waits for the compaction to finish before it returns that error.
    pub async fn compact(&self, revision: i64) -> Result<(), ShownError> {
        let etcdctl_args = ["compact", "--physical", &revision.to_string()];
        let sent = self.send(&etcdctl_args, async |client| client.compact(revision).await);
        sent.await.or_else(|error| {
            let mut texts = error.causes().iter().map(String::as_str);
            let is_already_compacted = |text: &str| text.contains("has been compacted");
            (is_already_compacted(error.message()) || texts.any(is_already_compacted)).ok_or(error)
        })
    }

    pub async fn defragment(&self) -> Result<(), ShownError> {
        self.send(&["defrag"], async |client| client.defragment().await)
            .await
    }

    /// Disarms the alarm. etcdctl disarms every alarm, so the caller must have ruled out a CORRUPT alarm.
    pub async fn disarm(&self, alarm: Alarm) -> Result<(), ShownError> {
        let request = async |client: &EtcdClient| client.disarm(alarm).await.map(drop);
        self.send(&["alarm", "disarm"], request).await
    }
}

/// Asks the leader to transfer the leadership. The inner error says why it did not confirm.
pub async fn transfer_leadership(
    context: &Context,
    view: &ClusterView<'_>,
    to: MemberId,
) -> Result<Result<(), String>, Failure> {
    /// etcd abandons a transfer after one election timeout, but the request would keep waiting.
    const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
    context.check_before_change().await?;
    let Some(leader) = view.current_leader() else {
        return Ok(Err("no member is known to lead".to_owned()));
    };
    let request = async {
        let client = MaintenanceClient::connect(context, leader.endpoint())
            .await
            .map_err(Failure::into_error)?;
        let etcdctl_args = ["move-leader", &to.to_string()];
        client
            .send(&etcdctl_args, async |client| client.move_leader(to).await)
            .await
    };
    Ok(match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
        Ok(result) => result.map_err(|error| error.message().to_owned()),
        Err(_) => Err("the leader did not confirm the transfer".to_owned()),
    })
}

/// Checks that etcd accepts a write through a healthy member.
pub async fn test_write(context: &mut Context) -> Result<(), Failure> {
    let pods = match context.cluster.relay() {
        None => return context.test_write().await,
        Some(Relay::Etcdctl(pods)) => pods,
        Some(Relay::Talosctl(_)) => return Ok(()),
    };
    let endpoint = Endpoint::parse(context.survivor_endpoint()?, /* default_tls */ true)?;
    let key = format!("{KEY}-write-test");
    for etcdctl_args in [&["put", &key, "1"][..], &["del", &key]] {
        let sent = pods
            .call(&endpoint, etcdctl_args, context.options.wait_timeout())
            .await;
        sent.map_err(|error| ShownError::failed("the test write failed").caused_by(error.message))?;
    }
    Ok(())
}
