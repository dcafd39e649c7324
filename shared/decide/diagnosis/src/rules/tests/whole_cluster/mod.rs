// SPDX-License-Identifier: Apache-2.0

//! Follows the plan on a model of a cluster that knows the true state, for every pair of faults and a sample
//! of triples. The model is a stand-in: the generated incidents combine faults on whole clusters.

mod next_step;
mod operator;

use std::collections::HashSet;

use model::Distribution;
use operator::{Ending, follow};

use crate::rules::assess;
use crate::testing::assert_contains;
use crate::testing::procedures::distributions;
use crate::testing::world::{FAULTS, Fault, World};

const TRIPLES_PER_CLUSTER: usize = 150;

/// Follows one plan after another. `known` has the states from which that is known to end well.
fn check(
    mut world: World,
    distribution: Option<Distribution>,
    known: &mut HashSet<World>,
) -> Result<(), String> {
    let mut visited = Vec::new();
    while !known.contains(&world) {
        let report = assess(world.observe(distribution));
        next_step::check(&report)?;
        let plan = report.plan;
        let before = world.clone();
        let context = |problem| {
            let steps = plan.steps.iter().map(|it| {
                format!(
                    "\n  {:?} {:?} {:.200} {:.200}",
                    it.kind,
                    it.findings,
                    it.remedy.text,
                    it.remedy.commands.join("; ")
                )
            });
            format!("{problem}\n  in {before:?}{}", String::from_iter(steps))
        };
        if visited.contains(&world) {
            return Err(context("the plan makes no progress".to_owned()));
        }
        visited.push(world.clone());
        if world.is_healthy() {
            if !plan.automatic_steps().is_empty() {
                return Err(context("the plan changes a healthy cluster".to_owned()));
            }
            break;
        }
        if follow(&plan, &mut world, distribution).map_err(context)? == Ending::Decision {
            break;
        }
    }
    known.extend(visited);
    Ok(())
}

fn check_cluster_size(size: usize) {
    let (mut random, mut failures) = (fastrand::Rng::with_seed(size as u64), Vec::new());
    for distribution in distributions() {
        let mut cases = Vec::new();
        for (position, first) in FAULTS.into_iter().enumerate() {
            for second in &FAULTS[position..] {
                cases.extend((0..size.min(2)).map(|node| vec![(0, first), (node, *second)]));
            }
        }
        let mut sample = || (random.usize(..size), FAULTS[random.usize(..FAULTS.len())]);
        cases.extend((0..TRIPLES_PER_CLUSTER).map(|_| vec![sample(), sample(), sample()]));

        let mut known = HashSet::new();
        for faults in cases {
            let failure = check(World::new(size, &faults), distribution, &mut known).err();
            failures.extend(failure.map(|it| format!("{distribution:?} {faults:?}: {it}")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn one_member() {
    check_cluster_size(1);
}

#[test]
fn three_members() {
    check_cluster_size(3);
}

#[test]
fn five_members() {
    check_cluster_size(5);
}

#[test]
fn common_pairs_need_no_decision_and_one_report() {
    use Fault::{Corrupt, NeverJoined, NoSpace, Stopped, Wiped};
    for (faults, expected) in [
        ([Corrupt, NoSpace], ["node etcd-n2", "defrag"]),
        ([Wiped, NoSpace], ["node etcd-n2", "defrag"]),
        ([Stopped, NoSpace], ["restart etcd-n2", "defrag"]),
        ([NeverJoined, NoSpace], ["node etcd-n2", "defrag"]),
        ([Corrupt, Stopped], ["restart etcd-n3", "node etcd-n2"]),
    ] {
        let plan = assess(World::new(3, &[(1, faults[0]), (2, faults[1])]).observe(None)).plan;
        let commands = plan
            .automatic_steps()
            .iter()
            .flat_map(|it| &it.remedy.commands);
        let operations =
            Vec::from_iter(commands.filter_map(|it| Some(it.operation()?.arguments())));
        assert_eq!(operations, expected, "{plan:#?}");
        assert_eq!(plan.steps.len(), 2, "{plan:#?}");
    }
}

#[test]
fn an_interrupted_run_comes_first_and_repairs_its_member() {
    let mut observation = World::new(5, &[(1, Fault::Wiped), (2, Fault::Stopped)]).observe(None);
    observation.unfinished_runs.push(model::UnfinishedRun {
        needs_quorum: false,
        id: "run-1".to_owned(),
        title: "the replacement".to_owned(),
        member: Some("etcd-n2".to_owned()),
        state: model::RunState::Interrupted,
    });
    let plan = assess(observation).plan;
    let commands = plan.steps.iter().flat_map(|it| &it.remedy.commands);
    let operations = Vec::from_iter(commands.filter_map(|it| Some(it.operation()?.arguments())));
    assert_eq!(operations, ["resume run-1", "restart etcd-n3"]);
}

#[test]
fn a_step_comes_before_those_that_it_blocks() {
    use Fault::{Corrupt, ForceFlag, Forced, Paused, Stopped};
    let plan = assess(World::new(3, &[(2, Forced), (2, Paused)]).observe(None)).plan;
    assert!(plan.automatic_steps()[0].remedy.commands[0].contains("replace stop etcd-n3"));

    let mut observation =
        World::new(3, &[(1, Corrupt), (2, Corrupt), (2, ForceFlag)]).observe(None);
    let place = model::Place {
        path: "/etc/etcd.env".to_owned(),
        line: 7,
    };
    crate::testing::nodes::host(&mut observation, 3)
        .setting_places
        .insert("force-new-cluster".to_owned(), vec![place]);
    let plan = assess(observation).plan;
    assert_contains(&plan.steps[0].remedy.text, "line 7 of \"/etc/etcd.env\"");

    let mut observation = World::new(3, &[(2, Stopped)]).observe(None);
    for member in &mut observation.members[..2] {
        crate::testing::fail_all_probes(member, model::ProbeErrorKind::Auth);
    }
    let steps = assess(observation).plan.steps;
    assert_eq!(
        (steps.len(), steps[0].findings[0].as_str()),
        (1, "access-user")
    );

    let plan = assess(World::new(3, &[(2, Forced), (2, ForceFlag)]).observe(None)).plan;
    assert_eq!(plan.steps[0].findings, ["force-new-cluster-left"]);
}
