// SPDX-License-Identifier: Apache-2.0

//! What is refused or only reported.

use lab::{assert_lacks, printed_commands};
use serde_json::json;

use crate::site::Site;

fn refused(site: &Site<'_>, phrases: &[&str]) -> String {
    let text = site.user.expect_replace("node etcd-2 --yes", 3, phrases);
    assert_lacks(&site.field("pods", "{..image}"), "stopped");
    text
}

fn patch_as_administrator(site: &Site<'_>, advice: &str) {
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

    let (version, metadata) = ("admissionregistration.k8s.io/v1", json!({"name": name}));
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["pods"]});
    let check = json!({"expression": format!("object.metadata.namespace != '{name}'"), "message": "pods are frozen"});
    let policy = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": version, "kind": "ValidatingAdmissionPolicy", "metadata": metadata,
         "spec": {"matchConstraints": {"resourceRules": [rule]}, "validations": [check]}},
        {"apiVersion": version, "kind": "ValidatingAdmissionPolicyBinding", "metadata": metadata,
         "spec": {"policyName": name, "validationActions": ["Deny"]}},
    ]});
    let change_policy = |verb, is_allowed| {
        site.set
            .kubectl()
            .input(policy.to_string())
            .call([verb, "-f-"]);
        lab::eventually("the policy", || {
            lab::require(
                site.set
                    .kubectl()
                    .args(["label", "pod", "etcd-2", "a=b", "--dry-run=server"])
                    .try_it()
                    == is_allowed,
                verb,
            )
        });
    };
    change_policy("create", false);
    refused(site, &["pods are frozen", "(not-admitted)"]);
    change_policy("delete", true);
    assert_eq!(site.field("pods", "{..ephemeralContainers}"), "");

    site.kubectl("rollout restart statefulset etcd");
    site.wait_for_report("rollout-stuck");
    patch_as_administrator(site, &refused(site, &["(rollout-unfinished)"]));
    site.kubectl(r#"patch service etcd -p={"spec":{"publishNotReadyAddresses":false}}"#);
    patch_as_administrator(site, &refused(site, &["(address-unpublished)"]));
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
