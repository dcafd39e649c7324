// SPDX-License-Identifier: Apache-2.0

//! Logs in to the etcd of a replay without a password.
//!
//! etcd takes a user from a client certificate only over TLS. The replay therefore gets a self-signed
//! certificate for `root`, which it both serves and trusts. No member trusts that certificate, and it is
//! deleted with the scratch directory.

use base::error::ShownError;
use net::{Pem, TlsMaterial};
use rcgen::{CertificateParams, DnType, KeyPair};

use crate::member_files::workspace::Workspace;

/// How the etcd of a replay serves its socket, and how its client connects.
pub(super) struct ReplayTls {
    pub client: TlsMaterial,
    /// They follow `REPLAY_FLAGS`, and override its client URLs.
    pub etcd_flags: Vec<String>,
}

impl ReplayTls {
    pub fn off() -> Self {
        Self {
            // Only the socket's path identifies the server. This also avoids loading the system's certificates.
            client: TlsMaterial {
                insecure: true,
                ..TlsMaterial::default()
            },
            etcd_flags: Vec::new(),
        }
    }

    /// Creates the certificate, and writes it to a new scratch directory.
    pub async fn install(workspace: &Workspace) -> Result<Self, ShownError> {
        let (certificate, key) = root_certificate()
            .map_err(|error| workspace.error("create a certificate for the replay", error))?;
        let write = async |name: &str, text: String| {
            let (origin, text) = (workspace.scratch_path(name), text.into_bytes());
            workspace.append(&origin, &text).await?;
            Ok::<_, ShownError>(Pem { origin, text })
        };
        let certificate = write("replay.crt", certificate).await?;
        let key = write("replay.key", key).await?;
        let url = format!("unixs://{}", salvage::REPLAY_SOCKET);
        Ok(Self {
            etcd_flags: vec![
                format!("--listen-client-urls={url}"),
                format!("--advertise-client-urls={url}"),
                format!("--cert-file={}", certificate.origin),
                format!("--key-file={}", key.origin),
                format!("--trusted-ca-file={}", certificate.origin),
                "--client-cert-auth".to_owned(),
            ],
            client: TlsMaterial {
                cert: Some(certificate),
                key: Some(key),
                ..Self::off().client
            },
        })
    }

    /// A placeholder, because the dialer always opens the socket.
    pub fn url(&self) -> &'static str {
        match self.client.cert {
            Some(_) => "https://replay:2379",
            None => "http://replay:2379",
        }
    }
}

/// Returns a certificate and its key as PEM.
fn root_certificate() -> Result<(String, String), rcgen::Error> {
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, etcd_files::ROOT);
    Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
}
