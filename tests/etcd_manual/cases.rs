// SPDX-License-Identifier: Apache-2.0

//! The procedures, and every way to stop one early or to leave out a part of it.

use crate::site::NODES;
use crate::steps::Action::{
    Add, Alter, CatchUp, Chown, Configure, FillDisk, GiveToRoot, Grow, Promote, Remove, Restore,
    RunAlone, Start, Stop, Wipe,
};
use crate::steps::{Action, Step};

/// The node that is replaced or added.
const LAST: usize = 2;

#[derive(Clone)]
pub struct Case {
    pub name: String,
    /// The size of the cluster before the procedure.
    pub members: usize,
    /// The nodes that the operator names with `--ssh`.
    pub named: &'static [usize],
    pub steps: Vec<Step>,
}

pub fn all() -> Vec<Case> {
    let replace = on_last(
        "replace",
        &[Remove, Stop, Wipe, Add, Configure, Start, Promote],
    );
    // Until it is added, only the operator knows about the new machine.
    let add = Case {
        members: 2,
        named: &[0, LAST],
        ..on_last("add", &[Add, Configure, Start, Promote])
    };
    let mut cases = vec![
        on_last("host/owner", &[Stop, GiveToRoot, Start]),
        on_last("host/full-disk", &[Stop, FillDisk, Start, Grow]),
        on_last("host/full-disk-running", &[Stop, FillDisk, Start]),
        add.variant("altered-learner", |steps| {
            *steps = [Add, Configure, Start, CatchUp, Stop, Alter, Start, CatchUp]
                .map(|action| action.on(LAST))
                .to_vec();
        }),
        // As with kubeadm, the first member names only itself, so it gets its old ids again.
        Case {
            members: 1,
            named: &[1],
            steps: [1, LAST]
                .into_iter()
                .flat_map(|node| [Add, Configure, Start, CatchUp, Promote].map(|it| it.on(node)))
                .chain([Stop, Wipe, RunAlone, Start].map(|it| it.on(0)))
                .collect(),
            ..on_last("replace/wiped-first-member", &[])
        },
        // This member's log does not show that it was removed.
        on_last("replace/stopped-before-removal", &[Stop, Remove]),
    ];
    for procedure in [replace, add, restore()] {
        cases.extend(procedure.interrupted());
        cases.extend(procedure.incomplete());
    }
    for mut case in [
        restore(),
        on_last("restore", &[Stop, Wipe, Restore, Chown, Start]),
    ] {
        let nodes = case
            .steps
            .iter()
            .filter(|step| step.action == Restore)
            .count();
        case.name += &format!("/only-data-dir-on-{nodes}");
        for step in &mut case.steps {
            step.flags.retain(|flag| *flag == "data-dir");
        }
        cases.push(case);
    }
    let mut distinct: Vec<Case> = Vec::new();
    for case in cases {
        if distinct.iter().all(|other| other.steps != case.steps) {
            distinct.push(case);
        }
    }
    distinct
}

fn on_last(name: &str, actions: &[Action]) -> Case {
    Case {
        name: name.to_owned(),
        members: NODES.len(),
        named: &[0],
        steps: actions.iter().map(|action| action.on(LAST)).collect(),
    }
}

fn restore() -> Case {
    let mut case = on_last("restore", &[]);
    for phase in [&[Stop][..], &[Wipe, Restore, Chown], &[Start]] {
        for node in NODES {
            case.steps
                .extend(phase.iter().map(|action| action.on(node)));
        }
    }
    case
}

impl Case {
    pub fn has_small_disk(&self) -> bool {
        self.steps.iter().any(|step| step.action == FillDisk)
    }

    fn variant(&self, name: &str, change: impl FnOnce(&mut Vec<Step>)) -> Self {
        let mut case = self.clone();
        case.name += &format!("/{}", name.to_lowercase());
        change(&mut case.steps);
        case
    }

    fn interrupted(&self) -> impl Iterator<Item = Self> {
        (1..).zip(&self.steps).map(|(count, step)| {
            let name = format!("after-{:?}-n{}", step.action, step.node + 1);
            self.variant(&name, |steps| steps.truncate(count))
        })
    }

    /// Leaves out each step and each flag, once on the last node and once on every node.
    fn incomplete(&self) -> Vec<Self> {
        let mut cases = Vec::new();
        for omitted in self.steps.iter().filter(|step| step.node == LAST) {
            for (place, nodes) in [("n3", &[LAST][..]), ("everywhere", &NODES)] {
                let is_affected =
                    |step: &Step| step.action == omitted.action && nodes.contains(&step.node);
                let name = format!("without-{:?}-{place}", omitted.action);
                cases.push(self.variant(&name, |steps| steps.retain(|step| !is_affected(step))));
                for flag in &omitted.flags {
                    cases.push(self.variant(&format!("without-{flag}-{place}"), |steps| {
                        for step in steps.iter_mut().filter(|step| is_affected(step)) {
                            step.flags.retain(|other| other != flag);
                        }
                    }));
                }
            }
        }
        cases
    }
}
