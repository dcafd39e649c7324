// SPDX-License-Identifier: Apache-2.0

//! Deleted objects return through a real API server, with its garbage collector.

use std::fs;

use lab::{assert_contains, printed_commands};
use serde_json::{Value, json};

use crate::backups::shop::{self, object};
use crate::backups::site::{KEY, KEY_FILE, OTHER_KEY, Site};

/// Runs with only a kubeconfig, unless `arguments` adds more.
pub fn undelete(site: &Site, arguments: &str, code: i32, phrases: &[&str]) -> String {
    let text = site.user.expect(
        &format!("kubectl etcd-replace undelete {arguments}"),
        code,
        phrases,
    );
    site.assert_no_secret_in(&text);
    text
}

/// Runs the printed commands, and confirms where one of ours asks.
pub fn follow(site: &Site, text: &str) -> String {
    let run = |command: &str| {
        let answer = if command.contains("etcd-replace") {
            " --yes"
        } else {
            ""
        };
        site.user.expect(&format!("{command}{answer}"), 0, &[])
    };
    printed_commands(text).map(run).collect()
}

/// Compacts as an API server does, which announces it in a key so that the caches follow.
pub fn compact(site: &Site) {
    let etcdctl = || site.lab.etcdctl_at(0);
    let answer: Value =
        serde_json::from_str(&etcdctl().call(["put", "/mark", "", "-wjson"])).unwrap();
    let revision = answer["header"]["revision"].to_string();
    etcdctl().call(["put", "compact_rev_key", &revision]);
    etcdctl().call(["compact", &revision]);
    let old = "/api/v1/namespaces?resourceVersionMatch=Exact&resourceVersion=";
    let path = format!("{old}{}", revision.parse::<i64>().unwrap() - 1);
    lab::until("the compaction", lab::PATIENCE, || {
        lab::require(
            site.lab
                .kubectl_with(["get", "--raw", &path])
                .attempt()
                .is_err(),
            "the revision is still served",
        )
    })
    .unwrap();
}

pub fn a_namespace_returns(site: &Site) {
    shop::install(site);
    let mut original = shop::contents(site);
    original.remove("Job/finished").unwrap();
    site.user.expect_replace("snapshot", 0, &[]);
    site.save_backup(&site.user.file("backup.db"));
    site.kubectl("create configmap elsewhere");
    let elsewhere = || site.kubectl("get configmap elsewhere -ojson");
    let untouched = elsewhere();
    let check = |report: &str| {
        assert_contains(report, "none was rejected");
        assert_contains(&follow(site, report), "persistentvolume/orders patched");
        assert_contains(
            &shop::in_database(site, "read line < /data/file; echo $line"),
            "42 orders",
        );
        let returned = shop::contents(site);
        assert_eq!(
            Vec::from_iter(returned.keys()),
            Vec::from_iter(original.keys())
        );
        returned
            .iter()
            .for_each(|(name, it)| assert_eq!(*it, original[name]));
        assert_eq!(elsewhere(), untouched);
    };

    site.kubectl("delete namespace shop --wait=false");
    check(&follow(
        site,
        &undelete(site, "namespace/shop --yes", 3, &["still terminating"]),
    ));
    undelete(site, "ns shop --yes", 0, &["create nothing"]);

    site.kubectl("delete namespace shop");
    compact(site);
    undelete(
        site,
        "namespace/shop --yes",
        3,
        &["too late", "--from ", "/snapshots/etcd-"],
    );
    undelete(
        site,
        "namespace/shop --from backup.db --yes",
        3,
        &["aescbc", "--encryption-config"],
    );
    undelete(
        site,
        "namespace/shop --from backup.db --ssh n1 --dry-run",
        4,
        &["payment-key"],
    );
    assert_eq!(site.kubectl("get namespace shop --ignore-not-found"), "");
    check(&undelete(
        site,
        "namespace/shop --from backup.db --ssh n1 --yes",
        0,
        &[],
    ));
}

