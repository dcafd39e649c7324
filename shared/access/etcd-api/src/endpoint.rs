// SPDX-License-Identifier: Apache-2.0

//! Parses and formats etcd endpoints.

use std::fmt;

use url::Url;

use super::EtcdError;

/// One etcd address: scheme, host, port.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Endpoint {
    pub tls: bool,
    /// Host name or IP address, without brackets.
    pub host: String,
    pub port: u16,
}

impl Endpoint {
    /// Reads `https://host:port`, `http://host:port` or, as etcdctl does, `host:port`
    /// (TLS when `default_tls`). Without a port it is 2379.
    pub fn parse(text: &str, default_tls: bool) -> Result<Self, EtcdError> {
        let invalid = |why: &str| EtcdError::BadEndpoint {
            text: text.to_owned(),
            why: why.to_owned(),
        };
        // Check for a password first, because every other error would print it as part of `text`.
        if let Some((_, address)) = text.rsplit_once('@') {
            return Err(EtcdError::BadEndpoint {
                text: format!("…@{address}"),
                why: "it must not contain a user or password; use `--user` instead".to_owned(),
            });
        }
        let trimmed = text.trim();
        if trimmed.is_empty() {
            return Err(invalid("it is empty"));
        }
        let with_scheme = if trimmed.contains("://") {
            trimmed.to_owned()
        } else {
            format!("{}://{trimmed}", if default_tls { "https" } else { "http" })
        };
        let url = Url::parse(&with_scheme).map_err(|error| invalid(&error.to_string()))?;
        let tls = match url.scheme() {
            "https" => true,
            "http" => false,
            "unix" | "unixs" => return Err(invalid("unix sockets are not supported")),
            _ => return Err(invalid("the scheme must be http or https")),
        };
        let host = url.host_str().unwrap_or_default();
        let host = host.trim_matches(['[', ']']).to_owned();
        if host.is_empty() {
            return Err(invalid("it has no host"));
        }
        // `url` drops the scheme's default port (443 or 80), so check the text too.
        let port = url
            .port()
            .or_else(|| {
                let rest = with_scheme.split_once("://")?.1;
                let authority = rest.split(['/', '?', '#']).next()?;
                authority.rsplit_once(':')?.1.parse().ok()
            })
            .unwrap_or(2379);
        Ok(Self { tls, host, port })
    }

    /// Returns `host:port`, with brackets around an IPv6 address.
    pub fn authority(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]:{}", self.host, self.port)
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority())
    }
}

/// Whether the host is an address that every machine has, and therefore identifies none.
pub fn is_loopback_or_wildcard(host: &str) -> bool {
    host == "localhost"
        || host
            .parse::<std::net::IpAddr>()
            .is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_read_as_etcdctl_reads_them() {
        let cases = [
            ("https://10.0.0.1:2379", Some("https://10.0.0.1:2379")),
            ("10.0.0.1:2379", Some("https://10.0.0.1:2379")),
            ("http://a.example", Some("http://a.example:2379")),
            ("https://a.example:443", Some("https://a.example:443")),
            ("[fe80::1]:2379", Some("https://[fe80::1]:2379")),
            ("https://10.0.0.1:2379/", Some("https://10.0.0.1:2379")),
            ("ftp://a", None),
            ("https://a:b@c:2379", None),
            ("", None),
            ("https://", None),
        ];
        for (text, want) in cases {
            let got = Endpoint::parse(text, true).ok().map(|e| e.to_string());
            assert_eq!(got.as_deref(), want, "{text}");
        }
    }

    #[test]
    fn a_password_in_an_endpoint_is_not_repeated() {
        for text in [
            "https://root:s3cret@h:2379",
            "https://root:s3cret@h:99999",
            "htps://root:s3cret@h",
        ] {
            let error = Endpoint::parse(text, true).unwrap_err();
            assert!(!error.to_string().contains("s3cret"), "{error}");
        }
    }
}
