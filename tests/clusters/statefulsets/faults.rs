// SPDX-License-Identifier: Apache-2.0

//! The faults that `repair --yes` cures.

use lab::{Shape, assert_contains, assert_lacks};

use crate::statefulsets::site::Site;

pub fn corrupt(site: &Site<'_>) {
    let others = || {
        site.field(
            "pod etcd-0 etcd-1",
            "{..containerID}{..ephemeralContainers}",
        )
    };
    site.user.expect_health("--fail-on degraded", 0, &[]);
    let before = others();
    site.under_writer(|| {
        site.corrupt(&[2]);
        assert_contains(&site.repair(), "replaced member");
    });
    assert_eq!(others(), before);
    if site.set.shape == Shape::Chart9 {
        let id = std::fs::read_to_string(site.set.data_dir(2).join("member_id")).unwrap();
        assert_contains(
            &site.etcdctl("member list"),
            &format!("{}, started, etcd-2", id.trim()),
        );
    }
    // On `Chart9`, this makes every member erase its data directory.
    site.assert_survives_rollout();
    let listing = site.user.expect_replace("cleanup etcd-2", 4, &[".before-"]);
    for name in listing.lines().filter_map(|it| it.strip_prefix("kept")) {
        site.user
            .expect_replace(&format!("cleanup etcd-2 --confirm {name}"), 0, &["removed"]);
    }
    site.user
        .expect_replace("cleanup etcd-2", 0, &["nothing is set aside"]);
}

pub fn wiped(site: &Site<'_>) {
    site.under_writer(|| {
        site.set.wipe(0).unwrap();
        assert_lacks(&site.wait_for_report("node etcd-0"), "$(");
        site.repair();
    });
}

pub fn two_removed(site: &Site<'_>) {
    site.under_writer(|| {
        for line in site
            .etcdctl("member list")
            .lines()
            .filter(|it| !it.contains("etcd-0"))
        {
            let id = line.split(',').next().unwrap();
            lab::eventually("the removal", || {
                site.set
                    .etcdctl_at(&site.set.url(0, 2379))
                    .unwrap()
                    .args(["member", "remove", id])
                    .attempt()
            });
        }
        for member in [1, 2] {
            assert_lacks(
                &site.wait_for_report(&format!("node etcd-{member}")),
                "QUORUM LOST",
            );
        }
        site.repair();
    });
}

pub fn lost_quorum(site: &Site<'_>) {
    site.under_writer(|| {
        site.corrupt(&[0, 2]);
        assert_contains(&site.repair(), "recovered");
    });
    site.assert_survives_rollout();
}

pub fn single(site: &Site<'_>) {
    site.under_writer(|| {
        std::thread::sleep(std::time::Duration::from_secs(2));
        site.corrupt(&[0]);
        assert_contains(&site.repair(), "recovered");
    });
}

pub fn nospace(site: &Site<'_>) {
    site.show_volumes();
    site.under_writer(|| {
        while site
            .set
            .etcdctl()
            .unwrap()
            .args(["put", "large"])
            .input(vec![b'x'; 500_000])
            .try_it()
        {}
        assert_contains(&site.etcdctl("alarm list"), "NOSPACE");
        site.wait_for("pods", "{..waiting.reason}", |it| {
            it.matches("CrashLoopBackOff").count() >= 2
        });
        site.repair();
    });
}
