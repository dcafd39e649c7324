// SPDX-License-Identifier: Apache-2.0
//! What must hold at the end of every incident.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::DirEntryExt as _;

use serde_json::Value;

use crate::ledger::{PREFIX, is_from_script};
use crate::operator::REPAIR;
use crate::pause::{Pause, Progress};
use crate::play::{Fault, Incident, ensure};
use crate::site::{Change, Server, Site, Transaction, runs};

impl<S: Site> Incident<S> {
    /// Whether the machines that exist are the voters of one cluster, each under its own name.
    pub(crate) fn is_whole(&mut self) -> bool {
        let nodes = self.nodes();
        let expected =
            BTreeSet::from_iter(nodes.iter().map(|it| (self.site.member_name(*it), false)));
        self.disconnected.is_subset(&self.destroyed)
            && nodes.into_iter().all(|node| {
                let members = self.site.members(node).unwrap_or_default();
                members.len() == expected.len()
                    && expected
                        == members
                            .into_iter()
                            .map(|it| (it.name, it.is_learner))
                            .collect()
            })
    }

    pub(crate) fn check_result(&mut self) -> Result<(), Fault> {
        let broken = |fault| Fault::Violation(format!("a repaired member does not work\n{fault}"));
        let nodes = self.nodes();
        // A write through each member follows any that timed out for the writer.
        let write = Change::Write(Transaction {
            puts: vec![("/last".to_owned(), "1".to_owned())],
            ..Transaction::default()
        });
        for node in &nodes {
            self.retry(|site| site.change(Server::Service(*node), &write))
                .map_err(broken)?;
        }
        let mut all = Vec::new();
        // API servers keep writing other keys, so only the order of the revisions is known.
        for node in nodes.iter().chain(&nodes[..1]) {
            let keys = self.retry(|site| site.read(Server::Service(*node)));
            all.push(keys.map_err(broken)?);
        }
        let stored = &all[0];
        ensure(
            all.iter().all(|it| it.values == stored.values)
                && all.is_sorted_by_key(|it| it.revision),
            "the voters have different data",
        )?;

        let lost = self.ledger.lost(stored);
        let lost_keys = BTreeSet::from_iter(lost.iter().map(|(_, key)| key.clone()));
        ensure(
            self.has_consent || !lost_keys.iter().any(|key| self.ledger.needs_consent(key)),
            format!("writes were lost without consent\n{lost:?}"),
        )?;
        let unlisted = &lost_keys - &self.listed_keys();
        ensure(
            unlisted.is_empty(),
            format!("writes were lost without being listed\n{unlisted:?}"),
        )?;
        self.ledger
            .forget(&lost.into_iter().map(|(value, _)| value).collect());
        self.has_consent = false;

        let (home, repair) = (self.site.home(), self.with_access(REPAIR));
        let earlier_runs = runs(&home).len();
        let Progress::Ended(again) = self.site.run(&repair, &Pause::Never) else {
            unreachable!("it has no point to pause at");
        };
        ensure(
            again.code == 0 && runs(&home).len() == earlier_runs,
            format!("a second repair has found work\n{}", again.text),
        )?;

        self.check_leftovers()?;

        let kept = stored.values.keys().filter(|it| is_from_script(it)).count();
        let names = lost_keys.iter().filter(|it| is_from_script(it));
        let names = Vec::from_iter(names.map(|key| &key[PREFIX.len()..]));
        let given_up = if names.is_empty() {
            "none".to_owned()
        } else {
            names.join(" ")
        };
        self.show(&format!(
            "> result: {} voters, {kept} keys, given up: {given_up}",
            nodes.len()
        ));
        Ok(())
    }

    pub(crate) fn check_leftovers(&mut self) -> Result<(), Fault> {
        for node in self.reachable_nodes() {
            let mut left = self.site.leftovers(node);
            for entry in fs::read_dir(self.site.data_dir(node)).unwrap() {
                let name = entry.unwrap().file_name().into_string().unwrap();
                // The helper in a pod's volume removes itself once it is idle.
                if name.contains("kubectl-etcd") && !name.starts_with(".kubectl-etcd-helper-") {
                    left.push(name);
                }
            }
            ensure(
                left.is_empty(),
                format!("a run has left something behind\n{node}: {left:?}"),
            )?;
        }
        Ok(())
    }

    /// The inodes of the directories with a member's files, wherever they are in the data directories.
    pub(crate) fn member_directories(&self) -> BTreeSet<u64> {
        let mut inodes = BTreeSet::new();
        for node in self.reachable_nodes() {
            for entry in fs::read_dir(self.site.data_dir(node))
                .into_iter()
                .flatten()
                .flatten()
            {
                if entry.file_name().to_string_lossy().starts_with("member") {
                    inodes.insert(entry.ino());
                }
            }
        }
        inodes
    }

    /// The keys that the runs have listed as given up.
    pub fn listed_keys(&self) -> BTreeSet<String> {
        let mut keys = self.listed_earlier.clone();
        for run in runs(&self.site.home()) {
            let Ok(text) = fs::read_to_string(run.join("differences.json")) else {
                continue;
            };
            for difference in serde_json::from_str::<Vec<Value>>(&text).unwrap() {
                for field in ["only_in_a", "different", "only_in_b"] {
                    let listed = difference[field].as_array().unwrap().iter();
                    keys.extend(listed.map(|key| key.as_str().unwrap().to_owned()));
                }
            }
        }
        keys
    }
}
