// SPDX-License-Identifier: Apache-2.0

//! What returns can be used again by Helm, by an operator and by a GitOps tool.

use std::fs;

use lab::{PATIENCE, assert_contains, assert_lacks, until};
use serde_json::json;

use crate::backups::shop::{self, object};
use crate::backups::site::{IMAGE, Site};
use crate::backups::undelete::{compact, follow, undelete};

#[test]
fn applications_work_again() {
    let helm = lab::setup::conda_packages(&["kubernetes-helm==4.2.0"]).unwrap();
    let mut site = Site::up("applications", 1, None);
    site.user = site.user.path_first(&helm.join("bin"));
    helm_upgrades_what_returns(&site);
    site.kubectl("create namespace shop");
    an_operator_finds_its_old_data(&site);
    what_goes_after_the_search_returns_too(&site);
    a_definition_waits_for_what_its_return_would_destroy(&site);
    a_namespace_was_created_again(&site);
    a_broken_definition_stops_only_its_own_objects(&site);
}

fn helm_upgrades_what_returns(site: &Site) {
    let mut pod = shop::template("web", "sleep 9999");
    pod["spec"]["containers"][0]["env"] = "ENV".into();
    let spec = json!({"selector": {"matchLabels": {"app": "web"}}, "template": pod});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec});
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]}});
    let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "web"}});
    let templates = format!("{deployment}\n---\n{service}\n---\n{role}\n")
        .replace(r#""ENV""#, "{{ toJson .Values.env }} ");
    fs::create_dir_all(site.user.file("web/templates")).unwrap();
    fs::write(
        site.user.file("web/Chart.yaml"),
        "apiVersion: v2\nname: web\nversion: 1.0.0\n",
    )
    .unwrap();
    fs::write(site.user.file("web/templates/all.yaml"), templates).unwrap();
    // Each upgrade changes one value and removes another.
    let upgrade = |names: &[&str]| {
        let values = Vec::from_iter(
            names
                .iter()
                .map(|it| json!({"name": it, "value": names.len().to_string()})),
        );
        let values = json!(values);
        site.user.expect(&format!("helm upgrade --install web ./web -n web --create-namespace --set-json 'env={values}'"), 0, &[]);
        assert_eq!(
            site.kubectl("get deployment web -n web -o=jsonpath={..env[*].name}"),
            names.join(" ")
        );
    };
    upgrade(&["A", "B", "C", "D", "E"]);

    site.user.expect("helm uninstall web -n web --wait", 0, &[]);
    let report = undelete(
        site,
        "--all -n web --yes",
        0,
        &["new external address", "clusterroles/web"],
    );
    follow(site, &report);
    site.kubectl("get clusterrole web");
    upgrade(&["A", "B", "C", "D"]);

    site.save_backup(&site.user.file("web.db"));
    site.kubectl("delete namespace web");
    undelete(site, "namespace/web --yes", 0, &[]);
    upgrade(&["A", "B", "C"]);

    // The earlier deletions would cause a question.
    compact(site);
    site.user
        .expect("helm uninstall web -n web --wait --keep-history", 0, &[]);
    follow(
        site,
        &undelete(site, "--all -n web --yes", 0, &["helm rollback web 3"]),
    );
    upgrade(&["A", "B"]);

    // A backup has the field managers as protobuf.
    site.kubectl("delete namespace web");
    undelete(site, "namespace/web --from web.db --yes", 0, &[]);
    upgrade(&["A"]);
}

/// A stand-in for an operator. It waits for the widget, and creates whichever of its objects is missing.
fn stand_in_operator(site: &Site, empty: &[serde_json::Value]) -> Vec<String> {
    until("the widget", PATIENCE, || {
        site.lab
            .kubectl_with(["get", "widget/big", "-n", "shop"])
            .attempt()
    })
    .unwrap();
    let create = |it: &serde_json::Value| {
        site.lab
            .kubectl_with(["create", "-f-"])
            .input(it.to_string())
            .attempt()
            .ok()
    };
    empty.iter().filter_map(create).collect()
}

