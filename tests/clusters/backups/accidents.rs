// SPDX-License-Identifier: Apache-2.0

//! A user finds an accident, and saves the disks that it is about to destroy.

use std::fs;
use std::time::{Duration, Instant};

use lab::{assert_contains, assert_lacks, printed_commands};
use serde_json::json;

use crate::backups::shop::{self, object};
use crate::backups::site::Site;
use crate::backups::undelete::{compact, follow, undelete};

#[test]
fn accidents_are_found_and_undone() {
    let site = &Site::up("accidents", 1, None);
    site.kubectl("create namespace shop");
    a_terminating_claim_ends_bound(site);
    a_pod_with_several_claims_returns(site);
    one_accident_is_found_among_deliberate_deletions(site);
    the_search_is_in_proportion(site);
}

/// Runs our command as if at a terminal of 80 columns, and returns its commands as a shell would read them.
fn at_terminal(site: &Site, command: &str, code: i32) -> Vec<String> {
    on_screen(site, command, code).1
}

/// Also returns the text.
pub fn on_screen(site: &Site, command: &str, code: i32) -> (String, Vec<String>) {
    let text = site.user.expect(
        &format!("env CLICOLOR_FORCE=1 NO_COLOR=1 COLUMNS=80 {command}"),
        code,
        &[],
    );
    // The paths in the test's home directory are longer than a user's, and are never broken.
    let is_path = |line: &str| line.starts_with('/') && !line.trim_end_matches(" \\").contains(' ');
    for line in text.lines().filter(|it| !is_path(it)) {
        assert!(line.chars().count() <= 80, "too long: {line}");
    }
    let joined = text
        .replace("\\\n", "")
        .replace("\",\n", "\",")
        .replace("},\n", "},");
    let commands = printed_commands(&joined).map(str::to_owned).collect();
    (text, commands)
}

/// Runs the commands, and those that ours print in turn.
fn follow_at_terminal(site: &Site, commands: Vec<String>) {
    for command in commands {
        if command.contains("etcd-replace") {
            follow_at_terminal(site, at_terminal(site, &format!("{command} --yes"), 0));
        } else {
            site.user.expect(&command, 0, &[]);
        }
    }
}

/// The owner waits for its claim, whose pod has another terminating claim and owns a third.
fn a_pod_with_several_claims_returns(site: &Site) {
    site.kubectl("create service clusterip owner -n shop --tcp=80");
    let owned_by = |kind: &str, name: &str| {
        let uid = site.kubectl(&format!(
            "get {kind}/{name} -n shop -o=jsonpath={{.metadata.uid}}"
        ));
        json!([{"apiVersion": "v1", "kind": kind, "name": name, "uid": uid, "blockOwnerDeletion": true}])
    };
    let create_claim = |name: &str, owners| {
        let (size, modes) = (json!({"storage": "1Gi"}), json!(["ReadWriteOnce"]));
        site.create(&[
            object("v1", "PersistentVolume", name, json!({"spec": {"capacity": size, "accessModes": modes, "hostPath": {"path": "/tmp"}}})),
            object("v1", "PersistentVolumeClaim", name, json!({"metadata": {"ownerReferences": owners}, "spec": {"volumeName": name, "accessModes": modes, "resources": {"requests": size}}})),
        ]);
    };
    create_claim("first", owned_by("Service", "owner"));
    create_claim("second", json!([]));
    let mut pod = shop::template("bare", "sleep 9999");
    pod["spec"]["volumes"] = json!(
        ["first", "second"]
            .map(|it| json!({"name": it, "persistentVolumeClaim": {"claimName": it}}))
    );
    site.create(&[object("v1", "Pod", "bare", pod)]);
    create_claim("bare-scratch", owned_by("Pod", "bare"));
    let is_running = || site.wait_for("get pod/bare -n shop", |it| it.contains(" Running "));
    is_running();

    site.kubectl("delete pvc/second -n shop --wait=false");
    compact(site);
    site.kubectl("delete service/owner -n shop --cascade=foreground --wait=false");
    site.wait_for("get pvc/first -n shop", |it| it.contains("Terminating"));
    undelete(
        site,
        "service/owner -n shop --yes",
        3,
        &["copy them first: bare-scratch"],
    );
    follow_at_terminal(
        site,
        at_terminal(
            site,
            "kubectl etcd-replace undelete service/owner -n shop --yes",
            3,
        ),
    );
    is_running();
    assert_eq!(
        site.kubectl("get pvc/first -n shop -o=jsonpath={..ownerReferences[*].name}"),
        "owner"
    );
    // The end of a deletion is found although its beginning was compacted.
    undelete(site, "pvc/second -n shop", 0, &["is equal"]);
}