#[test]
fn obstacles() {
    let site = &Site::up("obstacles", 1, None);
    site.encrypt(KEY);
    site.kubectl("create namespace shop");
    shop::define_widgets(site);
    site.kubectl("create service nodeport web -n shop --tcp=80 --node-port=30080");
    let address = site.kubectl("get service web -n shop -o=jsonpath={.spec.clusterIP}");
    site.create(&Vec::from_iter((0..300).map(|it| {
        object("v1", "ConfigMap", &format!("map-{it}"), json!({}))
    })));
    site.save_backup(&site.user.file("backup.db"));
    let keys = fs::read_to_string(site.lab.node(0).host_path(KEY_FILE)).unwrap();
    fs::write(
        site.user.file("keys"),
        format!("\u{feff}{}", keys.replace('\n', "\r\n")),
    )
    .unwrap();
    fs::write(site.user.file("other-keys"), keys.replace(KEY, OTHER_KEY)).unwrap();
    let all = "--all -n shop --from backup.db --encryption-config keys --yes";

    // A definition is gone, and another Service has the address and the port.
    site.kubectl("delete crd/widgets.example.com");
    site.kubectl("delete service/web secret/owned -n shop --ignore-not-found");
    site.create(&[object("v1", "Service", "other", json!({"spec": {"type": "NodePort", "clusterIP": address, "ports": [{"port": 80, "nodePort": 30080}]}}))]);
    undelete(
        site,
        &all.replace("keys", "other-keys"),
        3,
        &["does not decrypt them"],
    );
    undelete(
        site,
        all,
        0,
        &["4 objects", "new cluster IP", "new node port"],
    );
    assert_contains(&site.kubectl("get widgets -n shop"), "9007199254740993");
    compact(site);
    site.kubectl("delete crd/widgets.example.com");
    // The garbage collector learns of a new kind only within 30 seconds.
    site.kubectl("delete secret/owned -n shop --ignore-not-found");
    undelete(site, "crd/widgets.example.com --yes", 0, &["3 objects"]);
    site.kubectl("get widget big -n shop");

    // Admission rejects one object, and the other returns.
    site.kubectl("delete service/web configmap/map-1 -n shop");
    let completion = "kubectl-etcd_replace __complete undelete -n shop --from backup.db svc/";
    site.user.expect(completion, 0, &["svc/web"]);
    let completion = "kubectl-etcd_replace __complete undelete -n shop --from backup.db svc w";
    lab::assert_lacks(&site.user.expect(completion, 0, &["web"]), "svc/");
    site.kubectl("create quota few -n shop --hard=services=1");
    let report = undelete(
        site,
        "svc/web cm/map-1 -n shop --yes",
        1,
        &[
            "services/web in shop: it is forbidden",
            "undeleted 1 object",
        ],
    );
    site.kubectl("delete quota few -n shop");
    follow(site, &report);
    site.kubectl("get service/web configmap/map-1 -n shop");

    // This user can only sample the history.
    site.kubectl("create role few -n shop --verb=get,list,create --resource=configmaps");
    site.kubectl("create rolebinding few -n shop --role=few --user=limited");
    lab::assert_lacks(
        &undelete(
            site,
            "cm/brief -n shop --as limited --yes",
            3,
            &["you may not watch configmaps"],
        ),
        "too late",
    );
    an_older_stateful_set_keeps_newer_claims(site);

    // The server accepts one creation at a time, and the run is killed.
    site.kubectl("delete --raw /api/v1/namespaces/shop/configmaps");
    throttle_creations(site);
    site.user
        .run_until(&format!("kubectl etcd-replace undelete {all}"), "create")
        .kill();
    site.user
        .expect("kubectl etcd-replace resume", 0, &["none was rejected"]);
    assert_eq!(
        site.kubectl("get configmaps -n shop")
            .matches("map-")
            .count(),
        300
    );
    let metrics = site.kubectl("get --raw /metrics");
    let line = metrics.lines().find(|it| {
        it.starts_with("apiserver_flowcontrol_rejected_requests_total{flow_schema=\"narrow\"")
    });
    let rejected: u32 = line.unwrap().rsplit(' ').next().unwrap().parse().unwrap();
    assert!(
        (1..100).contains(&rejected),
        "{rejected} requests got a 429"
    );
}

