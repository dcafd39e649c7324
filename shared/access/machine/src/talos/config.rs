// SPDX-License-Identifier: Apache-2.0

//! Reads a talosconfig. `talosctl config info` would take as long as a call to a node.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use base::error::ShownError;
use base::shell::join;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use model::{CertificateFacts, TalosRole};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde::Deserialize;

/// Where a pod finds the talosconfig of its service account.
const IN_POD: &str = "/var/run/secrets/talos.dev/config";

/// One context of a talosconfig. It holds no key.
#[derive(Clone, Debug)]
pub struct TalosConfig {
    pub path: PathBuf,
    pub context: String,
    pub endpoints: Vec<String>,
    pub nodes: Vec<String>,
    pub role: TalosRole,
    pub is_omni: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct File {
    context: String,
    contexts: BTreeMap<String, Context>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Context {
    endpoints: Vec<String>,
    nodes: Vec<String>,
    crt: String,
    auth: BTreeMap<String, serde::de::IgnoredAny>,
}

impl TalosConfig {
    /// Without a `path` or a `context`, it takes the one that talosctl would.
    pub fn load(path: Option<&Path>, context: Option<&str>) -> Result<Self, ShownError> {
        let path = path.map_or_else(default_path, Path::to_owned);
        let path = std::path::absolute(&path).unwrap_or(path);
        let unusable = |cause: String| {
            ShownError::usage(format!("cannot use the talosconfig {path:?}"))
                .caused_by(cause)
                .with_hint("name the cluster's file with `--talosconfig FILE`")
        };
        let text = std::fs::read_to_string(&path).map_err(|it| unusable(it.to_string()))?;
        // The parser's message would quote the lines around the fault, which can hold a key.
        let mut file: File = serde_saphyr::from_str(&text)
            .map_err(|_| unusable("it is not YAML in the format of talosctl".to_owned()))?;
        let name = context.unwrap_or(&file.context).to_owned();
        let Some(context) = file.contexts.remove(&name) else {
            return Err(unusable(format!("it has no context {name:?}")));
        };
        let is_omni = context.auth.contains_key("siderov1");
        // Omni decides for each call, and allows no more than an operator's.
        let mut role = TalosRole::Operator;
        if !is_omni {
            let facts = certificate(&context.crt)
                .ok_or_else(|| unusable(format!("the context {name:?} has no certificate")))?;
            if facts.not_after < jiff::Timestamp::now() {
                let expiry = facts.not_after;
                return Err(ShownError::usage(format!(
                    "the certificate in the talosconfig {path:?} expired at {expiry}"
                ))
                .with_hint(
                    "create a new talosconfig from the cluster's secrets:\n  \
                     talosctl gen config --with-secrets secrets.yaml --output-types talosconfig CLUSTER_NAME API_SERVER_URL",
                ));
            }
            let parts = Vec::from_iter(facts.subject.split([',', '+']).map(str::trim));
            role = TalosRole::Reader;
            for higher in [TalosRole::Operator, TalosRole::Admin] {
                if parts.contains(&format!("O={higher}").as_str()) {
                    role = higher;
                }
            }
        }
        if context.endpoints.is_empty() {
            let flags = join(["--talosconfig", &path.to_string_lossy()]);
            return Err(ShownError::usage(format!(
                "the context {name:?} of the talosconfig {path:?} has no endpoints"
            ))
            .with_hint(format!(
                "add a control-plane node:\n  talosctl {flags} config endpoint ADDRESS"
            )));
        }
        Ok(Self {
            path,
            context: name,
            endpoints: context.endpoints,
            nodes: context.nodes,
            role,
            is_omni,
        })
    }

    /// Names the context, so that `talosctl config context` cannot redirect a printed command.
    pub fn flags(&self) -> String {
        let path = self.path.to_string_lossy();
        join(["--talosconfig", &path, "--context", &self.context])
    }
}

fn default_path() -> PathBuf {
    if let Some(path) = std::env::var_os("TALOSCONFIG").filter(|it| !it.is_empty()) {
        return path.into();
    }
    let home = std::env::home_dir().unwrap_or_default().join(".talos");
    let path = std::env::var_os("TALOS_HOME").map_or(home, PathBuf::from);
    match path.join("config") {
        path if !path.exists() && Path::new(IN_POD).exists() => IN_POD.into(),
        path => path,
    }
}

fn certificate(encoded: &str) -> Option<CertificateFacts> {
    let pem = BASE64_STANDARD.decode(encoded.trim()).ok()?;
    etcd_api::certificate_facts(&CertificateDer::from_pem_slice(&pem).ok()?).ok()
}
