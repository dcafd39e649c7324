// SPDX-License-Identifier: Apache-2.0

//! Plays sessions against a cluster that does anything, whatever was done to it.

use fastrand::Rng;

use super::*;
use crate::{
    Choice, Command, KeptData, Need, Plan, PlanEntry, Refusal, RefusalId, Remedy, StepKind, Task,
};

const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];

struct Cluster {
    random: Rng,
    is_run_open: bool,
}

impl Cluster {
    fn member(&mut self) -> String {
        self.random.choice(MEMBERS).unwrap().to_owned()
    }

    fn command(&mut self) -> Command {
        let member = self.member();
        let operation = match self.random.u8(..5) {
            0 if self.is_run_open => Task::Resume {
                run: "run".to_owned(),
            },
            1 => Task::Restart {
                members: vec![member],
            },
            2 => Task::Stop { member },
            3 => Work::Rejoin(member).operation(),
            _ => Task::CompareFiles,
        };
        Command::run(operation, &[])
    }

    fn choices(&mut self) -> [Choice; 2] {
        let overrides = self
            .random
            .choice([RefusalId::MoreDataThanHere, RefusalId::LogDiffers]);
        let cluster = KeptData::Cluster {
            replaced: self.member(),
            overrides: Vec::from_iter(overrides),
            own_writes: 1,
        };
        let member = KeptData::Member {
            source: self.member(),
            salvage: false,
            overwrite: true,
            accept_data_loss: true,
        };
        [cluster, member].map(|data| {
            Choice::new("", [Command::keep(data, &[], String::new())]).with_loss("data")
        })
    }

    fn plan(&mut self) -> Plan {
        let remedy = Remedy::new(Need::Attention, [], "", [self.command()]);
        let (kind, remedy) = match self.random.bool() {
            true => (StepKind::Automatic, remedy),
            false => (StepKind::Decision, remedy.with_choices(self.choices())),
        };
        let none = Vec::new;
        let (findings, members, conditions, notes) = (none(), none(), none(), none());
        let (stops, starts, reconnects) = (none(), none(), none());
        Plan {
            steps: vec![PlanEntry {
                kind,
                findings,
                members,
                conditions,
                remedy,
                notes,
                stops,
                starts,
                reconnects,
            }],
        }
    }

    fn perform(&mut self, work: &Work) -> Outcome {
        use RefusalId::{HasQuorum, MoreDataThanHere, NewerDataExists, QuorumLost, StartUnsafe};
        let id = self
            .random
            .choice([
                HasQuorum,
                MoreDataThanHere,
                NewerDataExists,
                QuorumLost,
                StartUnsafe,
            ])
            .unwrap();
        let refusal = match id {
            MoreDataThanHere => Refusal::new(id, "", "").with_choices(self.choices()),
            _ => Refusal::new(id, "", "").with_commands([self.command()]),
        };
        match self.random.u8(..8) {
            0 => Outcome::NothingToDo,
            1 => Outcome::Failed,
            2 => Outcome::Halted(vec![refusal]),
            3..5 => Outcome::Refused(vec![refusal]),
            _ => {
                self.is_run_open &= !matches!(work.operation(), Task::Resume { .. });
                Outcome::Done(Vec::new())
            }
        }
    }
}

#[test]
fn every_session_ends_and_one_answer_accepts_one_loss() {
    let mut accepted_count = 0;
    for seed in 0..20_000 {
        let mut cluster = Cluster {
            random: Rng::with_seed(seed),
            is_run_open: true,
        };
        let keep = cluster.random.bool().then(|| cluster.member());
        let answers = Answers {
            keep: keep.clone(),
            ..Answers::default()
        };
        let (mut session, mut plan) = (
            Session::new(RepairProgress::default(), answers),
            cluster.plan(),
        );
        // What the one question that `--keep` has answered showed, and has not been carried out.
        let (mut shown, mut has_changed_data): (Option<Vec<Work>>, _) = (None, false);
        for round in 0.. {
            assert!(round < 100, "seed {seed} does not end");
            let work = match session.next(&plan, &MEMBERS) {
                Move::Confirm(operations) => {
                    session.progress.confirmed = operations;
                    continue;
                }
                Move::Run(work, _) => work,
                Move::Ask | Move::Stop(_) => break,
            };
            let further = cluster.choices().map(|it| work_of(&it).unwrap().0);
            let [Work::Keep(compared), _] = further else {
                unreachable!()
            };
            if let Work::Keep(_) = &work {
                match &mut shown {
                    Some(shown) => assert_eq!(shown.pop().as_ref(), Some(&work), "seed {seed}"),
                    None => {
                        assert!(keep.is_some() && !has_changed_data, "seed {seed}");
                        (shown, accepted_count) =
                            (Some(vec![Work::Keep(compared.clone())]), accepted_count + 1);
                    }
                }
            }
            session.begin(&work, &mut plan, &[compared]);
            let outcome = cluster.perform(&work);
            has_changed_data |= matches!(outcome, Outcome::Done(_))
                && !matches!(work.operation(), Task::Stop { .. });
            let fresh = outcome
                .suggests_second_failure(&work)
                .then(|| cluster.plan());
            match session.record((&work, &[]), outcome, &mut plan, fresh.as_ref()) {
                After::NewCheck => plan = cluster.plan(),
                After::FreshPlan => plan = fresh.unwrap(),
                After::RevisedPlan => {}
                After::End => break,
            }
        }
    }
    assert!(accepted_count > 1000);
}

#[test]
fn an_answer_does_not_cover_later_writes_on_a_member() {
    let data = |own_writes| KeptData::Cluster {
        replaced: "n5".to_owned(),
        overrides: vec![RefusalId::MoreDataThanHere],
        own_writes,
    };
    assert!(data(1).covers(&data(1)) && !data(1).covers(&data(2)));
}
