// SPDX-License-Identifier: Apache-2.0

//! Renews the expired ID token of `auth-provider: oidc`.
//!
//! kubectl does the renewal, because it also saves the result in the kubeconfig. kube's `oidc` feature
//! does not, so with a provider that rotates refresh tokens it would log the user out of kubectl.

use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::Timestamp;
use kube::config::AuthProviderConfig;
use tokio::process::Command;
use tokio::sync::Mutex;

use super::kubeconfig::ResolvedContext;
use crate::KubeOptions;

/// kubectl renews a token this many seconds before it expires.
const MARGIN_SECONDS: f64 = 10.0;
const TIMEOUT: Duration = Duration::from_secs(10);

/// Renewals run one at a time. Contexts share users and files, and a refresh token may work only once.
static RENEWAL_LOCK: Mutex<()> = Mutex::const_new(());

/// Whether the provider is `oidc` and has no current ID token. A malformed token counts as current,
/// so that the API server decides about it.
pub(crate) fn is_expired(provider: &AuthProviderConfig) -> bool {
    let now = Timestamp::now().as_duration().as_secs_f64();
    let expired =
        |token: &String| expiry(token).is_some_and(|expires_at| expires_at < now + MARGIN_SECONDS);
    provider.name == "oidc" && provider.config.get("id-token").is_none_or(expired)
}

/// Reads the expiry time, in Unix seconds, from a JWT (`HEADER.CLAIMS.SIGNATURE`).
fn expiry(token: &str) -> Option<f64> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    serde_json::from_slice::<serde_json::Value>(&claims).ok()?["exp"].as_f64()
}

/// Returns the provider's settings with a current token.
pub async fn renew(options: &KubeOptions) -> Result<AuthProviderConfig, String> {
    let _guard = RENEWAL_LOCK.lock().await;
    // `fleet` holds a cached kubeconfig, which would not show a renewed token.
    let on_disk = KubeOptions {
        fleet: None,
        ..options.clone()
    };
    let unexpired_provider = || {
        let user = ResolvedContext::read(&on_disk).ok()??.user;
        user.auth_provider.filter(|provider| !is_expired(provider))
    };
    // Another context may have renewed the token while this one waited for the lock.
    if let Some(provider) = unexpired_provider() {
        return Ok(provider);
    }
    // Any request makes kubectl renew the token.
    let mut kubectl = Command::new("kubectl");
    kubectl.args(["get", "--raw=/version", "--request-timeout=3s"]);
    if let Some(path) = &options.kubeconfig {
        kubectl.arg("--kubeconfig").arg(path);
    }
    for (flag, value) in [
        ("context", &options.context),
        ("cluster", &options.cluster),
        ("user", &options.user),
    ] {
        kubectl.args(value.iter().map(|value| format!("--{flag}={value}")));
    }
    // Its exit code does not matter: it saves the token even if the API server is down.
    let run = kubectl.stdin(Stdio::null()).kill_on_drop(true).output();
    if let Ok(Err(error)) = tokio::time::timeout(TIMEOUT, run).await {
        return Err(format!(
            "the OIDC token has expired, and kubectl cannot be started to renew it: {error}"
        ));
    }
    unexpired_provider()
        .ok_or_else(|| "the OIDC token has expired, and kubectl could not renew it".to_owned())
}
