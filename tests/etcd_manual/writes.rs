// SPDX-License-Identifier: Apache-2.0

//! The acknowledged writes of a case, and which of them the repaired cluster must have.

use std::net::TcpStream;

use lab::{Run, eventually};

use crate::site::{NODES, Site};
use crate::steps::{Action, Step};

const KEYS: [&str; 2] = ["/before-the-snapshot", "/after-the-snapshot"];
pub const WRITTEN_ALONE: &str = "/written-alone";

pub struct Writes {
    /// How many of [`KEYS`] each data directory still has. The operator has discarded the others.
    held: [usize; 3],
    is_restore: bool,
    /// The writes that were acknowledged during or after the procedure.
    later: Vec<String>,
}

impl Writes {
    pub fn around_a_snapshot(site: &Site) -> Self {
        retry(|| site.etcdctl(0).args(["put", KEYS[0], "value"]));
        retry(|| {
            site.etcdctl(0)
                .args(["snapshot", "save"])
                .arg(site.snapshot())
        });
        retry(|| site.etcdctl(0).args(["put", KEYS[1], "value"]));
        Self {
            held: [KEYS.len(); 3],
            is_restore: false,
            later: Vec::new(),
        }
    }

    pub fn record(&mut self, step: &Step) {
        match step.action {
            Action::Wipe => self.held[step.node] = 0,
            Action::Restore if step.flags.contains(&"data-dir") => {
                (self.held[step.node], self.is_restore) = (1, true);
            }
            Action::RunAlone => self.later.push(WRITTEN_ALONE.to_owned()),
            _ => {}
        }
    }

    /// Clients keep writing to whatever accepts their requests. Returns whether anything did.
    pub fn write_to_each_node(&mut self, site: &Site) -> bool {
        for node in NODES.map(|index| site.node(index)) {
            let key = format!("/later-on-{}", node.name);
            let put = site
                .etcdctl(node.index)
                .args(["--command-timeout=2s", "put", &key, "value"]);
            if TcpStream::connect((node.address, 2379)).is_ok() && put.try_it() {
                self.later.push(key);
            }
        }
        !self.later.is_empty()
    }

    /// Returns the keys that were given up with consent.
    pub fn check(&self, site: &Site, has_accepted_loss: bool) -> Vec<&str> {
        let data = NODES.map(|node| retry(|| site.etcdctl(node).args(["get", "/", "--prefix"])));
        assert!(
            data.iter().all(|other| *other == data[0]),
            "the members differ: {data:?}"
        );
        let held = &KEYS[..*self.held.iter().max().unwrap()];
        let expected = held
            .iter()
            .copied()
            .chain(self.later.iter().map(String::as_str));
        let lost: Vec<_> = expected.filter(|key| !data[0].contains(key)).collect();
        assert!(
            lost.is_empty() || has_accepted_loss,
            "lost without consent: {lost:?}"
        );
        let essential = if self.is_restore { &KEYS[..1] } else { &KEYS };
        assert!(
            essential.iter().all(|key| !lost.contains(key)),
            "the first choice lost {lost:?}"
        );
        lost
    }
}

pub fn retry(command: impl Fn() -> Run) -> String {
    eventually("etcdctl", || command().attempt())
}