/// The controller manager deletes a host path volume below /tmp, which stands in for a CSI driver.
fn a_terminating_claim_ends_bound(site: &Site) {
    let (size, modes) = (json!({"storage": "1Gi"}), json!(["ReadWriteOnce"]));
    let claim = json!({"metadata": {"name": "data"}, "spec": {"accessModes": modes, "resources": {"requests": size}}});
    let mut pod = shop::template("db", "sleep 9999");
    pod["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
    let volume = json!({"capacity": size, "accessModes": modes, "persistentVolumeReclaimPolicy": "Delete", "hostPath": {"path": "/tmp/orders", "type": "DirectoryOrCreate"}});
    site.create(&[
        object("v1", "PersistentVolume", "orders", json!({"spec": volume})),
        object("apps/v1", "StatefulSet", "db", json!({"spec": {"selector": {"matchLabels": {"app": "db"}}, "template": pod, "volumeClaimTemplates": [claim]}})),
    ]);
    let in_pod = |script| {
        site.wait_for("get pod/db-0 -n shop --no-headers", |it| {
            it.contains(" Running ")
        });
        site.lab
            .kubectl_with(["exec", "-n", "shop", "db-0", "--", "sh", "-c", script])
            .succeed()
    };
    in_pod("echo 42 orders > /data/file");
    site.kubectl("delete pvc/data-db-0 -n shop --wait=false");

    // Nothing that lets the claim go is printed before the volume is safe.
    let first = at_terminal(
        site,
        "kubectl etcd-replace undelete pvc/data-db-0 -n shop",
        3,
    );
    assert_contains(&first[0], "Retain");
    assert_lacks(&first.concat(), "kubectl delete");
    let (again, patches) = first.split_last().unwrap();
    patches
        .iter()
        .for_each(|it| drop(site.user.expect(it, 0, &[])));
    follow_at_terminal(site, at_terminal(site, again, 3));
    assert_contains(&in_pod("read line < /data/file; echo $line"), "42 orders");
    assert_eq!(
        site.kubectl("get pvc/data-db-0 -n shop -o=jsonpath={.status.phase},{.spec.volumeName}"),
        "Bound,orders"
    );

    // A deletion that fails leaves the volume, and it is not called deleted.
    let volume = json!({"capacity": size, "accessModes": modes, "persistentVolumeReclaimPolicy": "Delete", "csi": {"driver": "absent.example.com", "volumeHandle": "1"}});
    site.create(&[
        object("v1", "PersistentVolume", "slow", json!({"spec": volume, "metadata": {"annotations": {"pv.kubernetes.io/provisioned-by": "absent.example.com"}}})),
        object("v1", "PersistentVolumeClaim", "slow", json!({"spec": claim["spec"]})),
    ]);
    site.wait_for("get pvc/slow -n shop", |it| it.contains("Bound"));
    site.kubectl("delete pvc/slow -n shop");
    let report = undelete(site, "pvc/slow -n shop --yes", 0, &["still exists"]);
    assert_lacks(&report, "was deleted,");
    follow(site, &report);
    site.wait_for("get pvc/slow -n shop", |it| it.contains("Bound"));
}

fn config_maps(site: &Site, prefix: &str, count: usize) {
    let map = |it| {
        object(
            "v1",
            "ConfigMap",
            &format!("{prefix}-{it}"),
            json!({"metadata": {"labels": {"app": prefix}}}),
        )
    };
    site.create(&Vec::from_iter((0..count).map(map)));
}

fn one_accident_is_found_among_deliberate_deletions(site: &Site) {
    compact(site);
    config_maps(site, "before", 50);
    config_maps(site, "payments", 8);
    config_maps(site, "after", 50);
    // The lab has no leader election, so its times are only right to ten seconds.
    for (app, pause) in [("before", 33), ("payments", 33), ("after", 0)] {
        site.kubectl(&format!(
            "delete --raw /api/v1/namespaces/shop/configmaps?labelSelector=app={app}"
        ));
        std::thread::sleep(Duration::from_secs(pause));
    }
    let commands = at_terminal(site, "kubectl etcd-replace undelete --all -A --dry-run", 4);
    assert_eq!(commands.len(), 3, "{commands:?}");
    site.user.expect(
        &format!("{} --yes", commands[1]),
        0,
        &["undeleted 8 objects"],
    );
    let returned = || site.kubectl("get configmaps -n shop -l=app -oname");
    assert!(returned().lines().all(|it| it.contains("payments")));

    let kubeconfig = site.user.file("shop.conf");
    fs::copy(site.lab.kubeconfig(), &kubeconfig).unwrap();
    site.user.expect(
        "kubectl --kubeconfig shop.conf config set-context --current --namespace shop",
        0,
        &[],
    );
    undelete(
        site,
        "-l 'app in (before,after)' --kubeconfig shop.conf --dry-run",
        4,
        &["create 100 deleted objects", "back to 2"],
    );

    // Neither a dry run nor a plan that nobody confirms saves anything, unless the user names a file.
    let directory = site.user.file(".local/state/kubectl-etcd/snapshots");
    fs::remove_dir_all(&directory).unwrap();
    site.kubectl("create secret generic brief -n shop --from-literal=key=s3cret");
    site.kubectl("delete secret brief -n shop");
    for arguments in [
        "--all -A --dry-run",
        "--all -A --dry-run --yes",
        "secret/brief -n shop",
    ] {
        undelete(site, arguments, 4, &["--save FILE"]);
        assert!(!directory.exists(), "{arguments}");
    }
    undelete(
        site,
        "secret/brief -n shop --dry-run --save brief.json",
        4,
        &["brief.json"],
    );
    assert!(!directory.exists());
    let file = directory.join("deleted-1.json");
    let save = format!("-l app=before -n shop --dry-run --save {}", file.display());
    undelete(site, &save, 4, &[]);

    compact(site);
    undelete(
        site,
        "secret/brief -n shop --from brief.json --yes",
        0,
        &["1 object"],
    );
    undelete(
        site,
        "cm/before-7 -n shop",
        3,
        &["too late", "an earlier search has saved"],
    );
    assert_lacks(
        &undelete(site, "cm/never -n shop", 3, &["No backup or saved file"]),
        "deleted-",
    );
}

fn the_search_is_in_proportion(site: &Site) {
    let began = Instant::now();
    config_maps(site, "many", 2000);
    let creation = began.elapsed();
    site.kubectl("delete --raw /api/v1/namespaces/shop/configmaps?labelSelector=app=many");
    let lists = || {
        let metrics = site.kubectl("get --raw /metrics");
        let lines = metrics.lines().filter(|it| {
            it.starts_with("apiserver_request_total{") && it.contains(r#"verb="LIST""#)
        });
        lines
            .map(|it| it.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
            .sum::<u64>()
    };
    let (before, began) = (lists(), Instant::now());
    undelete(
        site,
        "-l app=many -n shop --dry-run",
        4,
        &["create 2000 deleted objects"],
    );
    let (search, count) = (began.elapsed(), lists() - before);
    println!("the search took {count} lists and {search:.1?}, and the creation {creation:.1?}");
    assert!(count < 20, "{count} lists");
}
