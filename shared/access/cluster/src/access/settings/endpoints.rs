// SPDX-License-Identifier: Apache-2.0

//! Parses the seeds, which are the endpoints that are probed first.

use base::error::ShownError;
use etcd_api::{Endpoint, PlainHttp};
use model::Via;

use super::named::uses_endpoints;
use crate::access::Settings;

/// Parses the endpoints in the settings. As in etcdctl, one without a scheme uses TLS if certificates
/// were given.
pub fn seeds(settings: &Settings) -> Result<Vec<Endpoint>, ShownError> {
    let mut seeds = Vec::new();
    for text in &settings.endpoints {
        let endpoint = Endpoint::parse(text, has_tls_setting(settings))?;
        base::list::add_new(&mut seeds, [endpoint]);
    }
    Ok(seeds)
}

/// Where plain HTTP may be used, if the access method `via` has `found` these endpoints.
pub fn plain_http(settings: &Settings, via: Via, found: &[Endpoint]) -> PlainHttp {
    let named = match uses_endpoints(settings, via) {
        true => seeds(settings).unwrap_or_default(),
        false => Vec::new(),
    };
    PlainHttp::new(&named, found, has_tls_setting(settings))
}

fn has_tls_setting(settings: &Settings) -> bool {
    settings.cacert.is_some() || settings.cert.is_some() || settings.insecure
}
