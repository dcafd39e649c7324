// SPDX-License-Identifier: Apache-2.0

//! A namespace with one of everything that is hard to create again.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};

use crate::backups::site::{IMAGE, Site};

const VOLUME: &str = "/var/lib/shop";
const KINDS: &str = "deploy,sts,svc,job,pvc,secret,cm,sa,role,rolebinding,widgets";

pub fn object(api_version: &str, kind: &str, name: &str, mut fields: Value) -> Value {
    fields["apiVersion"] = api_version.into();
    fields["kind"] = kind.into();
    fields["metadata"]["name"] = name.into();
    fields["metadata"]["namespace"] = "shop".into();
    fields
}

pub fn template(name: &str, script: &str) -> Value {
    let container = json!({"name": "main", "image": IMAGE, "command": ["sh", "-c", script]});
    json!({"metadata": {"labels": {"app": name}}, "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]}})
}

pub fn define_widgets(site: &Site) {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let columns = json!([{"name": "Size", "type": "integer", "jsonPath": ".spec.size"}]);
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": schema, "additionalPrinterColumns": columns});
    let spec = json!({"group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"}, "versions": [version]});
    site.create(&[object(
        "apiextensions.k8s.io/v1",
        "CustomResourceDefinition",
        "widgets.example.com",
        json!({"spec": spec}),
    )]);
    site.kubectl("wait crd/widgets.example.com --for=condition=Established");
    site.create(&[object(
        "example.com/v1",
        "Widget",
        "big",
        json!({"spec": {"size": 9_007_199_254_740_993_i64}}),
    )]);
    let uid = site.kubectl("get widget big -n shop -o=jsonpath={.metadata.uid}");
    let owner = json!({"apiVersion": "example.com/v1", "kind": "Widget", "name": "big", "uid": uid, "controller": true});
    site.create(&[object(
        "v1",
        "Secret",
        "owned",
        json!({"metadata": {"ownerReferences": [owner]}, "stringData": {"key": "s3cret"}}),
    )]);
}

pub fn install(site: &Site) {
    site.kubectl("create namespace shop");
    define_widgets(site);
    for line in [
        "secret generic payment-key --from-literal=key=s3cret",
        "service nodeport web --tcp=80",
        "serviceaccount reader",
        "role reader --verb=get --resource=pods",
        "rolebinding reader --role=reader --serviceaccount=shop:reader",
    ] {
        site.kubectl(&format!("create {line} -n shop"));
    }
    site.kubectl(r#"patch sa default -n shop -p={"imagePullSecrets":[{"name":"registry"}],"automountServiceAccountToken":false}"#);
    fs::create_dir(site.lab.node(0).host_path(VOLUME)).unwrap();
    let (size, modes) = (json!({"storage": "1Gi"}), json!(["ReadWriteOnce"]));
    let claim = json!({"metadata": {"name": "data"}, "spec": {"accessModes": modes, "resources": {"requests": size}}});
    let mut database = template("db", "sleep 9999");
    database["spec"]["containers"][0]["volumeMounts"] =
        json!([{"name": "data", "mountPath": "/data"}]);
    let job = |name, script| {
        let mut pod = template(name, script);
        pod["spec"]["restartPolicy"] = "Never".into();
        object("batch/v1", "Job", name, json!({"spec": {"template": pod}}))
    };
    site.create(&[
        object("v1", "PersistentVolume", "orders", json!({"spec": {"capacity": size, "accessModes": modes, "hostPath": {"path": VOLUME}}})),
        object("apps/v1", "Deployment", "web", json!({"spec": {"selector": {"matchLabels": {"app": "web"}}, "template": template("web", "sleep 9999")}})),
        object("apps/v1", "StatefulSet", "db", json!({"spec": {"selector": {"matchLabels": {"app": "db"}}, "template": database, "volumeClaimTemplates": [claim]}})),
        job("import", "sleep 9999"),
        job("finished", ":"),
    ]);
    site.kubectl("wait job/finished -n shop --for=condition=Complete --timeout=3m");
    in_database(site, "echo 42 orders > /data/file");
}

/// Waits for the workloads, and runs a script in the StatefulSet's pod.
pub fn in_database(site: &Site, script: &str) -> String {
    site.wait_for("get pods -n shop --no-headers", |pods| {
        pods.matches(" Running ").count() == 3
    });
    site.lab
        .kubectl_with(["exec", "-n", "shop", "db-0", "--", "sh", "-c", script])
        .succeed()
}

/// The objects without the fields that the server sets. Each UID is replaced by its object's name.
pub fn contents(site: &Site) -> BTreeMap<String, Value> {
    let items = |text: &str| {
        serde_json::from_str::<Value>(text).unwrap()["items"]
            .as_array()
            .unwrap()
            .clone()
    };
    let name =
        |item: &Value| format!("{}/{}", item["kind"], item["metadata"]["name"]).replace('"', "");
    let mut text = site.kubectl(&format!("get {KINDS} -n shop -ojson"));
    for item in items(&text) {
        text = text.replace(item["metadata"]["uid"].as_str().unwrap(), &name(&item));
    }
    let mut found = BTreeMap::new();
    for mut item in items(&text) {
        item["status"].take();
        for field in ["resourceVersion", "creationTimestamp", "generation"] {
            item["metadata"][field].take();
        }
        item["metadata"]["annotations"]["pv.kubernetes.io/bound-by-controller"].take();
        found.insert(name(&item), item);
    }
    found
}
