// SPDX-License-Identifier: Apache-2.0

//! Deleted objects return from the members' files, after the history has expired.

use std::fs;

use lab::{assert_contains, assert_lacks, printed_commands};

use crate::backups::shop;
use crate::backups::site::{KEY, Site};
use crate::backups::undelete::{compact, follow, undelete};

const SNAPSHOTS: &str = ".local/state/kubectl-etcd/snapshots";

/// Leaves nothing of a deleted object in the history, in a cache or in a page.
pub fn forget(site: &Site) {
    compact(site);
    site.lab.etcdctl_at(0).call([
        "compact",
        "--physical",
        site.lab
            .etcdctl_at(0)
            .call(["put", "/mark", "", "-wfields"])
            .lines()
            .find_map(|it| it.strip_prefix("\"Revision\" : "))
            .unwrap(),
    ]);
    site.lab.etcdctl_at(0).call(["defrag"]);
    site.lab
        .node(0)
        .run(["pkill", "-KILL", "-x", "kube-apiserver"])
        .unwrap()
        .succeed();
    site.lab.wait_control_plane().unwrap();
}

fn setting(site: &Site, name: &str) -> String {
    site.kubectl(&format!(
        "get configmap {name} -n shop --ignore-not-found -o=jsonpath={{.data.a}}"
    ))
}

fn set(site: &Site, name: &str, value: &str) {
    site.kubectl(&format!(
        r#"patch configmap {name} -n shop -p={{"data":{{"a":"{value}"}}}}"#
    ));
}

fn remove_snapshots(site: &Site) {
    fs::remove_dir_all(site.user.file(SNAPSHOTS)).unwrap();
}

/// Runs the command of the guide's line for cron, which turns `\%` into `%`.
fn take_scheduled_backup(site: &Site) {
    let guide = include_str!("../../../docs/guides/restore.md");
    let line = guide
        .lines()
        .find_map(|it| it.strip_prefix("0 * * * * "))
        .unwrap();
    let command = line
        .replace("\\%", "%")
        .replace("~/.local/bin/", "")
        .replace("ubuntu@cp1", "n1");
    site.user.expect(&format!("sh -c '{command}'"), 0, &[]);
}

#[test]
fn a_namespace_returns_without_a_backup() {
    let site = &Site::up("hours-later", 1, None);
    site.encrypt(KEY);
    shop::install(site);
    for name in ["settings", "unwanted"] {
        site.kubectl(&format!(
            "create configmap {name} -n shop --from-literal=a=first"
        ));
    }
    site.save_backup(&site.user.file("backup.db"));
    site.kubectl("delete configmap unwanted -n shop");
    set(site, "settings", "edited");
    site.kubectl("create secret generic later -n shop --from-literal=key=s3cret");
    let mut original = shop::contents(site);
    original.remove("Job/finished").unwrap();
    let check = |report: &str| {
        assert_contains(report, "none was rejected");
        follow(site, report);
        assert_contains(
            &shop::in_database(site, "read line < /data/file; echo $line"),
            "42 orders",
        );
        assert_eq!(shop::contents(site), original);
        assert_eq!(
            [setting(site, "settings"), setting(site, "unwanted")],
            ["edited", ""]
        );
    };
    let preflight = |phrases: &[&str]| {
        site.user.expect(
            "env COLUMNS=999 kubectl etcd-health preflight --ssh n1",
            3,
            phrases,
        )
    };
    preflight(&["No backup was found", "reaches back", "Without a backup"]);

    site.kubectl("delete namespace shop");
    forget(site);
    let refusal = undelete(
        site,
        "namespace/shop --yes",
        3,
        &["too late for the history"],
    );
    let over_ssh = printed_commands(&refusal).next().unwrap();
    let plan = site.user.expect(
        &format!("{over_ssh} --dry-run"),
        4,
        &["proved to be the last value", "payment-key"],
    );
    assert_lacks(&plan, "older value");
    site.assert_no_secret_in(&plan);
    undelete(
        site,
        "--all -n shop --ssh n1 --dry-run",
        3,
        &["older than etcd's history", "unwanted"],
    );
    undelete(
        site,
        "--since 1h -n shop --ssh n1 --dry-run",
        4,
        &["unwanted", "payment-key"],
    );
    undelete(
        site,
        "namespace/shop --from n1:/var/lib/etcd --ssh n1 --dry-run",
        4,
        &["payment-key", "etcd's log"],
    );
    undelete(
        site,
        "namespace/shop --from backup.db --ssh n1 --dry-run",
        4,
        &["later", "etcd's log"],
    );
    check(&undelete(site, "namespace/shop --ssh n1 --yes", 0, &[]));

    // These files are as those of a StatefulSet or a service: a directory that is not known to be this cluster's.
    site.kubectl("delete configmap/settings -n shop");
    forget(site);
    let files = site.lab.node(0).host_path("/var/lib/etcd");
    undelete(
        site,
        &format!("cm/settings -n shop --from {} --yes", files.display()),
        0,
        &[],
    );
    assert_eq!(setting(site, "settings"), "edited");

    set(site, "settings", "edited-again");
    site.kubectl("delete configmap/settings -n shop");
    let question = undelete(
        site,
        "cm/settings -n shop --from backup.db --ssh n1",
        3,
        &["several-deletions"],
    );
    let latest = printed_commands(&question).last().unwrap();
    site.user.expect(&format!("{latest} --yes"), 0, &[]);
    assert_eq!(setting(site, "settings"), "edited-again");

    take_scheduled_backup(site);
    preflight(&["hourly-", "It reaches the newest backup"]);
    what_is_older_than_the_log(site);
}

fn what_is_older_than_the_log(site: &Site) {
    // A restore begins a new log.
    site.save_backup(&site.user.file("last.db"));
    site.user
        .expect_replace("recover --snapshot last.db --overwrite --yes", 0, &[]);
    site.lab.wait_control_plane().unwrap();
    let writers = lab::Writers::start(
        &[site.lab.endpoints()],
        &[site.lab.ca(), site.lab.client_cert(), site.lab.client_key()],
        4,
        std::time::Duration::ZERO,
    )
    .unwrap();
    lab::eventually("the entries", || {
        lab::require(writers.acknowledged() > 1000, "too few")
    });
    writers.stop();
    for round in 0..9 {
        site.kubectl(&format!(
            "annotate namespace shop round={round} --overwrite"
        ));
    }
    site.kubectl("delete configmap/settings -n shop");
    forget(site);
    remove_snapshots(site);
    let command = "cm/settings -n shop --ssh n1 --yes";
    undelete(site, command, 3, &["known only by name"]);

    fs::create_dir_all(site.user.file(SNAPSHOTS)).unwrap();
    let add_backup =
        |name: &str| fs::copy(site.user.file(name), site.user.file(SNAPSHOTS).join(name)).unwrap();
    add_backup("backup.db");
    let refusal = undelete(site, command, 3, &["older value", "old)"]);
    assert_eq!(setting(site, "settings"), "");
    add_backup("last.db");
    undelete(
        site,
        &command.replace("--yes", "--dry-run"),
        4,
        &["proved to be the last value", "last.db"],
    );
    follow(site, &refusal);
    assert_eq!(setting(site, "settings"), "first");
}
