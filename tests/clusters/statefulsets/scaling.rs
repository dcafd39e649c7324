// SPDX-License-Identifier: Apache-2.0

//! Changes of the number of replicas, and of the free space.

use lab::{assert_contains, assert_lacks, printed_commands};
use serde_json::json;

use crate::statefulsets::site::Site;

fn run_as_administrator(site: &Site<'_>, advice: &str, verb: &str) {
    let command = printed_commands(advice)
        .find(|it| it.contains(verb))
        .unwrap();
    site.user.expect(&command.replace("--as owner", ""), 0, &[]);
}

pub fn up(site: &Site<'_>) {
    std::fs::create_dir(site.set.volume(3)).unwrap();
    site.create(&site.set.persistent_volume(3));
    site.kubectl("scale statefulset etcd --replicas 4");
    site.wait_for("pod etcd-3", "{..waiting.reason}", |it| {
        it == "CrashLoopBackOff"
    });
    let report = site.wait_for_report("pod-not-a-member");
    let command = printed_commands(&report)
        .find(|it| it.contains("etcd-replace"))
        .unwrap();
    site.user.expect(&format!("{command} --yes"), 0, &[]);
    let read = || {
        site.set
            .etcdctl_at(&site.set.url(3, 2379))
            .unwrap()
            .args(["get", "/seed/99"])
            .attempt()
    };
    assert_contains(&read().unwrap(), "/seed/99");
    assert_eq!(site.etcdctl("member list").matches(", false").count(), 4);
    site.kubectl("delete pod etcd-3");
    lab::eventually("the new pod", read);
}

pub fn to_zero_and_back_in_order(site: &Site<'_>) {
    let mut set: serde_json::Value = site.kubectl("get statefulset etcd -ojson").parse().unwrap();
    site.kubectl("delete statefulset etcd --cascade=foreground");
    set["metadata"] = json!({"name": "etcd"});
    set["spec"]["replicas"] = json!(0);
    set["spec"]["podManagementPolicy"] = json!("OrderedReady");
    site.create(&set);
    let report = site
        .user
        .expect_health("", 1, &["is scaled to zero", "--replicas=3"]);
    run_as_administrator(site, &report, " scale ");

    // The first pod is not ready without a quorum, so the controller creates no other.
    let report = site.wait_for_report("waits for the other pods");
    assert_lacks(&report, "frozen");
    run_as_administrator(site, &report, "podManagementPolicy");
    site.set.wait_healthy().unwrap();
    assert_contains(&site.etcdctl("get /seed/99"), "/seed/99");
    site.wait_for_report("all 3 voting members are healthy");
}

pub fn nearly_full_volume(site: &Site<'_>) {
    assert_lacks(
        &site.user.expect_health("--fail-on degraded", 0, &[]),
        "volume-nearly-full",
    );
    site.kubectl(r#"patch pvc data-etcd-0 --subresource=status -p={"status":{"capacity":{"storage":"200Mi"}}}"#);
    let report = site.wait_for_report("volume-nearly-full");
    assert_contains(&report, "at most");
    run_as_administrator(site, &report, "describe");

    // An administrator gets the kubelet's measurement. This `local` volume is larger than its claim says.
    let check = site.user.health("-o json").replace("--as owner", "");
    lab::until("the kubelet's measurement", 2 * lab::PATIENCE, || {
        std::thread::sleep(std::time::Duration::from_secs(3));
        let report = lab::Output::of(&mut site.user.shell(&check)).text();
        lab::require(!report.contains("at most"), report)
    })
    .unwrap();
}
