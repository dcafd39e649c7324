// SPDX-License-Identifier: Apache-2.0

//! Runs that are killed, lose their pod or are rolled back.

use crate::statefulsets::site::Site;

/// Runs `first`, and kills it and each following `resume` as it begins the next step.
fn kill_at(site: &Site<'_>, first: &str, steps: &[&str], after_each: impl Fn()) {
    for (position, step) in steps.iter().enumerate() {
        site.user
            .run_until(
                &site
                    .user
                    .replace(if position == 0 { first } else { "resume" }),
                step,
            )
            .kill();
        after_each();
    }
}

fn delete_pod(site: &Site<'_>) {
    site.kubectl("delete pod etcd-1");
    site.wait_for(
        "pod etcd-1",
        "{.status.containerStatuses[0].containerID}",
        |it| !it.is_empty(),
    );
}

pub fn recovery(site: &Site<'_>) {
    site.under_writer(|| {
        site.corrupt(&[0, 2]);
        kill_at(site, "recover --yes", &["stop", "replay", "swap"], || ());
        kill_at(site, "resume", &["start", "add"], || delete_pod(site));
        site.user
            .expect_replace("resume", 0, &["No acknowledged write is missing"]);
    });
}

pub fn restart_and_rollback(site: &Site<'_>) {
    let members = site.etcdctl("member list");
    site.under_writer(|| {
        site.user.expect_replace("restart --yes", 0, &["3 of 3"]);
        kill_at(
            site,
            "node etcd-1 --yes --even-if-healthy",
            &["remove"],
            || (),
        );
        site.user.expect_health("-o wide", 4, &["resume"]);
        site.user.expect_replace("rollback --yes", 0, &[]);
    });
    assert_eq!(site.etcdctl("member list"), members);
}

/// Two wiped pods come back during a recovery, form a cluster and take a write.
pub fn late_writes(site: &Site<'_>) {
    site.corrupt(&[1, 2]);
    kill_at(site, "recover --yes", &["start"], || ());
    for member in [1, 2] {
        for name in ["member", "wal"] {
            std::fs::remove_dir_all(site.set.data_dir(member).join(name)).unwrap();
        }
    }
    site.kubectl("delete pod etcd-1 etcd-2");
    lab::eventually("a write", || {
        site.set
            .etcdctl_at(&site.set.url(1, 2379))
            .unwrap()
            .args(["put", "late-key", "x"])
            .attempt()
    });
    site.user
        .expect("kubectl etcd-replace resume -n other", 2, &["no run"]);
    let text = site.user.expect_replace("resume", 3, &["late-key"]);
    let command = lab::printed_commands(&text)
        .find(|it| it.contains("--accept-data-loss"))
        .unwrap();
    site.user.expect(command, 0, &["given up"]);
    // With its first ids, a wiped member now belongs to another cluster.
    site.under_writer(|| {
        site.set.wipe(2).unwrap();
        site.wait_for_report("node etcd-2");
        site.repair();
    });
    site.kubectl("scale statefulset etcd --replicas 2");
    site.wait_for_report("back to 3 replicas");
}
