// SPDX-License-Identifier: Apache-2.0
//! Interrupts one operation at each point in turn. Each `resume` has to reach the next point.

use std::collections::BTreeSet;
use std::fs;

use crate::pause::{Pause, Points};
use crate::play::{Fault, Incident, ensure};
use crate::script::Line;
use crate::site::{Member, Site, runs};

/// Marks the lines of a transcript that an outline leaves out.
const DETAIL: &str = "| ";
/// The outcomes after which the operator starts again.
const WITHOUT_RESULT: [&str; 3] = ["rolled-back", "withdrawn", "refused"];

impl<S: Site> Incident<S> {
    /// Plays `events` at these points of `command`.
    pub(crate) fn everywhere(
        &mut self,
        points: Points,
        events: &[Line],
        command: &str,
    ) -> Result<(), Fault> {
        let (mut passed, mut steps) = (BTreeSet::new(), Vec::new());
        let (mut line, earlier) = (command, runs(&self.site.home()).len());
        self.line_prefix = DETAIL;
        self.members_before = self.sorted_members();
        loop {
            self.command(line, &Pause::Beyond(points, passed.clone()))?;
            let Some(point) = self.paused_at.clone() else {
                ensure(
                    self.last_output.code == 0,
                    "an interrupted operation does not finish",
                )?;
                break;
            };
            self.show(&format!("> paused at {point}"));
            if !point.contains('/') && !point.starts_with("after-") {
                steps.push(point.clone());
            }
            passed.insert(point);
            self.play_lines(events)?;
            line = match self.last_outcome(earlier).as_deref() {
                None => "kubectl etcd-replace resume",
                Some(outcome) if WITHOUT_RESULT.contains(&outcome) => command,
                Some(_) => break,
            };
        }
        self.line_prefix = "";
        let outcome = self.last_outcome(earlier).unwrap_or_default();
        self.show(&format!("> paused in: {}\n> {outcome}", steps.join(" ")));
        ensure(!steps.is_empty(), "the command has no step")
    }

    /// Rolls the unfinished run back, unless the plugin says that it is too late.
    pub(crate) fn roll_back(&mut self) -> Result<(), Fault> {
        self.command("kubectl etcd-replace rollback --yes", &Pause::Never)?;
        let output = &self.last_output;
        if output.code == 3 && output.text.contains("(too-late)") {
            return Ok(());
        }
        ensure(output.code == 0, "a rollback fails")?;
        if self.last_outcome(0).as_deref() != Some("rolled-back") {
            return Ok(());
        }
        self.site.sleep(crate::play::SETTLE_TIME);
        ensure(
            self.sorted_members() == self.members_before,
            "a rollback has left other members",
        )?;
        self.check_leftovers()
    }

    /// Each running member, with the list that it has.
    pub(crate) fn sorted_members(&mut self) -> Vec<Vec<Member>> {
        let mut lists = Vec::new();
        for node in self.reachable_nodes() {
            let mut members = match self.site.is_running(node) {
                true => self.site.members(node).unwrap_or_default(),
                false => Vec::new(),
            };
            members.sort_by_key(|it| it.id);
            lists.push(members);
        }
        lists
    }

    /// How the newest run has ended, unless it is among the first `skipped`.
    fn last_outcome(&self, skipped: usize) -> Option<String> {
        let runs = runs(&self.site.home());
        let journal = fs::read_to_string(runs[skipped..].last()?.join("journal.jsonl")).ok()?;
        let (_, rest) = journal.rsplit_once(r#""outcome":""#)?;
        Some(rest.split('"').next()?.to_owned())
    }
}
