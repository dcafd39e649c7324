// SPDX-License-Identifier: Apache-2.0

//! Docker containers. The engine is real, and a stand-in for systemctl starts it.

use std::time::Duration;

use super::{Change, LOG_RECORD, PAGE, Platform, STRAY_FILES, UNCHANGED, fault, harmless};
use crate::start::docker::{INSTALL_SYSTEMCTL, site};

const CHANGES: &[Change] = &[
    UNCHANGED,
    fault(
        "no-restart",
        "not-enabled",
        "docker update --restart no etcd",
        "docker update --restart always etcd; docker start etcd",
    ),
    fault(
        "engine-disabled",
        "not-enabled",
        "systemctl disable docker",
        "systemctl enable docker",
    ),
    fault(
        "engine-config",
        "runtime-config",
        r#"mkdir -p /etc/docker; echo '{"debug": true,}' >/etc/docker/daemon.json"#,
        "rm /etc/docker/daemon.json",
    ),
    fault(
        "engine-conflict",
        "runtime-config",
        r#"mkdir -p /etc/docker; echo '{"iptables": true}' >/etc/docker/daemon.json"#,
        "rm /etc/docker/daemon.json",
    ),
    fault(
        "ca-deleted",
        "settings-rejected",
        "hide /etc/kubernetes/ssl/kube-ca.pem",
        "restore /etc/kubernetes/ssl/kube-ca.pem",
    ),
    LOG_RECORD,
    PAGE,
    STRAY_FILES,
    harmless(
        "unless-stopped",
        "docker update --restart unless-stopped etcd",
        "",
    ),
];

#[test]
fn every_prediction_comes_true() {
    let platform = Platform {
        start: site,
        on_boot: INSTALL_SYSTEMCTL,
        patience: Duration::from_secs(25),
    };
    platform.run("ahead-d", CHANGES);
}

/// A real file system on a loop device. No boot follows, because that would detach the device.
#[test]
fn only_the_present_uuid_of_the_data_disk_is_accepted() {
    let site = site("ahead-uuid");
    site.shell(
        "mkdir /run/disk; truncate -s 400M /var/lib/image; mkfs.ext4 -q /var/lib/image; mount -o loop /var/lib/image /run/disk
        docker stop etcd; cp -a /var/lib/etcd/. /run/disk; mount --bind /run/disk /var/lib/etcd; docker start etcd",
    );
    site.etcdctl(&["put", "a", "b"]);
    for (uuid, code) in [
        ("$(blkid -p -o value -s UUID /var/lib/image)", 0),
        ("0b5c1f6e-0000-4000-8000-000000000001", 4),
    ] {
        site.shell(&format!(
            "echo UUID={uuid} /var/lib/etcd ext4 nofail >/etc/fstab"
        ));
        site.operators[0]
            .health("preflight n2")
            .assert_exit(code, &[]);
    }
}
