// SPDX-License-Identifier: Apache-2.0

//! Changes something under a running member, asks `preflight`, and then reboots the node to see whether it was right.

mod docker;
mod kubeadm;
mod systemd;

use std::net::TcpStream;
use std::time::Duration;

use lab::{assert_contains, items, require, until};

use crate::start::run::Failures;
use crate::start::site::Site;

const KEY: &str = "/written-before";

/// The scripts run on n2, and can use `common.sh` and the platform's prelude.
pub struct Change {
    name: &'static str,
    plant: &'static str,
    /// The finding that must be among the causes. A harmless change has none.
    cause: Option<&'static str>,
    /// Runs after the reboot. Without it, a member that did not return is replaced.
    undo: &'static str,
}

const fn fault(
    name: &'static str,
    cause: &'static str,
    plant: &'static str,
    undo: &'static str,
) -> Change {
    Change {
        name,
        plant,
        cause: Some(cause),
        undo,
    }
}

const fn harmless(name: &'static str, plant: &'static str, undo: &'static str) -> Change {
    Change {
        name,
        plant,
        cause: None,
        undo,
    }
}

const UNCHANGED: Change = harmless("unchanged", "", "");
const LOG_RECORD: Change = fault("log-record", "latent-damage", "damage_log", "");
const PAGE: Change = fault("page", "latent-damage", "damage_page", "");
const STRAY_FILES: Change = harmless(
    "stray-files",
    "cp -a $data $data.bak; echo x >$data/wal/0.wal.broken; echo x >$data/snap/db.tmp.1; cp -a /var/lib/etcd /var/lib/etcd-copy",
    "rm -rf $data.bak $data/wal/0.wal.broken /var/lib/etcd-copy",
);

struct Platform {
    start: fn(&str) -> Site,
    /// Runs after each boot.
    on_boot: &'static str,
    /// A member that has not returned by then counts as down. It is several times what a healthy one needs.
    patience: Duration,
}

impl Platform {
    fn run<'a>(&self, lab: &str, changes: impl IntoIterator<Item = &'a Change>) {
        let (mut failures, mut healthy) = (Failures::default(), None);
        let changes = lab::sample(changes, |it| it.name.to_owned());
        for (index, change) in changes.into_iter().enumerate() {
            let site = healthy
                .take()
                .unwrap_or_else(|| self.seeded(&format!("{lab}-{index}")));
            let mut verdict = Failures::default();
            let is_restored = failures.passes(&format!("{} (lab)", change.name), || {
                verdict.passes(change.name, || self.predict_and_reboot(&site, change));
                self.restore(&site, change);
            });
            failures.passes(&format!("{} (prediction)", change.name), || verdict.end());
            healthy = is_restored.then_some(site);
        }
        failures.end();
    }

    fn seeded(&self, lab: &str) -> Site {
        let site = (self.start)(lab);
        for number in 0..12 {
            site.etcdctl(&["put", &format!("/dormant/{number:02}"), &"x".repeat(1500)]);
        }
        site
    }

    fn predict_and_reboot(&self, site: &Site, change: &Change) {
        let (operator, ids) = (&site.operators[0], site.cluster.member_ids());
        site.etcdctl(&["put", KEY, change.name]);
        // A read of the hashes makes etcd commit its database.
        site.etcdctl(&["endpoint", "hashkv"]);
        let process = || site.shell("pgrep -x etcd");
        site.shell(change.plant);
        let before = process();
        let (text, output) = (operator.health("preflight n2"), operator.preflight("n2"));
        let is_undisturbed = process() == before;

        self.reboot(site);
        let has_returned = self.returns(site, change.name, self.patience).is_ok()
            && site.cluster.member_ids() == ids;
        let member = &output.json()["nodes"][0]["members"][0];
        println!(
            "predicted {}, and it has returned: {has_returned}",
            member["outcome"]
        );
        assert!(is_undisturbed, "the process has changed");
        assert_eq!(
            [
                text.code == Some(0),
                output.code == Some(0),
                change.cause.is_none()
            ],
            [has_returned; 3]
        );
        if let Some(cause) = change.cause {
            assert!(
                items(&member["causes"]).any(|it| it["id"] == cause),
                "{member:#}"
            );
            assert_contains(&text.stdout, &format!("[{cause}]"));
        }
    }

    fn reboot(&self, site: &Site) {
        site.cluster.power_cycle(1);
        site.shell(self.on_boot);
    }

    /// Its peers must be able to connect. The read needs the member to be part of the quorum, and to have its data.
    fn returns(&self, site: &Site, value: &str, limit: Duration) -> Result<(), lab::LabError> {
        until("the member", limit, || {
            TcpStream::connect((site.faulty().address, 2380)).map_err(|it| it.to_string())?;
            let text = site.cluster.etcdctl(1).args(["get", KEY]).attempt()?;
            require(text.contains(value), text)
        })
    }

    fn restore(&self, site: &Site, change: &Change) {
        site.shell(change.undo);
        if change.cause.is_some() && change.undo.is_empty() {
            site.operators[0].replace("node n2 --yes").good();
        } else if change.cause.is_some() {
            self.reboot(site);
        }
        self.returns(site, change.name, 3 * self.patience).unwrap();
    }
}

/// Plants a fault that no operation may run into, and checks that the member goes on running.
fn assert_not_stopped(site: &Site, plant: &str, phrases: &[&str]) {
    let before = site.shell(&format!("{{ {plant}; }} >&2; pgrep -x etcd"));
    site.operators[0]
        .replace("restart n2 --yes")
        .assert_exit(3, phrases);
    assert_eq!(site.shell("pgrep -x etcd"), before);
}
