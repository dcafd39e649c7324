// SPDX-License-Identifier: Apache-2.0

//! Parses the seeds, which are the endpoints that are probed first.

use base::error::ShownError;
use etcd_api::Endpoint;

use crate::access::Settings;

/// Parses the endpoints in the settings. As in etcdctl, one without a scheme uses TLS if certificates
/// were given.
pub fn seeds(settings: &Settings) -> Result<Vec<Endpoint>, ShownError> {
    let tls = settings.cacert.is_some() || settings.cert.is_some() || settings.insecure;
    let mut seeds = Vec::new();
    for text in &settings.endpoints {
        let endpoint = Endpoint::parse(text, tls)?;
        if !seeds.contains(&endpoint) {
            seeds.push(endpoint);
        }
    }
    Ok(seeds)
}
