// SPDX-License-Identifier: Apache-2.0

//! Reads the URLs in a member list or in etcd's settings.

/// Returns the host of a URL, without the brackets of an IPv6 address.
pub(crate) fn host(url: &str) -> Option<&str> {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split('/').next()?;
    if let Some(v6) = authority.strip_prefix('[') {
        return v6.split(']').next();
    }
    let host_and_port = authority.rsplit_once(':');
    Some(host_and_port.map_or(authority, |(host, _)| host))
}