fn an_older_stateful_set_keeps_newer_claims(site: &Site) {
    let claim = json!({"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
    let spec = json!({
     "selector": {"matchLabels": {"app": "db"}}, "template": shop::template("db", ":"), "volumeClaimTemplates": [claim],
     "podManagementPolicy": "Parallel", "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"},
    });
    site.create(&[object(
        "apps/v1",
        "StatefulSet",
        "db",
        json!({"spec": spec}),
    )]);
    site.save_backup(&site.user.file("small.db"));
    site.kubectl("scale sts/db -n shop --replicas=2");
    site.wait_for("get pod/db-1 -n shop", |_| true);
    site.kubectl("delete sts/db -n shop --cascade=orphan");
    undelete(
        site,
        "all --all -n shop --from small.db --encryption-config keys --yes",
        0,
        &["whenScaled: Retain"],
    );
    site.wait_for("get pod/db-1 -n shop --ignore-not-found", str::is_empty);
    assert_eq!(
        site.kubectl("get pvc/data-db-1 -n shop -o=jsonpath={.metadata.ownerReferences}"),
        ""
    );
}

fn throttle_creations(site: &Site) {
    let version = "flowcontrol.apiserver.k8s.io/v1";
    let limit = json!({"nominalConcurrencyShares": 1, "borrowingLimitPercent": 0, "limitResponse": {"type": "Reject"}});
    let requests = json!({"verbs": ["create"], "apiGroups": [""], "resources": ["configmaps"], "namespaces": ["shop"]});
    let rule = json!({"subjects": [{"kind": "Group", "group": {"name": "system:authenticated"}}], "resourceRules": [requests]});
    site.create(&[
        object(version, "PriorityLevelConfiguration", "narrow", json!({"spec": {"type": "Limited", "limited": limit}})),
        object(version, "FlowSchema", "narrow", json!({"spec": {"matchingPrecedence": 2, "priorityLevelConfiguration": {"name": "narrow"}, "rules": [rule]}})),
    ]);
    site.kubectl("wait flowschema/narrow --for=condition=Dangling=False");
}

#[test]
fn after_a_split() {
    let site = &Site::up("split", 3, None);
    site.encrypt(KEY);
    site.kubectl("create namespace shop");
    // The forced member would otherwise tell the others that they were removed.
    let iptables = |rule: &str| {
        site.lab
            .node(2)
            .in_network(["iptables", "-w"])
            .args(rule.split(' '))
            .succeed()
    };
    site.lab.make_follower(2).unwrap();
    iptables("-A INPUT -p tcp -m multiport --ports 2380 -j DROP");
    site.lab
        .run_etcd_with(2, &[("force-new-cluster", "true")])
        .unwrap();
    for (node, name) in [(0, "kept"), (2, "given-up")] {
        let server = format!("--server=https://{}:6443", site.lab.node(node).address);
        site.wait_for(
            &format!("create secret generic {name} -n shop --from-literal=key=s3cret {server}"),
            |_| true,
        );
    }
    site.lab.node(2).stop_etcd().unwrap();
    iptables("-F INPUT");
    let report = site
        .user
        .expect_replace("repair --keep n1 --yes", 0, &["given-up"]);
    let command = report
        .lines()
        .find(|it| it.contains("etcd-replace undelete"))
        .unwrap();
    site.assert_no_secret_in(&site.user.expect(
        &format!("{command} --yes"),
        0,
        &["given-up", "none was rejected"],
    ));
    assert_eq!(
        site.kubectl("get secrets kept given-up -n shop -o=jsonpath={..data.key}"),
        "czNjcmV0 czNjcmV0"
    );
}
