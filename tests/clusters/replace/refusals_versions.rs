// SPDX-License-Identifier: Apache-2.0

//! Refusals of versions that do not go together.

use std::fs;

use lab::setup::{EtcdBinaries, EtcdRelease};
use lab::{LabSpec, assert_contains};

use crate::replace::refusals::assert_refused;
use crate::replace::stand::Stand;

const TARGET: usize = 1;

fn broken(version: &str) -> Stand {
    let name = format!("replace-{}", version.replace('.', "-"));
    let spec = LabSpec::named(name).without_api().etcd(version).unwrap();
    let stand = Stand::of(spec);
    stand.lab.inject("multiref", TARGET);
    stand
}

/// The target's container is one of an image with this program as its etcd.
fn with_another_etcd(stand: &Stand, etcd: &std::path::Path) {
    let node = stand.lab.node(TARGET);
    let image = stand.lab.image();
    node.docker(["create", "--name", "other", image, "x"])
        .succeed();
    let copy = node
        .docker(["cp"])
        .arg(etcd)
        .arg("other:/usr/local/bin/etcd");
    copy.succeed();
    node.docker(["commit", "other", "other-etcd:1"]).succeed();
    node.docker(["rm", "other"]).succeed();
    stand.remake_of(TARGET, "other-etcd:1", |_| {});
}

#[test]
fn etcd_3_5_0_panics_after_a_removal() {
    let stand = broken("3.5.0");
    let said = assert_refused(&stand, &stand.name(TARGET), "etcd-3.5.0", 0, TARGET);
    assert_contains(&said, "upgrade");
}

#[test]
fn an_image_older_than_the_cluster() {
    let stand = broken("3.5.1");
    let release: EtcdRelease = "bookworm".parse().unwrap();
    let older = EtcdBinaries::of(&release).unwrap();
    with_another_etcd(&stand, &older.etcd);
    let said = assert_refused(&stand, &stand.name(TARGET), "image-too-old", 0, TARGET);
    assert_contains(&said, &older.version);
}

/// There is no release this new to be had: what is asked of it is its version alone.
#[test]
fn an_image_two_minor_versions_newer() {
    let stand = Stand::broken("multiref", TARGET);
    let file = stand.user.file("etcd");
    fs::write(&file, "#!/bin/sh\necho 'etcd Version: 3.6.4'\n").unwrap();
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    fs::set_permissions(&file, mode).unwrap();
    with_another_etcd(&stand, &file);
    let said = assert_refused(&stand, &stand.name(TARGET), "image-too-new", 0, TARGET);
    assert_contains(
        &said,
        "3.6.4 does not start with --enable-v2 (unsupported-flags)",
    );
}
