// SPDX-License-Identifier: Apache-2.0

//! Tests whether etcd can be reached directly, so that no port-forward is needed.

use std::sync::Arc;
use std::time::Duration;

use etcd_api::{Dialer, Endpoint};
use futures_util::future::select_ok;
use net::{TlsError, TlsMaterial, client_config};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A machine on the same network responds in milliseconds, and one behind a firewall never does.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(900);

/// Whether any endpoint can be reached without the API server. Fails if the certificates are unusable.
///
/// A private address may belong to another device or cluster on the user's network, so the server must
/// accept the connection and present a certificate that `tls` trusts. At least one member is up, or the
/// API server would not have responded.
pub async fn is_reachable(
    endpoints: &[Endpoint],
    tls: &TlsMaterial,
    dial_timeout: Duration,
) -> Result<bool, TlsError> {
    if endpoints.is_empty() {
        return Ok(false);
    }
    let dialer = &Dialer::new(Arc::new(client_config(tls)?), dial_timeout);
    let attempts = endpoints.iter().map(|endpoint| {
        Box::pin(async move {
            let tcp_connect = TcpStream::connect((endpoint.host.as_str(), endpoint.port));
            let is_connected = matches!(timeout(CONNECT_TIMEOUT, tcp_connect).await, Ok(Ok(_)));
            if is_connected && dialer.open_stream(endpoint, /* h2 */ true).await.is_ok() {
                Ok(())
            } else {
                Err(())
            }
        })
    });
    Ok(select_ok(attempts).await.is_ok())
}

/// Whether this machine resolves the host of a running pod's client URL to that pod's address.
pub async fn resolves_to_pod(pods: &[kubernetes::EtcdPod]) -> bool {
    let lookup = async {
        let pod = pods.iter().find(|it| it.is_running())?;
        let host = pod.endpoints(0).first()?.host.clone();
        tokio::net::lookup_host((host, 0))
            .await
            .ok()?
            .find(|it| Some(it.ip().to_string()) == pod.pod_address)
    };
    matches!(timeout(CONNECT_TIMEOUT, lookup).await, Ok(Some(_)))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_closed_port_or_a_failed_handshake_is_unreachable() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint_at = |port: u16, tls: bool| Endpoint {
            tls,
            host: "127.0.0.1".to_owned(),
            port,
        };
        let open = listener.local_addr().unwrap().port();
        let refusing = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let closed = refusing.local_addr().unwrap().port();
        drop(refusing);
        let tls = TlsMaterial {
            insecure: true,
            ..TlsMaterial::default()
        };
        let reaches = async |endpoints: &[Endpoint]| {
            let limit = Duration::from_millis(200);
            is_reachable(endpoints, &tls, limit).await.unwrap()
        };
        assert!(reaches(&[endpoint_at(closed, false), endpoint_at(open, false)]).await);
        assert!(!reaches(&[endpoint_at(closed, false)]).await);
        // The listener accepts the connection, but is not a TLS server.
        assert!(!reaches(&[endpoint_at(open, true)]).await);
    }
}
