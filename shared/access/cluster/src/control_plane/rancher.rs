// SPDX-License-Identifier: Apache-2.0

//! Reads the settings with which an RKE2 or k3s server would use a backup. They generate the API server's flags.

use etcd_api::Endpoint;
use kube_objects::{DEFAULT_PREFIX, ServerToken};
use machine::Machine;
use machine::systemd::RancherServer;
use recovery::fit::{ApiServer, Encryption, PodRange, Server, Token, TokenUse};

use super::parse_encryption_config;

/// Also returns the API server's address, as seen from its node.
pub(super) async fn read(
    machine: &dyn Machine,
    node: &str,
    server: &RancherServer,
    uses: &[TokenUse],
) -> (ApiServer, Endpoint) {
    let mut tokens = Vec::new();
    for &used_for in uses {
        let stored = match used_for {
            TokenUse::Start => server.start_token(machine).await,
            TokenUse::Reset => server.reset_token(machine).await,
        };
        let token = stored.text.as_deref().map(ServerToken::parse);
        tokens.push(Token {
            used_for,
            place: stored.place,
            token,
        });
    }
    let own_config = server.api_server_flag("encryption-provider-config");
    // RKE2 has no such setting, and always encrypts.
    let encrypts_secrets = own_config.is_some()
        || server
            .shared_setting("secrets-encryption")
            .is_none_or(|it| it == "true");
    let path = own_config.map_or_else(
        || server.data_path("server/cred/encryption-config.json"),
        str::to_owned,
    );
    let text = machine.read_text(&path).await.unwrap_or_default();
    let found = ApiServer {
        node: node.to_owned(),
        definition: server.config_file.clone(),
        version: server.release(machine).await,
        prefix: server
            .api_server_flag("etcd-prefix")
            .unwrap_or(DEFAULT_PREFIX)
            .to_owned(),
        encryption: parse_encryption_config(&text)
            .map_or(Encryption::Off, |config| Encryption::File { path, config }),
        service_range: server.shared_setting("service-cidr"),
        pod_range: server
            .shared_setting("cluster-cidr")
            .map_or(PodRange::Unknown, PodRange::Of),
        server: Some(Server {
            tokens,
            encrypts_secrets,
        }),
        ..ApiServer::default()
    };
    let address = Endpoint {
        tls: true,
        host: server
            .get("bind-address")
            .filter(|it| *it != "0.0.0.0")
            .unwrap_or("127.0.0.1")
            .to_owned(),
        port: server
            .get("https-listen-port")
            .and_then(|it| it.parse().ok())
            .unwrap_or(6443),
    };
    (found, address)
}
