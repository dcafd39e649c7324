// SPDX-License-Identifier: Apache-2.0

//! Reads the URLs in a member list or in etcd's settings.

use std::net::IpAddr;

use crate::ListedMember;

/// Returns the host of a URL, without the brackets of an IPv6 address.
pub fn host(url: &str) -> Option<&str> {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split('/').next()?;
    if let Some(v6) = authority.strip_prefix('[') {
        return v6.split(']').next();
    }
    let host_and_port = authority.rsplit_once(':');
    Some(host_and_port.map_or(authority, |(host, _)| host))
}

pub fn hosts(urls: &[String]) -> Vec<String> {
    urls.iter()
        .filter_map(|url| host(url))
        .map(str::to_owned)
        .collect()
}

pub fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Whether `list`, a member list found on one node, was made for the observed cluster's nodes. `own` holds
/// that node's peer URLs, and `others` holds those of the other nodes. The list matches if it has a URL from
/// `others`, or if its only entry is on the node's own host. A loopback host, which a restore writes by
/// default, counts as the node's own.
pub fn list_matches_nodes(list: &[ListedMember], own: &[String], others: &[String]) -> bool {
    let is_here = |host: &String| is_loopback(host) || hosts(own).contains(host);
    let mut listed_urls = list.iter().flat_map(|entry| &entry.peer_urls);
    listed_urls.any(|url| others.contains(url))
        || matches!(list, [only] if hosts(&only.peer_urls).iter().all(is_here))
}

/// Formats a host for use in a URL.
pub fn bracket_ipv6(host: &str) -> String {
    match host.contains(':') {
        true => format!("[{host}]"),
        false => host.to_owned(),
    }
}
