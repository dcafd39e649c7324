// SPDX-License-Identifier: Apache-2.0

//! Changes something under a running pod, asks `preflight`, and then deletes the pod to see whether it was right.

use std::os::unix::fs::FileExt;
use std::time::Duration;

use lab::{Output, assert_contains, until};
use serde_json::{Value, json};

use crate::statefulsets::site::Site;

/// Several times what a healthy pod needs.
const PATIENCE: Duration = Duration::from_secs(45);

fn returns(site: &Site<'_>, limit: Duration) -> bool {
    let read = || {
        site.set.etcdctl_at(&site.set.url(1, 2379)).unwrap().args([
            "get",
            "/seed/99",
            "--keys-only",
        ])
    };
    until("the member", limit, || read().attempt()).is_ok_and(|it| it.contains("/seed/99"))
}

/// A harmless change has no cause.
fn check(site: &Site<'_>, cause: Option<&str>) {
    let container = || site.field("pod etcd-1", "{.status.containerStatuses[0].containerID}");
    let before = container();
    let output = Output::of(&mut site.user.shell(&site.user.health("preflight etcd-1")));
    println!("{}", output.text());
    assert_eq!(container(), before);
    site.kubectl("delete pod etcd-1");
    assert_eq!(returns(site, PATIENCE), cause.is_none());
    let row = output
        .stdout
        .lines()
        .find(|it| it.starts_with("etcd-1  "))
        .unwrap();
    assert_contains(
        row,
        if cause.is_some() {
            "would not start"
        } else {
            "would start"
        },
    );
    assert_contains(&output.stdout, cause.unwrap_or_default());
}

fn recreate(site: &Site<'_>) {
    site.kubectl("delete pod etcd-1 --ignore-not-found");
    assert!(returns(site, 4 * PATIENCE));
}

fn patch(site: &Site<'_>, operation: &str, path: &str, value: &Value) {
    let patch = json!([{"op": operation, "path": path, "value": value}]);
    site.kubectl(&format!("patch statefulset etcd --type=json -p={patch}"));
}

pub fn predictions(site: &Site<'_>) {
    let first_flag = "/spec/template/spec/containers/0/args/0";
    site.show_volumes();
    // Otherwise the controller would apply each change at once.
    patch(
        site,
        "replace",
        "/spec/updateStrategy",
        &json!({"type": "OnDelete"}),
    );
    check(site, None);

    patch(
        site,
        "add",
        first_flag,
        &json!("--quota-backend-bytes=8589934592"),
    );
    check(site, None);
    patch(
        site,
        "replace",
        first_flag,
        &json!("--quota-backend-bytes=8GB"),
    );
    check(site, Some("[settings-rejected]"));
    patch(site, "remove", first_flag, &Value::Null);
    recreate(site);

    for object in ["configmap etcd", "secret etcd"] {
        let mut saved: Value =
            serde_json::from_str(&site.kubectl(&format!("get {object} -ojson"))).unwrap();
        saved["metadata"] = json!({"name": "etcd"});
        site.kubectl(&format!("delete {object}"));
        check(site, Some("[pod-cannot-start]"));
        site.create(&saved);
        recreate(site);
    }

    let probe = "run etcd-1x --image=a --overrides={\"spec\":{\"containers\":[{\"name\":\"a\",\"image\":\"a\",\"securityContext\":{\"allowPrivilegeEscalation\":false,\"runAsNonRoot\":true,\"capabilities\":{\"drop\":[\"ALL\"]},\"seccompProfile\":{\"type\":\"RuntimeDefault\"}}}]}}";
    let policy = site.admit_only(&["CREATE"], "has(object.metadata.labels.team)", probe);
    check(site, Some("[pod-cannot-start]"));
    drop(policy);
    recreate(site);

    let log = lab::paths_in(site.set.data_dir(1).join("wal"))
        .find(|it| it.extension().is_some_and(|it| it == "wal"));
    let log = std::fs::OpenOptions::new()
        .write(true)
        .open(log.unwrap())
        .unwrap();
    log.write_all_at(b"XXXXXXXX", 9000).unwrap();
    check(site, Some("[latent-damage]"));
    site.repair();
}
