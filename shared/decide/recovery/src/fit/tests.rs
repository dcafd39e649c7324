// SPDX-License-Identifier: Apache-2.0

use kube_objects::ResourceName;
use serde_json::{Value, json};

use super::*;

fn backup(resource: &str, group: &str, value: &[u8]) -> Profile {
    let values = ValueGroup {
        resource: ResourceName::new(resource, group),
        sealing: Sealing::of(value),
        count: 1,
        samples: vec![(Vec::new(), value.to_vec())],
    };
    Profile {
        values: vec![values],
        ..Profile::default()
    }
}

fn server(resources: &[&str], providers: Value) -> ApiServer {
    let config = EncryptionConfig::from_document(
        &json!({"resources": [{"resources": resources, "providers": providers}]}),
    )
    .unwrap();
    ApiServer {
        encryption: Encryption::File {
            path: "/etc/keys.yaml".to_owned(),
            config,
        },
        ..ApiServer::default()
    }
}

fn outcome(aspect: Aspect, backup: &Profile, server: ApiServer) -> Outcome {
    compare(backup, &[server], &[])
        .iter()
        .filter(|it| it.aspect == aspect)
        .map(|it| it.outcome)
        .max()
        .unwrap()
}

#[test]
fn plain_values_need_the_identity_provider_wherever_a_pattern_covers_them() {
    let (plain, kms) = (
        backup("deployments", "apps", b"k8s\0"),
        json!({"kms": {"name": "vault"}}),
    );
    for (pattern, expected) in [
        ("*.*", Outcome::Unreadable),
        ("*.apps", Outcome::Unreadable),
        ("deployments.apps", Outcome::Unreadable),
        ("*.", Outcome::Matches),
        ("secrets", Outcome::Matches),
    ] {
        assert_eq!(
            outcome(Aspect::Encryption, &plain, server(&[pattern], json!([kms]))),
            expected,
            "{pattern}"
        );
        assert_eq!(
            outcome(
                Aspect::Encryption,
                &plain,
                server(&[pattern], json!([kms, {"identity": {}}]))
            ),
            Outcome::Matches
        );
    }
}

#[test]
fn a_kms_provider_is_never_said_to_match() {
    let sealed = backup("secrets", "", b"k8s:enc:kms:v2:vault:...");
    let with = |name, version| {
        outcome(
            Aspect::Encryption,
            &sealed,
            server(
                &["secrets"],
                json!([{"kms": {"name": name, "apiVersion": version}}]),
            ),
        )
    };
    assert_eq!(
        [
            with("vault", "v2"),
            with("other", "v2"),
            with("vault", "v1")
        ],
        [
            Outcome::NotChecked,
            Outcome::Unreadable,
            Outcome::Unreadable
        ]
    );
}

#[test]
fn an_older_api_server_is_refused_unless_it_has_shared_the_data() {
    for (stored, running, expected) in [
        ("v1.34.1", "v1.33.9", Outcome::Unreadable),
        ("v1.34.1 v1.33.9", "v1.33.9", Outcome::Matches),
        ("v1.34.3", "v1.34.0", Outcome::Matches),
        ("v1.33.1", "v1.34.0", Outcome::Matches),
        ("v1.9.1", "v1.34.0", Outcome::Differs),
        ("", "v1.34.0", Outcome::NotChecked),
        ("v1.34.0", "latest", Outcome::NotChecked),
    ] {
        let backup = Profile {
            server_versions: stored.split(' ').map(str::to_owned).collect(),
            ..Profile::default()
        };
        let server = ApiServer {
            version: Some(running.to_owned()),
            ..ApiServer::default()
        };
        assert_eq!(
            outcome(Aspect::Version, &backup, server),
            expected,
            "{stored} on {running}"
        );
    }
}

#[test]
fn another_range_or_prefix_is_found() {
    let backup = Profile {
        service_address: Some("10.96.0.1".to_owned()),
        prefix: "/other".to_owned(),
        ..Profile::default()
    };
    let with = |range: &str| ApiServer {
        service_range: Some(range.to_owned()),
        ..ApiServer::default()
    };
    assert_eq!(
        outcome(
            Aspect::ServiceRange,
            &backup,
            with("10.96.0.0/12,fd00::/108")
        ),
        Outcome::Matches
    );
    assert_eq!(
        outcome(Aspect::ServiceRange, &backup, with("10.43.0.0/16")),
        Outcome::Differs
    );
    assert_eq!(
        outcome(Aspect::Prefix, &backup, with("")),
        Outcome::Unreadable
    );
    assert_eq!(compare(&backup, &[], &[])[0].outcome, Outcome::NotChecked);
}

#[test]
fn on_rke2_and_k3s_the_token_decides_instead_of_the_keys() {
    use kube_objects::{BootstrapKey, ServerToken};
    let sealed = Profile {
        // `printf old | sha256sum`
        bootstrap_keys: Vec::from_iter(BootstrapKey::parse(b"/bootstrap/cba06b5736fa")),
        ca_hashes: vec!["beef".to_owned()],
        ca_fingerprints: vec!["server CA".to_owned()],
        ..backup("secrets", "", b"k8s:enc:aescbc:v1:key:...")
    };
    for (text, used_for, encrypts_secrets, expected) in [
        ("old", TokenUse::Start, true, None),
        ("K10beef::server:old", TokenUse::Start, true, None),
        ("K10f00d::server:old", TokenUse::Reset, true, None),
        (
            "K10f00d::server:old",
            TokenUse::Start,
            true,
            Some("names another CA"),
        ),
        (
            "new",
            TokenUse::Reset,
            true,
            Some("the token in /a/file is not"),
        ),
        ("old", TokenUse::Start, false, Some("does not decrypt any")),
    ] {
        let tokens = vec![Token {
            used_for,
            place: "/a/file".to_owned(),
            token: Some(ServerToken::parse(text)),
        }];
        let server = ApiServer {
            ca_fingerprints: vec!["client CA".to_owned()],
            server: Some(Server {
                tokens,
                encrypts_secrets,
            }),
            ..ApiServer::default()
        };
        let mut faults = compare(&sealed, &[server], &[]);
        faults.retain(|it| it.outcome > Outcome::NotChecked);
        assert_eq!(faults.len(), expected.iter().len(), "{text}: {faults:?}");
        assert!(
            faults
                .iter()
                .zip(expected)
                .all(|(it, words)| it.detail.contains(words)),
            "{faults:?}"
        );
    }
}

#[test]
fn a_node_outside_the_pod_range_is_found() {
    let node = Node {
        pod_ranges: vec!["10.244.1.0/24".to_owned(), "fd00:1::/64".to_owned()],
        ..Node::default()
    };
    let backup = Profile {
        nodes: vec![node],
        ..Profile::default()
    };
    let of = |text: &str| PodRange::Of(text.to_owned());
    for (pod_range, expected) in [
        (of("10.244.0.0/16,fd00::/16"), Outcome::Matches),
        (of("10.244.0.0/16"), Outcome::Differs),
        (of("192.168.0.0/16,fd00::/16"), Outcome::Differs),
        (PodRange::Unused, Outcome::Matches),
        (PodRange::Unknown, Outcome::NotChecked),
    ] {
        let server = ApiServer {
            pod_range,
            ..ApiServer::default()
        };
        assert_eq!(outcome(Aspect::PodRange, &backup, server), expected);
    }
}
