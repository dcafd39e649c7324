// SPDX-License-Identifier: Apache-2.0

//! The lines that `diff`, a choice and a plan show.

use base::human::pluralize;
use base::terminal::printable;

use crate::difference::is_ours;
use crate::groups::Groups;
use crate::{Difference, Side};

const GROUPS_IN_REPORT: usize = 40;
const GROUPS_IN_PLAN: usize = 6;
const GROUPS_IN_CHOICE: usize = 3;

impl Side {
    fn line(&self) -> String {
        let facts = [
            pluralize(self.keys, "key"),
            format!("revision {}", self.revision),
        ];
        format!(
            "{}: {}",
            printable(&self.name),
            [&facts[..], &self.origin].concat().join(", ")
        )
    }
}

impl Difference {
    pub fn report(&self) -> String {
        let mut lines = vec![
            format!("A is {}", self.a.line()),
            format!("B is {}", self.b.line()),
            String::new(),
        ];
        for (heading, keys) in [
            ("Only in A", &self.only_in_a),
            ("Different", &self.different),
            ("Only in B", &self.only_in_b),
        ] {
            lines.extend(section(heading, keys, GROUPS_IN_REPORT));
        }
        if self.is_empty() {
            let sentence = if self.is_partial() {
                "No difference was found in what could be compared."
            } else {
                "Both have the same keys and values."
            };
            lines.push(sentence.to_owned());
        }
        lines.extend(self.remarks());
        lines.join("\n")
    }

    /// Says what it means to give up the side `a` and keep `b`.
    pub fn loss_lines(&self) -> Vec<String> {
        let mut lines = vec![
            format!("Kept is {}", self.b.line()),
            format!("Given up is {}", self.a.line()),
        ];
        lines.extend(self.lost(GROUPS_IN_PLAN));
        let name = printable(&self.a.name);
        let heading = match self.a.limits.is_empty() {
            true => format!("Kept, although {name} deleted or never had them"),
            false => format!("Kept, and not found in {name}"),
        };
        lines.extend(section(&heading, &self.only_in_b, GROUPS_IN_PLAN));
        lines.extend(self.remarks());
        lines
    }

    /// Like [`Self::loss_lines`] for one of several choices. The other choices describe the other sides.
    pub fn choice_lines(all: &[Self]) -> Vec<String> {
        let mut lines = Vec::from_iter(all.first().map(|it| format!("Kept is {}", it.b.line())));
        for difference in all {
            lines.extend(difference.lost(GROUPS_IN_CHOICE));
            let new = Vec::from_iter(difference.remarks().filter(|it| !lines.contains(it)));
            lines.extend(new);
        }
        lines
    }

    fn lost(&self, limit: usize) -> Vec<String> {
        let heading = format!("Lost, because only {} has them", printable(&self.a.name));
        let replaced = section("Replaced by the kept version", &self.different, limit);
        [section(&heading, &self.only_in_a, limit), replaced].concat()
    }

    /// Names the objects among `keys` on one line. `None` if there are only leases, events and our own keys.
    pub fn name_objects<'k>(keys: impl IntoIterator<Item = &'k String>) -> Option<String> {
        let groups = Groups::of(keys.into_iter().filter(|key| !is_ours(key)));
        (groups.objects > 0).then(|| groups.lines(GROUPS_IN_PLAN).join("; "))
    }

    fn lost_groups(all: &[Self]) -> Groups {
        let keys = all
            .iter()
            .flat_map(|one| one.only_in_a.iter().chain(&one.different));
        Groups::of(keys.collect::<std::collections::BTreeSet<_>>())
    }

    /// The number with which [`Self::loss_of`] begins.
    pub fn lost_objects(all: &[Self]) -> u64 {
        Self::lost_groups(all).objects
    }

    /// Completes the sentence "This loses ...", if the side `a` of each difference is given up.
    pub fn loss_of(all: &[Self]) -> String {
        let total = Self::lost_groups(all).total();
        let names = all
            .iter()
            .map(|one| printable(&one.a.name))
            .collect::<Vec<_>>()
            .join(" or ");
        let deletions = if all.iter().all(|one| one.only_in_b.is_empty()) {
            ""
        } else {
            ", and any deletions there"
        };
        let unread = if all.iter().any(Self::is_partial) {
            ", as far as the data could be compared"
        } else {
            ""
        };
        format!("{total} as found in {names}{deletions}{unread}")
    }

    fn remarks(&self) -> impl Iterator<Item = String> {
        let partial = [&self.a, &self.b]
            .into_iter()
            .filter(|side| !side.limits.is_empty());
        let partial = partial.map(|side| {
            format!(
                "The result is partial for {}: {}.",
                printable(&side.name),
                side.limits.join(", and ")
            )
        });
        let auth = (self.auth_differs == Some(true))
            .then(|| "etcd's own users, roles or authentication setting differ.".to_owned());
        auth.into_iter().chain(partial)
    }
}

fn section(heading: &str, keys: &[String], limit: usize) -> Vec<String> {
    if keys.is_empty() {
        return Vec::new();
    }
    let groups = Groups::of(keys);
    let mut lines = vec![format!("{heading}: {}", groups.total())];
    lines.extend(groups.lines(limit).iter().map(|line| format!("  {line}")));
    lines
}
