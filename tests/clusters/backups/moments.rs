// SPDX-License-Identifier: Apache-2.0

//! What was lost returns, and not what has replaced it since.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use lab::{assert_contains, assert_lacks, printed_commands};
use serde_json::{Value, json};

use crate::backups::hours_later::forget;
use crate::backups::shop::{self, object};
use crate::backups::site::{KEY, Site};
use crate::backups::undelete::{follow, undelete};

fn site(name: &str) -> Site {
    let helm = lab::setup::conda_packages(&["kubernetes-helm==4.2.0"]).unwrap();
    let mut site = Site::up(name, 1, None);
    site.user = site.user.path_first(&helm.join("bin"));
    // Without a key, a node can read neither a namespace nor a Lease.
    site.encrypt_with(&[("*.*", "aesgcm")], KEY);
    site.kubectl("create namespace shop");
    site
}

/// These let time pass, and return the flags that are then needed.
type Wait = fn(&Site) -> &'static str;
const AT_ONCE: Wait = |_| "";
const LATE: Wait = |site| {
    forget(site);
    "--ssh n1"
};

#[test]
fn the_original_returns() {
    let site = &site("moments");
    write_chart(site);
    for (name, wait) in [("early", AT_ONCE), ("late", LATE)] {
        a_reinstalled_chart(site, name, wait);
        a_regenerated_secret(site, name, wait);
    }
    a_chart_that_is_installed_again_is_not_mixed(site);
    an_earlier_deletion_is_only_in_the_files(site);
}

#[test]
fn a_whole_application_returns() {
    let site = &site("manifests");
    five_claims_fit_one_screen(site);
    a_definition_was_installed_again(site);
    for wait in [AT_ONCE, LATE] {
        a_manifest_returns(site, wait);
    }
}

fn write_chart(site: &Site) {
    let spec = json!({"selector": {"matchLabels": {"app": "web"}}, "template": shop::template("web", "sleep 9999")});
    let objects = [
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}),
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"ports": [{"port": 80}]}}),
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "web"}, "data": {"key": "{{ randAlphaNum 12 | b64enc }}"}}),
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "only-{{ .Values.round }}"}}),
    ];
    fs::create_dir_all(site.user.file("web/templates")).unwrap();
    let chart = "apiVersion: v2\nname: web\nversion: 1.0.0\n";
    fs::write(site.user.file("web/Chart.yaml"), chart).unwrap();
    let templates = objects.map(|it| it.to_string()).join("\n---\n");
    fs::write(site.user.file("web/templates/all.yaml"), templates).unwrap();
}

fn helm(site: &Site, namespace: &str, arguments: &str) -> String {
    let command = format!("helm {arguments} -n {namespace}");
    site.user.expect(&command, 0, &[])
}

/// Installs the chart, upgrades it twice, uninstalls it and installs it again. Returns its first Secret.
fn reinstall(site: &Site, namespace: &str) -> String {
    let install = "upgrade --install web ./web --create-namespace --set round=";
    for _ in 0..3 {
        helm(site, namespace, &format!("{install}first"));
    }
    let original = site.kubectl(&format!(
        "get secret web -n {namespace} -o=jsonpath={{.data.key}}"
    ));
    helm(site, namespace, "uninstall web --wait");
    helm(site, namespace, &format!("{install}second"));
    original
}

fn assert_is_first_installation(site: &Site, namespace: &str, original: &str) {
    let history: Value =
        serde_json::from_str(&helm(site, namespace, "history web -ojson")).unwrap();
    let statuses = history.as_array().unwrap().iter().map(|it| &it["status"]);
    assert_eq!(
        Vec::from_iter(statuses),
        ["superseded", "superseded", "deployed"]
    );
    let secret = site.kubectl(&format!(
        "get secret web -n {namespace} -o=jsonpath={{.data.key}}"
    ));
    assert_eq!(secret, original);
    assert_contains(&helm(site, namespace, "get manifest web"), original);
    let maps = site.kubectl(&format!("get configmaps -n {namespace}"));
    assert_contains(&maps, "only-first");
    assert_lacks(&maps, "only-second");
    helm(site, namespace, "upgrade web ./web --set round=third");
}

fn a_reinstalled_chart(site: &Site, namespace: &str, wait: Wait) {
    let original = reinstall(site, namespace);
    helm(site, namespace, "uninstall web --wait");
    let arguments = format!("--all -n {namespace} {}", wait(site));
    let question = undelete(site, &arguments, 3, &["several-deletions"]);
    let commands = Vec::from_iter(printed_commands(&question));
    // The upgrades have removed nothing, so each uninstallation is one deletion.
    assert_eq!(commands.len(), 2, "{question}");
    site.user
        .expect(&format!("{} --yes", commands[0]), 0, &["Rollout history"]);
    assert_is_first_installation(site, namespace, &original);
}

