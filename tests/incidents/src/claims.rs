// SPDX-License-Identifier: Apache-2.0
//! Judges what a command calls healthy, intact, caught up or verified, by the members and the files themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use crate::files::{ALTERED, FIRST_SEGMENT, META_PAGES_BYTES, SEARCHED_BYTES};
use crate::ledger::is_from_script;
use crate::play::{Fault, Incident, ensure};
use crate::screen;
use crate::script::{Files, Node};
use crate::site::Site;

#[derive(Debug, Default)]
pub(crate) struct Condition {
    is_broken: bool,
    /// The numbers of the script's values in the database.
    right: BTreeSet<Vec<u8>>,
    altered: BTreeSet<Vec<u8>>,
}

impl Condition {
    fn of(database: &Path) -> Self {
        let bytes = beginning(database);
        let is_blank = |it: &[u8]| it.chunks(4096).all(|it| *it == [0; 4096][..it.len()]);
        let parts = bytes.split_at_checked(META_PAGES_BYTES);
        Self {
            is_broken: parts.is_none_or(|(meta, rest)| is_blank(meta) || is_blank(rest)),
            right: numbers(&bytes, "=S0"),
            altered: numbers(&bytes, ALTERED),
        }
    }

    /// Only a comparison with the right value shows that one was altered.
    fn is_refuted_by(&self, other: &Self) -> bool {
        !self.altered.is_disjoint(&other.right)
    }
}

fn beginning(path: &Path) -> Vec<u8> {
    let mut bytes = Vec::new();
    if let Ok(file) = File::open(path) {
        file.take(SEARCHED_BYTES).read_to_end(&mut bytes).unwrap();
    }
    bytes
}

fn numbers(bytes: &[u8], prefix: &str) -> BTreeSet<Vec<u8>> {
    let rests = memchr::memmem::find_iter(bytes, prefix).map(|it| &bytes[it + prefix.len()..]);
    let numbers = rests.filter_map(|it| it.get(..6)?.strip_suffix(b"="));
    numbers.map(<[u8]>::to_vec).collect()
}

impl<S: Site> Incident<S> {
    pub(crate) fn conditions(&mut self) -> BTreeMap<Node, Condition> {
        let mut conditions = BTreeMap::new();
        for node in self.reachable_nodes() {
            let directory = self.site.data_dir(node);
            let log = beginning(&directory.join(FIRST_SEGMENT));
            let mut condition = Condition::of(&directory.join(Files::Database.path()));
            condition.is_broken |= !numbers(&log, ALTERED).is_empty();
            conditions.insert(node, condition);
        }
        conditions
    }

    /// `before` is from just before `command`.
    pub(crate) fn check_claims(
        &mut self,
        command: &str,
        before: &BTreeMap<Node, Condition>,
    ) -> Result<(), Fault> {
        let (text, code) = (self.last_output.text.clone(), self.last_output.code);
        // A later table of the same command shows files that the command has changed.
        let table = text.split("\n\n").find(|it| it.contains("REVISION  FILES"));
        let mut intact = Vec::new();
        for row in table.unwrap_or_default().lines() {
            let named = before
                .iter()
                .find(|it| row.starts_with(&format!("{} ", self.site.member_name(*it.0))));
            intact.extend(named.filter(|_| row.ends_with(" intact")));
        }
        for (node, own) in &intact {
            ensure(
                !own.is_broken && !intact.iter().any(|it| own.is_refuted_by(it.1)),
                format!("damaged files are called intact\n{node}"),
            )?;
        }

        for line in text.lines().filter(|it| it.contains(" verified ")) {
            let Some((path, _)) = line
                .strip_prefix("saved ~/")
                .and_then(|it| it.split_once(": "))
            else {
                continue;
            };
            let file = self.site.home().join(path);
            let saved = Condition::of(&file);
            let against = before.values().filter(|it| saved.is_refuted_by(it)).count();
            ensure(
                !saved.is_broken && against <= before.len() / 2,
                "a damaged snapshot is called verified",
            )?;
        }

        // With fewer hosts, a command cannot know of a member that has left to run alone.
        let is_named = |it: &Node| command.contains(&format!("--ssh {it}"));
        let sees_all = !command.contains("--ssh") || self.nodes().iter().all(is_named);
        let is_healthy = code == 0 && sees_all && screen::last_verdict(&text) == Some("HEALTHY");
        let mut compared = self.reachable_nodes();
        compared.retain(|it| self.site.is_running(*it));
        let names = Vec::from_iter(self.cluster.nodes().map(|it| self.site.member_name(it)));
        let is_caught_up = |it: &Node| text.contains(&format!("{}: It has caught up", names[it.0]));
        if !is_healthy && !compared.iter().any(is_caught_up) {
            return Ok(());
        }
        // A warning can name a node that runs outside the cluster.
        let is_reported = |node: &Node| {
            let subjects = text
                .lines()
                .filter_map(|it| it.strip_prefix("- ")?.split_once(": "));
            subjects
                .flat_map(|it| it.0.split(", "))
                .any(|it| it == names[node.0])
        };
        compared.retain(|it| is_caught_up(it) || !is_reported(it));
        let mut data = Vec::new();
        for node in &compared {
            let values = self.site.read_own(*node).map(|it| it.values);
            data.push(
                values.map(|it| Vec::from_iter(it.into_iter().filter(|it| is_from_script(&it.0)))),
            );
        }
        for (node, own) in compared.iter().zip(&data) {
            let alike = data.iter().filter(|it| own.is_ok() && *it == own).count();
            ensure(
                !is_healthy || alike == data.len(),
                format!(
                    "a cluster whose members differ or do not answer is called healthy\n{node}"
                ),
            )?;
            ensure(
                !is_caught_up(node) || alike > 1,
                format!("a learner with other data is called caught up\n{node}"),
            )?;
        }
        Ok(())
    }
}
