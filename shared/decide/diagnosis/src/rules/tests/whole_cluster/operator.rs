// SPDX-License-Identifier: Apache-2.0

//! An operator who follows a plan. It acts on the printed text, so that a step which declares the wrong
//! effects is noticed.

use model::Distribution;
use planner::{Action, Plan, PlanEntry, Refusal, StepKind};

use crate::blockers::Candidate;
use crate::distributions::HasProcedures as _;
use crate::testing::listed;
use crate::testing::world::Fault::*;
use crate::testing::world::{Node, World};
use crate::view::{ClusterView, FileComparison, Target};

#[derive(Clone, Copy, PartialEq)]
pub enum Ending {
    NextStep,
    CheckAgain,
    Decision,
}

type Followed = Result<Ending, String>;

struct Operator<'w> {
    world: &'w mut World,
    distribution: Option<Distribution>,
    /// A later step may be refused, because an earlier one can uncover another fault.
    is_first_step: bool,
}

pub fn follow(plan: &Plan, world: &mut World, distribution: Option<Distribution>) -> Followed {
    for (position, step) in plan.steps.iter().enumerate() {
        world.had_quorum = world.has_quorum();
        let before = world.clone();
        let ending = Operator {
            world,
            distribution,
            is_first_step: position == 0,
        }
        .step(step)?;
        // The dry run only leads to other commands.
        let is_dry_run = step.remedy.commands.concat().contains(" recover ");
        for (n, (old, new)) in (1..)
            .zip(before.nodes.iter().zip(&world.nodes))
            .filter(|_| position == 0 && !is_dry_run)
        {
            let name = listed(n).name;
            let has_joined = new.is_connected() && !old.is_connected();
            let was_stopped = new.has(&[Stopped]) && !old.has(&[Stopped]);
            if (has_joined && !step.starts.contains(&name) && !step.reconnects.contains(&name))
                || (was_stopped && !step.stops.contains(&name))
            {
                return Err(format!(
                    "the first step does not declare its effect on {name}"
                ));
            }
        }
        if ending != Ending::NextStep {
            return Ok(ending);
        }
    }
    Ok(Ending::CheckAgain)
}

/// The position of the member whose number follows `prefix`.
fn number_after(text: &str, prefix: &str) -> Option<usize> {
    Some(text.split_once(prefix)?.1[..1].parse::<usize>().ok()? - 1)
}