fn a_chart_that_is_installed_again_is_not_mixed(site: &Site) {
    let original = reinstall(site, "again");
    let refusal = undelete(
        site,
        "--all -n again --yes",
        3,
        &["name-taken", "helm uninstall"],
    );
    assert_lacks(&helm(site, "again", "history web"), "superseded");
    follow(site, &refusal);
    assert_is_first_installation(site, "again", &original);
}

/// The stand-in for an operator runs all the time, so a deleted Secret is back before any search has ended.
fn a_regenerated_secret(site: &Site, name: &str, wait: Wait) {
    let create = |value: &str| {
        let line = format!("create secret generic {name} -n shop --from-literal=key={value}");
        site.lab.kubectl_with(line.split(' ')).attempt()
    };
    let value = || {
        site.kubectl(&format!(
            "get secret {name} -n shop -o=jsonpath={{.data.key}}"
        ))
    };
    create("s3cret").unwrap();
    site.kubectl(&format!("delete secret {name} -n shop"));
    create("regenerated").unwrap();
    let (arguments, is_done) = (
        format!("secret/{name} -n shop {}", wait(site)),
        AtomicBool::new(false),
    );
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let began = std::time::Instant::now();
            while !is_done.load(Ordering::Relaxed) && began.elapsed() < lab::PATIENCE {
                let _ = create("regenerated");
            }
        });
        let refusal = undelete(site, &arguments, 3, &["name-taken", "--save"]);
        let refusal = site.user.expect(
            printed_commands(&refusal).next().unwrap(),
            3,
            &["overwrites"],
        );
        site.assert_no_secret_in(&refusal);
        assert_ne!(value(), "czNjcmV0");
        follow(site, &refusal);
        is_done.store(true, Ordering::Relaxed);
    });
    assert_eq!(value(), "czNjcmV0");
    undelete(site, &arguments, 0, &["is equal"]);

    // Equal contents need no question.
    site.kubectl(&format!("delete secret {name} -n shop"));
    undelete(
        site,
        &format!("{arguments} --yes"),
        0,
        &["undeleted 1 object"],
    );
}

fn an_earlier_deletion_is_only_in_the_files(site: &Site) {
    site.kubectl("create secret generic twice -n shop --from-literal=key=s3cret");
    site.kubectl("delete secret twice -n shop");
    forget(site);
    site.kubectl("create secret generic twice -n shop --from-literal=key=regenerated");
    site.kubectl("delete secret twice -n shop");
    undelete(
        site,
        "--all -n shop --ssh n1 --yes",
        3,
        &["several-deletions"],
    );
    let question = undelete(
        site,
        "secret/twice -n shop --ssh n1 --yes",
        3,
        &["several-deletions"],
    );
    site.user.expect(
        &format!("{} --yes", printed_commands(&question).next().unwrap()),
        0,
        &[],
    );
    assert_eq!(
        site.kubectl("get secret twice -n shop -o=jsonpath={.data.key}"),
        "czNjcmV0"
    );
}

fn a_manifest_returns(site: &Site, wait: Wait) {
    let name = format!("pools{}", fastrand::u16(..));
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let versions = json!([{"name": "v1", "served": true, "storage": true, "schema": schema}]);
    let group = format!("{name}.example.com");
    let spec = json!({"group": group, "scope": "Namespaced", "names": {"plural": "mice", "kind": "Mouse"}, "versions": versions});
    let base = [
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}),
        json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": format!("mice.{group}")}, "spec": spec}),
    ];
    let mouse = |namespace: &str| json!({"apiVersion": format!("{group}/v1"), "kind": "Mouse", "metadata": {"name": "a", "namespace": namespace}, "spec": {"size": 1}});
    let role = |it| json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": format!("{name}-{it}")}});
    // Kubernetes 1.34 stores this kind in a version that it does not serve.
    let devices = json!({"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu", "count": 3, "allocationMode": "ExactCount"}}]});
    let template = json!({"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate", "metadata": {"name": "gpu", "namespace": name}, "spec": {"spec": {"devices": devices}}});
    let rest = (0..5).map(role).chain([mouse(&name), template]);
    fs::create_dir(site.user.file(&name)).unwrap();
    for (file, objects) in [("a.yaml", base.to_vec()), ("b.yaml", rest.collect())] {
        let text = Vec::from_iter(objects.iter().map(Value::to_string)).join("\n---\n");
        fs::write(site.user.file(&name).join(file), text).unwrap();
        site.wait_for(
            &format!("apply -f {}", site.user.file(&name).display()),
            |_| true,
        );
    }
    site.create(&[mouse("shop")]);
    site.kubectl(&format!(
        r#"patch mice.{group} a -n {name} --type=merge -p={{"spec":{{"size":2}}}}"#
    ));
    let directory = site.user.file(&name);
    site.kubectl(&format!(
        "delete --ignore-not-found -f {}",
        directory.display()
    ));

    undelete(
        site,
        &format!("-f {name} --yes {}", wait(site)),
        0,
        &["none was rejected"],
    );
    site.wait_for(&format!("get -f {}", directory.display()), |_| true);
    let sizes = site.kubectl(&format!(
        "get mice.{group} -A -o=jsonpath={{.items[*].spec.size}}"
    ));
    assert_eq!(sizes, "2 1");
    assert_eq!(
        site.kubectl(&format!(
            "get resourceclaimtemplate gpu -n {name} -o=jsonpath={{..exactly.count}}"
        )),
        "3"
    );
}

