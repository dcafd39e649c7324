// SPDX-License-Identifier: Apache-2.0

//! Finds out whether an etcd belongs to a kubeconfig context, by comparing the CA of its Kubernetes cluster.

use etcd_api::{Dialer, Endpoint, EtcdClient, GetOptions};
use etcd_files::Comparison;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use kubernetes::CurrentContext;
use net::{Pem, TlsMaterial};

use crate::access::{Access, Settings};

/// Where Talos, kubeadm, kubespray, RKE1, RKE2, k3s and k0s keep the CA that signs the API server's certificate.
const FILES: [&str; 7] = [
    "/system/secrets/kubernetes/kube-apiserver/ca.crt",
    "/etc/kubernetes/pki/ca.crt",
    "/etc/kubernetes/ssl/ca.crt",
    "/etc/kubernetes/ssl/kube-ca.pem",
    "/var/lib/rancher/rke2/server/tls/server-ca.crt",
    "/var/lib/rancher/k3s/server/tls/server-ca.crt",
    "/var/lib/k0s/pki/ca.crt",
];

/// Kubernetes publishes that CA here since 1.20.
const KEY: &str = "/registry/configmaps/kube-system/kube-root-ca.crt";

const END: &str = "-----END CERTIFICATE-----";

/// Compares the context's CA with that on the nodes, or else with that in etcd. A difference names its place.
pub(crate) async fn compare(access: &Access, context: &CurrentContext) -> Comparison<String> {
    let Some(ca) = &context.ca else {
        return Comparison::not_compared("the context has no CA");
    };
    match compare_on_nodes(&access.settings, ca).await {
        Comparison::NotCompared(_)
            if access
                .report
                .talos
                .as_ref()
                .is_some_and(|it| it.limit.is_some()) =>
        {
            Comparison::not_compared("reading the Kubernetes CA of a node needs the role os:admin")
        }
        Comparison::NotCompared(_) => compare_in_etcd(access, ca).await,
        compared => compared,
    }
}

/// `ca` is a fingerprint. Nodes without a Kubernetes CA, such as those of an external etcd, are left out.
pub(super) async fn compare_on_nodes(settings: &Settings, ca: &str) -> Comparison<String> {
    let nodes = settings.nodes.all().into_iter();
    let reads = nodes.filter_map(|it| it.machine.ok()).map(async |machine| {
        let files = join_all(FILES.map(|path| machine.read_text(path))).await;
        let texts = Vec::from_iter(files.into_iter().flatten());
        compare_text(&texts.join("\n"), ca, machine.name())
    });
    let mut results = join_all(reads).await;
    results.retain(|it| !matches!(it, Comparison::NotCompared(_)));
    let all = results.into_iter().reduce(Comparison::and);
    all.unwrap_or_else(|| Comparison::not_compared("no node has a Kubernetes CA"))
}

async fn compare_in_etcd(access: &Access, ca: &str) -> Comparison<String> {
    let Ok(dialer) = access.dialer() else {
        return Comparison::not_compared("the certificates for etcd are unusable");
    };
    let read = async |endpoint| Some((endpoint, stored_ca(access, &dialer, endpoint).await?));
    let mut reads = FuturesUnordered::from_iter(access.seeds.iter().map(read));
    while let Some(read) = reads.next().await {
        if let Some((endpoint, text)) = read {
            return compare_text(&text, ca, &endpoint.to_string());
        }
    }
    Comparison::not_compared("no node or member shows a Kubernetes CA")
}

/// Needs no quorum, unless a login does.
async fn stored_ca(access: &Access, dialer: &Dialer, endpoint: &Endpoint) -> Option<String> {
    let client = EtcdClient::connect(dialer, endpoint, access.settings.command_timeout).await;
    let mut client = client.ok()?;
    if let Some(login) = &access.login {
        client
            .authenticate(&login.name, &login.password)
            .await
            .ok()?;
    }
    let response = client
        .range(KEY, GetOptions::new().with_serializable())
        .await;
    let value = response.ok()?.kvs.pop().unwrap_or_default().value;
    Some(String::from_utf8_lossy(&value).into_owned())
}

/// Looks for the CA among the PEM certificates in `text`, which can be a ConfigMap in protobuf.
fn compare_text(text: &str, ca: &str, place: &str) -> Comparison<String> {
    let mut certificates: Vec<String> = Vec::new();
    for part in text.split_inclusive(END).filter(|it| it.ends_with(END)) {
        let start = part.find("-----BEGIN CERTIFICATE-----");
        certificates.extend(start.map(|start| format!("{}\n", &part[start..])));
    }
    // During a rotation, a kubeconfig has the whole bundle.
    certificates.push(certificates.concat());
    let fingerprints = Vec::from_iter(certificates.into_iter().filter_map(fingerprint));
    if fingerprints.is_empty() {
        Comparison::not_compared(format!("{place} shows no Kubernetes CA"))
    } else if fingerprints.iter().any(|it| it == ca) {
        Comparison::Agrees
    } else {
        Comparison::Differs(place.to_owned())
    }
}

fn fingerprint(pem: String) -> Option<String> {
    let ca = Some(Pem {
        origin: String::new(),
        text: pem.into_bytes(),
    });
    TlsMaterial {
        ca,
        ..TlsMaterial::default()
    }
    .ca_fingerprint()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ca_is_found_in_a_bundle_and_in_protobuf() {
        let [a, b] =
            ["AAAA", "BBBB"].map(|it| format!("-----BEGIN CERTIFICATE-----\n{it}\n{END}\n"));
        let compare =
            |text: &str, ca: &str| compare_text(text, &fingerprint(ca.to_owned()).unwrap(), "n1");
        let bundle = format!("{b}{a}");
        assert_eq!(
            compare(&format!("k8s\0\x06ca.crt\x12{a}\x1a"), &a),
            Comparison::Agrees
        );
        assert_eq!(compare(&bundle, &a), Comparison::Agrees);
        assert_eq!(compare(&bundle, &bundle), Comparison::Agrees);
        assert_eq!(compare(&b, &a), Comparison::Differs("n1".to_owned()));
        assert!(matches!(
            compare("k8s:enc:aescbc:v1:", &a),
            Comparison::NotCompared(_)
        ));
    }
}
