// SPDX-License-Identifier: Apache-2.0

//! What particular charts do.

use lab::{assert_contains, assert_lacks};

use crate::statefulsets::refusals::patch_as_administrator;
use crate::statefulsets::site::Site;

/// The script still stops the etcd whose log it shows, so the restart must not end before that.
pub fn debug_log(site: &Site<'_>) {
    std::fs::write(site.set.volume(1).join("debug"), "").unwrap();
    site.user.expect_replace("restart etcd-1 --yes", 0, &[]);
    assert_contains(&site.kubectl("logs etcd-1 -c etcd"), "** Starting etcd **");
}

pub fn script_that_needs_a_voter(site: &Site<'_>) {
    site.under_writer(|| {
        site.corrupt(&[0]);
        std::fs::write(site.set.volume(0).join("query"), "").unwrap();
        site.user
            .expect_replace("node etcd-0 --yes --wait 100s", 0, &[]);
        let log = site.kubectl("logs etcd-0 -c etcd");
        assert_contains(&log, "Enabling etcd authentication");
        assert_contains(&log, "** Starting etcd **");
    });
    site.user.expect_health("--fail-on degraded", 0, &[]);
    assert_lacks(&site.kubectl("logs etcd-0 -c etcd --previous"), "Enabling");
}

pub fn shared_client_url(site: &Site<'_>) {
    site.user
        .expect_health("--fail-on degraded", 0, &["all 3 voting members"]);
    site.kubectl(r#"patch service etcd -p={"spec":{"publishNotReadyAddresses":false}}"#);
    site.corrupt(&[0]);
    let refusal = site
        .user
        .expect_replace("node etcd-0 --yes", 3, &["(address-unpublished)"]);
    patch_as_administrator(site, &refusal);
    site.under_writer(|| assert_contains(&site.repair(), "replaced member"));
    site.under_writer(|| {
        site.corrupt(&[0, 1]);
        assert_contains(&site.repair(), "recovered");
    });
}

pub fn unmounted_certificate(site: &Site<'_>) {
    site.user.expect_health("--fail-on degraded", 0, &[]);
    site.under_writer(|| {
        site.corrupt(&[2]);
        assert_contains(&site.repair(), "replaced member");
    });
}