fn an_operator_finds_its_old_data(site: &Site) {
    shop::define_widgets(site);
    let spec = json!({"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
    let empty = [
        object("v1", "Secret", "owned", json!({})),
        object("v1", "PersistentVolumeClaim", "owned", spec),
    ];
    let widget = || site.kubectl("get widget/big -n shop -o=jsonpath={.metadata.uid}");
    let mut claim = empty[1].clone();
    claim["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "example.com/v1", "kind": "Widget", "name": "big", "uid": widget()}]);
    site.create(&[claim]);
    site.save_backup(&site.user.file("widgets.db"));
    for (deletion, arguments, count) in [
        (
            "widget/big -n shop",
            "widget/big -n shop",
            "undeleted 3 objects",
        ),
        (
            "crd/widgets.example.com",
            "crd/widgets.example.com",
            "undeleted 4 objects",
        ),
        (
            "crd/widgets.example.com",
            "--all -n shop",
            "undeleted 4 objects",
        ),
        (
            "crd/widgets.example.com",
            "crd/widgets.example.com --from widgets.db",
            "undeleted 4 objects",
        ),
    ] {
        compact(site);
        site.kubectl(&format!("delete {deletion}"));
        site.wait_for(
            "get secret/owned pvc/owned -n shop --ignore-not-found",
            str::is_empty,
        );
        std::thread::scope(|scope| {
            let operator = scope.spawn(|| stand_in_operator(site, &empty));
            undelete(site, &format!("{arguments} --yes"), 0, &[count]);
            assert_eq!(operator.join().unwrap(), [""; 0]);
        });
        let owners = site
            .kubectl("get secret/owned pvc/owned -n shop -o=jsonpath={..ownerReferences[*].uid}");
        assert_eq!(owners, [widget(), widget()].join(" "));
        assert_eq!(
            site.kubectl("get secret/owned -n shop -o=jsonpath={.data.key}"),
            "czNjcmV0"
        );
    }
}

fn what_goes_after_the_search_returns_too(site: &Site) {
    let finalizers = |list| {
        site.kubectl(&format!(
            r#"patch widget/big -n shop --type=merge -p={{"metadata":{{"finalizers":{list}}}}}"#
        ))
    };
    finalizers(r#"["example.com/hold"]"#);
    site.kubectl("delete widget/big -n shop --wait=false");
    let refusal = undelete(site, "widget/big -n shop --yes", 3, &["still terminating"]);
    finalizers("[]");
    site.wait_for(
        "get secret/owned pvc/owned -n shop --ignore-not-found",
        str::is_empty,
    );
    assert_contains(&follow(site, &refusal), "undeleted 3 objects");
    finalizers("[]");
}

/// The late Secret stands for one that the garbage collector had not reached when the definition went.
fn a_definition_waits_for_what_its_return_would_destroy(site: &Site) {
    let uid = site.kubectl("get widget/big -n shop -o=jsonpath={.metadata.uid}");
    compact(site);
    site.kubectl("delete crd/widgets.example.com");
    site.wait_for(
        "get secret/owned pvc/owned -n shop --ignore-not-found",
        str::is_empty,
    );
    // The garbage collector would remember the kind in its own version for a while.
    let owner =
        json!({"apiVersion": "example.com/v2", "kind": "Widget", "name": "big", "uid": uid});
    site.create(&[object(
        "v1",
        "Secret",
        "late",
        json!({"metadata": {"ownerReferences": [owner]}}),
    )]);
    let report = undelete(
        site,
        "crd/widgets.example.com --yes",
        1,
        &["undeleted 0 objects", "secrets/late"],
    );
    assert_contains(&follow(site, &report), "undeleted 4 objects");
    site.kubectl("get secret/late -n shop");
}

fn a_namespace_was_created_again(site: &Site) {
    let create = |value| {
        site.kubectl("create namespace again");
        site.kubectl("create configmap same -n again --from-literal=a=b");
        site.kubectl(&format!(
            "create configmap other -n again --from-literal=a={value}"
        ));
        site.wait_for("get serviceaccount default -n again", |_| true);
    };
    create(1);
    site.kubectl("label namespace again pod-security.kubernetes.io/enforce=restricted");
    site.kubectl(r#"patch sa default -n again -p={"imagePullSecrets":[{"name":"registry"}]}"#);
    site.save_backup(&site.user.file("again.db"));
    site.kubectl("delete namespace again");
    create(2);
    let taken = [
        "configmaps/other in again, namespaces/again, serviceaccounts/default in again exist again, but differ",
    ];
    undelete(site, "namespace/again --from again.db --yes", 3, &taken);
    let refusal = undelete(site, "namespace/again --yes", 3, &taken);
    let value = || site.kubectl("get configmap other -n again -o=jsonpath={.data.a}");
    assert_eq!(value(), "2");
    follow(site, &refusal);
    assert_contains(
        &site.kubectl("get namespace again --show-labels"),
        "restricted",
    );
    assert_contains(&site.kubectl("get sa default -n again -ojson"), "registry");
    assert_eq!(value(), "1");
    undelete(site, "namespace/again --yes", 0, &["create nothing"]);
}

fn a_broken_definition_stops_only_its_own_objects(site: &Site) {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let webhook =
        json!({"conversionReviewVersions": ["v1"], "clientConfig": {"url": "https://127.0.0.1:1"}});
    let patch = json!({"spec": {
        "versions": [{"name": "v1", "served": true, "storage": false, "schema": schema}, {"name": "v2", "served": true, "storage": true, "schema": schema}],
        "conversion": {"strategy": "Webhook", "webhook": webhook},
    }});
    site.kubectl(&format!(
        "patch crd/widgets.example.com --type=merge -p={patch}"
    ));
    site.wait_for("get --raw /apis/example.com/v2", |_| true);
    site.kubectl(&format!(
        "run held -n web --image={IMAGE} --overrides={}",
        json!({"metadata": {"finalizers": ["example.com/hold"]}})
    ));
    compact(site);
    site.kubectl("delete namespace web --wait=false");
    site.kubectl("create secret generic lost -n shop --from-literal=key=s3cret");
    site.kubectl("delete secret lost -n shop");
    let report = undelete(
        site,
        "--all -A --yes",
        1,
        &[
            "widgets.example.com were not read",
            "conversion webhook",
            "namespaces/web is still being deleted",
        ],
    );
    assert_lacks(&report, "readyz");
    site.kubectl("get secret lost -n shop");
}