fn a_definition_was_installed_again(site: &Site) {
    let size = || site.kubectl("get widget big -n shop -o=jsonpath={.spec.size}");
    let delete = || {
        site.kubectl("delete crd/widgets.example.com");
        site.kubectl("delete secret/owned -n shop --ignore-not-found");
    };
    for number in 1..=2 {
        shop::define_widgets(site);
        site.kubectl(&format!(
            r#"patch widget big -n shop --type=merge -p={{"spec":{{"size":{number}}}}}"#
        ));
        delete();
    }
    let question = undelete(
        site,
        "crd/widgets.example.com",
        3,
        &["resources may differ"],
    );
    let first = printed_commands(&question).next().unwrap();
    site.user.expect(&format!("{first} --yes"), 0, &[]);
    assert_eq!(size(), "1");
    // The files have a definition in another version than the server.
    crate::backups::undelete::compact(site);
    site.user
        .expect(&format!("{first} --ssh n1"), 0, &["create nothing"]);

    // `kubectl replace` cannot drop the version of the new definition.
    let mut definition: Value = site
        .kubectl("get crd/widgets.example.com -ojson")
        .parse()
        .unwrap();
    delete();
    definition["spec"]["versions"][0]["name"] = "v2".into();
    site.create(&[object(
        "apiextensions.k8s.io/v1",
        "CustomResourceDefinition",
        "widgets.example.com",
        json!({"spec": definition["spec"]}),
    )]);
    follow(
        site,
        &undelete(
            site,
            "crd/widgets.example.com --yes",
            3,
            &["name-taken", "present resources"],
        ),
    );
    site.wait_for(
        "get widgets.v1.example.com big -n shop -o=jsonpath={.spec.size}",
        |it| it == "1",
    );
}

fn five_claims_fit_one_screen(site: &Site) {
    let (size, modes) = (json!({"storage": "1Gi"}), json!(["ReadWriteOnce"]));
    for number in 0..5 {
        let (volume, name) = (
            format!("pvc-3b1f6a52-9c1e-4d7a-8a55-0c2d7e64b91{number}"),
            format!("data-{number}"),
        );
        let spec = json!({"replicas": 0, "selector": {"matchLabels": {"app": name}}, "template": shop::template(&name, ":")});
        site.create(&[
            object("v1", "PersistentVolume", &volume, json!({"spec": {"capacity": size, "accessModes": modes, "hostPath": {"path": "/tmp"}}})),
            object("v1", "PersistentVolumeClaim", &name, json!({"spec": {"volumeName": volume, "accessModes": modes, "resources": {"requests": size}}})),
            object("apps/v1", if number < 2 { "Deployment" } else { "StatefulSet" }, &name, json!({"spec": spec})),
            object("v1", "Service", &name, json!({"spec": {"ports": [{"port": 80}]}})),
            object("v1", "Secret", &name, json!({})),
            object("v1", "ConfigMap", &name, json!({})),
        ]);
    }
    let wait_for_claims =
        || site.wait_for("get pvc -n shop", |it| it.matches("Bound").count() == 5);
    wait_for_claims();
    site.kubectl("delete namespace shop");
    let (text, commands) = crate::backups::accidents::on_screen(
        site,
        "kubectl etcd-replace undelete namespace/shop --yes",
        0,
    );
    println!("{text}");
    assert!(text.lines().count() <= 30, "{text}");
    for command in commands {
        site.user.expect(&command, 0, &[]);
    }
    wait_for_claims();
}
