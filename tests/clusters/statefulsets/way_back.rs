// SPDX-License-Identifier: Apache-2.0

//! A container is only stopped, and a pod only deleted, if it can come back.

use lab::{assert_contains, assert_lacks};
use serde_json::json;

use crate::statefulsets::site::Site;

const IMAGE: &str = "localhost:5000/etcd:latest";
const CREATE: &str = "run probe --image=localhost:5000/etcd:latest --overrides={\"spec\":{\"containers\":[{\"name\":\"a\",\"image\":\"a:latest\",\"securityContext\":{\"allowPrivilegeEscalation\":false,\"capabilities\":{\"drop\":[\"ALL\"]},\"runAsNonRoot\":true,\"seccompProfile\":{\"type\":\"RuntimeDefault\"}}}]}}";

fn uid(site: &Site<'_>) -> String {
    site.field("pod etcd-0", "{.metadata.uid}")
}

fn assert_refused(site: &Site<'_>, phrases: &[&str]) {
    let container = || site.field("pod etcd-0", "{.status.containerStatuses[0].containerID}");
    let before = container();
    for flag in ["--dry-run", "--yes"] {
        site.user
            .expect_replace(&format!("restart {flag}"), 3, phrases);
    }
    assert_lacks(&site.field("pods", "{..image}"), "stopped");
    assert_eq!(container(), before);
    site.etcdctl("put still serving");
}

fn on_node(site: &Site<'_>, script: &str) {
    site.set
        .node_of(0)
        .run(["sh", "-ec", script])
        .unwrap()
        .succeed();
}

fn use_latest(site: &Site<'_>, policy: &str) {
    let image = site.set.lab.image();
    on_node(
        site,
        &format!("sh /etc/lab/ctr images tag --force {image} {IMAGE}"),
    );
    let container = json!({"name": "etcd", "image": IMAGE, "imagePullPolicy": policy});
    let patch = json!({"spec": {"template": {"spec": {"containers": [container]}}}});
    site.kubectl(&format!("patch statefulset etcd -p={patch}"));
    site.kubectl("rollout status statefulset etcd");
    site.set.wait_healthy().unwrap();
}

/// Kills etcd until the kubelet has restarted it twice. With `leave_down`, it then waits in a back-off.
fn crash_repeatedly(site: &Site<'_>, leave_down: bool) {
    let path = "{.status.containerStatuses[0].restartCount}";
    while site.field("pod etcd-0", path).parse::<u32>().unwrap() < 2 {
        let before = site.field("pod etcd-0", path);
        site.set.crash(&[0], |_| Ok(())).unwrap();
        site.wait_for("pod etcd-0", path, |count| count != before);
        site.set.wait_healthy().unwrap();
    }
    site.wait_for("pod etcd-0", "{.status.containerStatuses[0].ready}", |it| {
        it == "true"
    });
    if leave_down {
        site.set.crash(&[0], |_| Ok(())).unwrap();
        site.wait_for("pod etcd-0", "{.status.containerStatuses[0].state}", |it| {
            !it.contains("running")
        });
    }
}

/// Returns whether `restart` deleted the pod.
fn restart(site: &Site<'_>) -> bool {
    let before = uid(site);
    site.user.expect_replace("restart --yes", 0, &[]);
    assert_contains(&site.etcdctl("get /seed/99 --keys-only"), "/seed/99");
    uid(site) != before
}

pub fn registry(site: &Site<'_>) {
    let root = lab::setup::debian_packages("bookworm", &["docker-registry"]).unwrap();
    let (program, image) = (root.join("usr/bin/docker-registry"), site.set.lab.image());
    on_node(site, &format!(
        "cd /var/lib/volumes
        echo '{{version: 0.1, storage: {{inmemory: {{}}}}, http: {{addr: \"127.0.0.1:5000\"}}}}' >registry.yaml
        setsid {program:?} serve registry.yaml >registry.log 2>&1 </dev/null & echo $! >registry.pid
        for _ in $(seq 20); do sh /etc/lab/ctr images push --local --plain-http {IMAGE} {image} && exit; sleep 1; done; exit 1"
    ));
    use_latest(site, "Always");
    assert!(!restart(site));
    // AlwaysPullImages would rewrite any other policy, and the stop would then fail.
    assert_lacks(&site.field("pods", "{..imagePullPolicy}"), "IfNotPresent");
    on_node(site, "kill $(cat /var/lib/volumes/registry.pid)");
    assert_refused(site, &["(cannot-start)", IMAGE]);
}

pub fn admission(site: &Site<'_>) {
    use_latest(site, "IfNotPresent");
    let complies = |pod| format!("{pod}.spec.containers.all(it, !it.image.endsWith(':latest'))");
    // The second tolerates existing violations, as Kyverno does by default.
    let tolerant = format!(
        "{} || (oldObject != null && !{})",
        complies("object"),
        complies("oldObject")
    );
    for rule in [complies("object"), tolerant] {
        let _policy = site.admit_only(&["CREATE", "UPDATE"], &rule, CREATE);
        assert_refused(site, &["(not-admitted)", "starts etcd again"]);
    }
    // A rule against all new pods does not concern a container that restarts in its pod.
    let _policy = site.admit_only(
        &["CREATE"],
        "object.metadata.name.startsWith('kubectl-etcd')",
        CREATE,
    );
    assert!(!restart(site));
}

pub fn variables(site: &Site<'_>) {
    site.kubectl("delete configmap etcd");
    assert_refused(site, &["(cannot-start)", "configmap \"etcd\" not found"]);
    site.set.crash(&[0], |_| Ok(())).unwrap();
    site.wait_for_report("pod-cannot-start");
}

pub fn recreation(site: &Site<'_>) {
    site.show_volumes();
    crash_repeatedly(site, /* leave_down */ true);
    assert!(restart(site), "a pod in a back-off was not deleted");

    let _policy = site.admit_only(
        &["CREATE"],
        "object.metadata.name.startsWith('kubectl-etcd')",
        CREATE,
    );
    crash_repeatedly(site, /* leave_down */ true);
    assert!(!restart(site), "a pod that is not admitted was deleted");
}

pub fn host_path(site: &Site<'_>) {
    crash_repeatedly(site, /* leave_down */ false);
    assert!(!restart(site), "a healthy pod was deleted");
    crash_repeatedly(site, /* leave_down */ true);
    assert!(!restart(site), "a pod with a host path was deleted");
}
