// SPDX-License-Identifier: Apache-2.0

//! Derives the likely paths of a client certificate from a server's settings.

use model::EtcdConfig;

/// Returns the candidate paths of a client's CA, certificate and key, best first.
///
/// RKE1 sets `ETCDCTL_*`, RKE2 has a fixed directory, and kubeadm keeps a `healthcheck-client` pair
/// beside the server's. A peer certificate allows client use, and the server's often does too.
pub fn certificate_paths(
    env: impl Fn(&str) -> Option<String>,
    config: &EtcdConfig,
) -> Vec<[String; 3]> {
    let mut candidates = Vec::new();
    let config_ca = config.get("trusted-ca-file").map(str::to_owned);
    let ca = env("ETCDCTL_CACERT")
        .or_else(|| env("ETCDCTL_CA_FILE"))
        .or_else(|| config_ca.clone());
    let cert = env("ETCDCTL_CERT").or_else(|| env("ETCDCTL_CERT_FILE"));
    let key = env("ETCDCTL_KEY").or_else(|| env("ETCDCTL_KEY_FILE"));
    if let (Some(ca), Some(cert), Some(key)) = (ca.clone(), cert, key) {
        candidates.push([ca, cert, key]);
    }
    let config_file = config.config_file.as_deref();
    if let Some(directory) = config_file.and_then(|file| file.strip_suffix("/db/etcd/config")) {
        let file = |name: &str| format!("{directory}/tls/etcd/{name}");
        // RKE2 mounts only one of these pairs into its pods.
        for pair in ["server-client", "client"] {
            let (cert, key) = (file(&format!("{pair}.crt")), file(&format!("{pair}.key")));
            candidates.push([file("server-ca.crt"), cert, key]);
        }
    }
    // The remaining candidates come from the server's settings, so its CA takes precedence.
    let Some(ca) = config_ca.or(ca) else {
        return candidates;
    };
    if let Some((directory, _)) = config
        .get("cert-file")
        .and_then(|file| file.rsplit_once('/'))
        && directory.ends_with("/etcd")
    {
        let file = |extension: &str| format!("{directory}/healthcheck-client.{extension}");
        candidates.push([ca.clone(), file("crt"), file("key")]);
    }
    for (cert, key) in [
        ("peer-cert-file", "peer-key-file"),
        ("cert-file", "key-file"),
    ] {
        if let (Some(cert), Some(key)) = (config.get(cert), config.get(key)) {
            candidates.push([ca.clone(), cert.to_owned(), key.to_owned()]);
        }
    }
    candidates
}
