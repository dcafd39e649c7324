// SPDX-License-Identifier: Apache-2.0

//! Chooses the proxy for an API server.

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;

/// Chooses the proxy for a server as kubectl does (Go's net/http ProxyFromEnvironment). `configured` is
/// the kubeconfig's `proxy-url`. Otherwise the environment applies, except for loopback and `NO_PROXY`.
///
/// An error names the invalid setting but not its value, which may contain a password.
pub(super) fn proxy_to(
    server: &Uri,
    configured: Option<&str>,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>, &'static str> {
    let variable = |names: [&str; 2]| {
        let mut values = names.into_iter().filter_map(&environment);
        values.find(|value| !value.is_empty())
    };
    if let Some(configured) = configured.filter(|configured| !configured.is_empty()) {
        return parse_url(configured)
            .map(Some)
            .ok_or("the kubeconfig's proxy-url");
    }
    let (proxy, setting) = if server.scheme_str() == Some("http") {
        (variable(["HTTP_PROXY", "http_proxy"]), "HTTP_PROXY")
    } else {
        (variable(["HTTPS_PROXY", "https_proxy"]), "HTTPS_PROXY")
    };
    let Some(proxy) = proxy.filter(|_| !is_loopback(server)) else {
        return Ok(None);
    };
    let no_proxy = variable(["NO_PROXY", "no_proxy"]).unwrap_or_default();
    let authority = server.authority().map(http::uri::Authority::as_str);
    let mut entries = no_proxy.split(',').map(str::trim);
    if entries.any(|entry| entry == "*" || Some(entry) == authority) {
        return Ok(None);
    }
    // Go treats `*.example.org` as `.example.org`.
    let no_proxy = no_proxy.replace("*.", ".");
    // The matcher only evaluates NO_PROXY, so its proxy URL is a placeholder.
    let rules = Matcher::builder()
        .all("http://proxy")
        .no(no_proxy)
        .build_lossy();
    if rules.intercept(server).is_none() {
        return Ok(None);
    }
    parse_url(&proxy).map(Some).ok_or(setting)
}

/// Parses a proxy URL. As in Go, the default scheme is http.
fn parse_url(text: &str) -> Option<Uri> {
    if text.contains("://") {
        return text.parse().ok();
    }
    format!("http://{text}").parse().ok()
}

fn is_loopback(server: &Uri) -> bool {
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']);
    let address = host.parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_proxy_is_the_one_that_kubectl_takes() {
        let no_proxy = "10.0.0.0/8,*.corp.example,localhost,";
        let environment = |name: &str| match name {
            "HTTPS_PROXY" => Some("http://me:secret@proxy.corp.example:3128".to_owned()),
            "NO_PROXY" => Some(no_proxy.to_owned()),
            _ => None,
        };
        let environment_proxy = Some("http://me:secret@proxy.corp.example:3128/");
        let cases = [
            ("https://api.example.org:6443", None, environment_proxy),
            ("https://192.168.1.1:6443", None, environment_proxy),
            ("https://10.1.2.3:6443", None, None),
            ("https://api.corp.example", None, None),
            ("https://127.0.0.1:6443", None, None),
            ("https://[::1]:6443", None, None),
            ("http://api.example.org", None, None),
            (
                "https://10.1.2.3:6443",
                Some("socks5://127.0.0.1:1080"),
                Some("socks5://127.0.0.1:1080/"),
            ),
        ];
        for (server, configured, want) in cases {
            let got = proxy_to(&server.parse().unwrap(), configured, environment).unwrap();
            let got = got.map(|url| url.to_string());
            assert_eq!(got.as_deref(), want, "{server}");
        }
        for no_proxy in ["*", "other, 10.1.2.3:6443"] {
            let environment = |name: &str| match name {
                "HTTPS_PROXY" => Some("proxy:3128".to_owned()),
                "NO_PROXY" => Some(no_proxy.to_owned()),
                _ => None,
            };
            let server = "https://10.1.2.3:6443".parse().unwrap();
            assert_eq!(proxy_to(&server, None, environment), Ok(None), "{no_proxy}");
        }
        let broken = |name: &str| (name == "https_proxy").then(|| "http://a b".to_owned());
        let server = "https://10.1.2.3".parse().unwrap();
        assert_eq!(proxy_to(&server, None, broken), Err("HTTPS_PROXY"));
    }
}