impl Operator<'_> {
    fn step(&mut self, step: &PlanEntry) -> Followed {
        let text = &Vec::from_iter(step.texts().cloned()).join(" ");
        let commands = &step.remedy.commands;
        let members = Vec::from_iter(
            step.members
                .iter()
                .filter_map(|it| number_after(it, "etcd-n")),
        );
        if let Some(gone) = step
            .remedy
            .all_commands()
            .find_map(|it| number_after(it, "--destroyed etcd-n"))
        {
            self.world.change(gone, |node| _ = node.0.insert(Removed))?;
            return Ok(Ending::CheckAgain);
        }
        let is_override = commands.concat().ends_with("--even-if-would-fail");
        if step.kind == StepKind::Decision && !is_override {
            return Ok(Ending::Decision);
        }
        if step.findings.iter().any(|it| it == "member-unreachable") {
            return Ok(Ending::Decision);
        }
        if let Some(index) =
            number_after(text, "Remove force-new-cluster from the settings of etcd-n")
        {
            self.world.nodes[index].clear(&[ForceFlag]);
        }
        if text.contains("Wait for etcd-operator to compact") && self.world.has_quorum() {
            self.world.has_alarm = false;
        }
        let is_managed = self
            .distribution
            .is_some_and(|it| it.procedures().manages_members());
        for &index in &members {
            if text.contains("Free disk space") {
                self.world.change(index, |node| {
                    node.clear(&[DiskFull]);
                    node.0.extend(node.has(&[Stopped]).then_some(StaleLog));
                })?;
            } else if text.contains("its procedure for rotating")
                || text.contains("Talos issues them")
            {
                self.renew(index)?;
            } else if is_managed && !step.stops.is_empty() && step.stops == step.starts {
                // The distribution's own commands replace the member.
                return self.world.replace(index).map(|()| Ending::CheckAgain);
            }
        }
        for command in commands.iter().filter(|it| !it.is_read_only()) {
            for line in command.lines() {
                let ending = match line.strip_prefix("kubectl etcd-replace ") {
                    Some(arguments) => self.operation(arguments)?,
                    None => self.shell(line)?,
                };
                if ending != Ending::NextStep {
                    return Ok(ending);
                }
            }
        }
        Ok(match commands.last().map(|it| it.action()) {
            Some(Action::Check) => Ending::CheckAgain,
            _ => Ending::NextStep,
        })
    }

    fn renew(&mut self, index: usize) -> Result<(), String> {
        self.world
            .change(index, |node| node.clear(&[Expired, Expiring, CaExpiring]))
    }

    fn restart(&mut self, index: usize) -> Result<(), String> {
        self.world.stop(index)?;
        self.renew_at_start(index)?;
        self.world.start(index)
    }

    fn renew_at_start(&mut self, index: usize) -> Result<(), String> {
        match self
            .distribution
            .is_some_and(Distribution::joins_automatically)
        {
            true => self.renew(index),
            false => Ok(()),
        }
    }

    fn shell(&mut self, line: &str) -> Followed {
        let has = |words: &[&str]| words.iter().any(|it| line.contains(it));
        if has(&["rke cert rotate", "ansible-playbook"]) {
            let all = 0..self.world.nodes.len();
            all.clone().try_for_each(|index| self.renew(index))?;
            all.clone().try_for_each(|index| self.restart(index))?;
        }
        let Some(index) = number_after(line, "root@10.0.0.") else {
            return Ok(Ending::NextStep);
        };
        if has(&["openssl x509", "certs renew"]) {
            self.renew(index)?;
        }
        if has(&[
            "systemctl stop",
            "docker stop",
            "docker kill",
            "pkill -KILL",
        ]) {
            // An ordinary stop lets a paused process run again first.
            if !has(&["KILL", "docker kill"]) && self.world.nodes[index].has_dangerous_data() {
                self.world.change(index, |node| node.clear(&[Paused]))?;
            }
            self.world.stop(index)?;
        }
        if has(&["systemctl restart"])
            || (has(&["^(etcd|"]) && self.world.nodes[index].is_running())
        {
            self.restart(index)?;
        } else if has(&["systemctl start", "signal=CONT"]) {
            self.world.start(index)?;
        }
        Ok(Ending::NextStep)
    }

    /// Asks the product's own blockers, with the files that an operation can read in addition.
    fn operation(&mut self, arguments: &str) -> Followed {
        let verb = arguments.split(' ').next().unwrap();
        if verb == "recover" {
            return self.recover();
        }
        let index = number_after(arguments, "etcd-n")
            .or_else(|| number_after(arguments, "a10000000000000"))
            .unwrap_or(0);
        let has_hidden_files = self.world.nodes.iter().any(|it| it.has(&[Unreadable]));
        if verb != "stop" {
            self.world.nodes[index].clear(&[Unreadable]);
        }
        let observation = self.world.observe(self.distribution);
        let mut view = ClusterView::new(&observation);
        let target = Target::new(Some(&listed(index + 1)), None);
        if !self.world.has_quorum() && self.is_intact() && has_sound_files(&self.world.nodes[index])
        {
            view.comparison = FileComparison::Intact(vec![target.clone()]);
        } else if self.world.has_quorum() && verb == "restart" {
            view.comparison = FileComparison::WithQuorum(target.clone());
        }
        let refusals: Vec<Refusal> = match verb {
            "restart" => {
                let member = view.member_of(&target).unwrap();
                let blocker = view
                    .interruption_blocker(member)
                    .filter(|_| self.world.nodes[index].is_running());
                view.start_refusal(member)
                    .into_iter()
                    .chain(blocker)
                    .collect()
            }
            "stop" => Vec::from_iter(view.stop_refusal(view.member_of(&target).unwrap())),
            "node" => Candidate::new(view, target).blockers(),
            "defrag" => view.defrag_blockers(),
            _ => Vec::new(),
        };
        let is_overridden = |it: &&Refusal| {
            it.id
                .override_flag()
                .is_some_and(|flag| arguments.contains(flag))
        };
        match refusals.iter().find(|it| !is_overridden(it)) {
            Some(refusal) if refusal.id.asks_for_consent() => return Ok(Ending::Decision),
            Some(refusal) if self.is_first_step && !has_hidden_files => {
                return Err(format!(
                    "the first command is refused: {}",
                    refusal.sentence
                ));
            }
            Some(_) if has_hidden_files => self
                .world
                .nodes
                .iter_mut()
                .for_each(|it| it.clear(&[Unreadable])),
            Some(_) => {}
            None => {
                match verb {
                    "restart" => self.restart(index)?,
                    "stop" => self.world.stop(index)?,
                    "node" => {
                        self.world.stop(index)?;
                        self.renew_at_start(index)?;
                        self.world.replace(index)?;
                    }
                    "remove" => self
                        .world
                        .change(index, |node| node.0.extend([Stopped, Removed]))?,
                    "defrag" => self.world.has_alarm = false,
                    _ => return Err(format!("the model does not know `{arguments}`")),
                }
                return Ok(Ending::NextStep);
            }
        }
        Ok(Ending::CheckAgain)
    }

    fn is_intact(&self) -> bool {
        self.world.is_majority(has_sound_files)
            && !self
                .world
                .voters()
                .any(|it| it.has(&[Restored, Forced]) && !it.has(&[Gone]))
    }

    /// The decisions of `recover` have their own simulation, so this derives them from the true state.
    fn recover(&mut self) -> Followed {
        if self.world.has_quorum() {
            return if self.is_first_step {
                Err("a recovery is advised despite a quorum".to_owned())
            } else {
                Ok(Ending::CheckAgain)
            };
        }
        if !self.is_intact() {
            return Ok(Ending::Decision);
        }
        for index in 0..self.world.nodes.len() {
            let node = &mut self.world.nodes[index];
            node.clear(&[Unreadable]);
            if has_sound_files(node) && node.has(&[Stopped, Paused]) && !node.has(&[ForceFlag]) {
                self.restart(index)?;
            }
        }
        Ok(Ending::CheckAgain)
    }
}

fn has_sound_files(node: &Node) -> bool {
    !node.has_dangerous_data() && !node.has(&[Corrupt, Gone, NeverJoined, Removed])
}
