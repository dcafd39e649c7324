// SPDX-License-Identifier: Apache-2.0

//! What is refused or only reported.

use lab::{assert_contains, assert_lacks, printed_commands};
use serde_json::json;

use crate::statefulsets::site::Site;

fn refused(site: &Site<'_>, phrases: &[&str]) -> String {
    let text = site.user.expect_replace("node etcd-2 --yes", 3, phrases);
    assert_lacks(&site.field("pods", "{..image}"), "stopped");
    text
}

pub fn patch_as_administrator(site: &Site<'_>, advice: &str) {
    let command = printed_commands(advice)
        .find(|it| it.contains(" patch "))
        .unwrap();
    site.user
        .expect(&command.replace("--as owner", ""), 0, &["patched"]);
}

pub fn before_any_change(site: &Site<'_>) {
    site.corrupt(&[2]);
    let name = &site.set.namespace;
    site.user.expect(
        "kubectl etcd-health -A",
        4,
        &["control-plane", &format!("{name}/etcd degraded")],
    );

    site.kubectl(r#"patch role kubectl-etcd --type=json -p=[{"op":"remove","path":"/rules/3"}]"#);
    let text = refused(
        site,
        &["may not patch pods, patch pods/ephemeralcontainers"],
    );
    site.set
        .kubectl()
        .input(&text[text.find("  apiVersion").unwrap()..])
        .call(["replace", "-f-"]);

    let owner = json!([{"apiVersion": "v1", "kind": "Secret", "name": "etcd", "uid": site.field("secret etcd", "{.metadata.uid}")}]);
    let set_owner = |owner| {
        site.kubectl(&format!(
            "patch statefulset etcd --type=merge -p={}",
            json!({"metadata": {"ownerReferences": owner}})
        ))
    };
    set_owner(owner);
    refused(site, &["Secret etcd owns it"]);
    set_owner(json!(null));

    let policy = site.admit_only(&["UPDATE"], "false", "label pod etcd-2 a=b");
    refused(site, &["a new rule", "(not-admitted)"]);
    drop(policy);
    assert_eq!(site.field("pods", "{..ephemeralContainers}"), "");

    site.kubectl("rollout restart statefulset etcd");
    site.wait_for_report("rollout-stuck");
    patch_as_administrator(site, &refused(site, &["(rollout-unfinished)"]));
    site.kubectl(r#"patch service etcd -p={"spec":{"publishNotReadyAddresses":false}}"#);
    site.kubectl("label service etcd kustomize.toolkit.fluxcd.io/name=apps");
    patch_as_administrator(site, &refused(site, &["(address-unpublished)", "Flux"]));
    let annotations = site.field("service etcd", "{.metadata.annotations}");
    assert_contains(
        &annotations,
        r#""kustomize.toolkit.fluxcd.io/reconcile":"disabled""#,
    );

    // The pod that copies the helper normally requests nothing.
    let minimum = json!({"type": "Container", "min": {"cpu": "10m"}});
    site.create(&json!({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "cpu"}, "spec": {"limits": [minimum]}}));
    site.under_writer(|| drop(site.repair()));
}

pub fn pod_faults(site: &Site<'_>) {
    // Without its claim, the pod gets a new one, for which the lab has no volume.
    site.kubectl("delete pvc/data-etcd-2 pod/etcd-2");
    let report = site.wait_for_report("volume-unbound");
    site.user.expect(
        printed_commands(&report)
            .find(|it| it.contains("describe"))
            .unwrap(),
        0,
        &["Pending"],
    );
    refused(site, &["has no pod on a node"]);

    site.kubectl(r#"patch statefulset etcd -p={"spec":{"template":{"spec":{"nodeSelector":{"disk":"none"}}}}}"#);
    site.kubectl(&format!(
        r#"patch pv {}-2 -p={{"spec":{{"claimRef":{{"uid":null}}}}}}"#,
        site.set.namespace
    ));
    site.kubectl("delete pod etcd-2");
    site.wait_for_report("pod-pending");
}

pub fn unreadable_secret(site: &Site<'_>) {
    site.kubectl(
        r#"patch role kubectl-etcd --type=json -p=[{"op":"remove","path":"/rules/2/resources/3"}]"#,
    );
    let report = site.wait_for_report("Secret etcd");
    for claim in ["without quorum", "QUORUM LOST", "HEALTHY"] {
        assert_lacks(&report, claim);
    }
    assert_contains(&report, "--user");
}
