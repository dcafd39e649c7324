// SPDX-License-Identifier: Apache-2.0

use std::error::Error;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

use super::listen;
use crate::error::{LabError, Result};
use crate::etcd::{CertificateFor, Pki};

/// The bearer token that the stand-in accepts.
pub const TOKEN: &str = "valid-token";
/// The ID token that it issues and also accepts. Its claims are `{"exp":4102444800}`.
pub const RENEWED_ID_TOKEN: &str = "e30.eyJleHAiOjQxMDI0NDQ4MDB9.c2ln";

/// A stand-in for API servers and an OIDC issuer, not a real one. It runs until the process exits.
///
/// It serves a cluster without nodes or pods, and under `/eks` one with an EKS worker node.
#[derive(Debug)]
pub struct ApiStandIn {
    /// Its `https://` URL.
    pub url: String,
    /// The CA that signed its certificate.
    pub ca: PathBuf,
}

impl ApiStandIn {
    pub(super) fn start(directory: &Path) -> Result<Self> {
        let pki = Pki::make(directory, "api-ca")?;
        pki.issue(
            "api",
            &CertificateFor::server("api", Vec::new(), vec![Ipv4Addr::LOCALHOST]),
        )?;
        let tls = Arc::new(tls(&pki).map_err(|error| LabError::value(error.to_string()))?);
        let (listener, address) = listen(Ipv4Addr::LOCALHOST)?;
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let tls = Arc::clone(&tls);
                thread::spawn(move || serve(stream, tls));
            }
        });
        Ok(Self {
            url: format!("https://{address}"),
            ca: pki.certificate("ca"),
        })
    }
}

fn tls(pki: &Pki) -> Result<ServerConfig, Box<dyn Error>> {
    let chain = vec![CertificateDer::from_pem_file(pki.certificate("api"))?];
    let key = PrivateKeyDer::from_pem_file(pki.key("api"))?;
    Ok(
        ServerConfig::builder_with_provider(net::crypto_provider().into())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(chain, key)?,
    )
}

fn serve(stream: TcpStream, tls: Arc<ServerConfig>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let url = format!("https://{}", stream.local_addr()?);
    let session = ServerConnection::new(tls).map_err(io::Error::other)?;
    let mut stream = BufReader::new(StreamOwned::new(session, stream));
    loop {
        let mut head = String::new();
        while stream.read_line(&mut head)? > "\r\n".len() {}
        let Some(path) = head.split([' ', '?']).nth(1) else {
            return Ok(());
        };
        let mut headers = head.lines().filter_map(|line| line.split_once(": "));
        let length = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-length"));
        stream.read_exact(&mut vec![
            0;
            length
                .and_then(|(_, value)| value.parse().ok())
                .unwrap_or(0)
        ])?;
        let authorized = [TOKEN, RENEWED_ID_TOKEN]
            .iter()
            .any(|token| head.contains(&format!("Bearer {token}\r")));
        let body = respond(&url, path, authorized);
        let (code, body) = (body["code"].as_u64().unwrap_or(200), body.to_string());
        let response = format!(
            "HTTP/1.1 {code} \r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.get_mut().write_all(response.as_bytes())?;
    }
}

fn respond(url: &str, path: &str, authorized: bool) -> Value {
    match path {
        "/.well-known/openid-configuration" => json!({ "token_endpoint": format!("{url}/token") }),
        "/token" => {
            json!({ "access_token": "unused", "id_token": RENEWED_ID_TOKEN, "refresh_token": "rotated" })
        }
        _ if !authorized => {
            json!({ "status": "Failure", "code": 401, "reason": "Unauthorized", "message": "Unauthorized" })
        }
        "/eks/api/v1/nodes" => json!({ "metadata": {}, "items": [{
            "metadata": { "name": "worker" },
            "status": { "nodeInfo": { "kubeletVersion": "v1.31.2-eks-94953ac" } },
        }] }),
        _ => json!({ "metadata": {}, "items": [] }),
    }
}
