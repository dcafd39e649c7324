// SPDX-License-Identifier: Apache-2.0

//! An incident for each operation. A new [`Kind`] does not compile until it has one here.

use base::error::ShownError;
use diagnosis::model::{Alarm, AlarmKind};
use engine::{Environment, Kind};

use super::World;
use super::world::SNAPSHOT;
use crate::recover::{Choices, Recovery};
use crate::registry::Driver;
use crate::replace::Replacement;

/// The clusters on which the operation is tested, each with the number of voters that it must end with.
pub fn incidents(kind: Kind) -> Vec<(World, usize)> {
    let mut world = World::new(3);
    match kind {
        Kind::Node => {
            // The leader is running, and its alarm prevents the lock in etcd.
            let mut marked = world.clone();
            marked.alarms.push(Alarm {
                member_id: marked.leader,
                kind: AlarmKind::Corrupt,
            });
            world.corrupt(1);
            vec![(world, 3), (marked, 3)]
        }
        Kind::Recover => {
            (0..3).for_each(|position| world.corrupt(position));
            vec![(world, 3)]
        }
    }
}

pub async fn start<D: Driver>(
    kind: Kind,
    environment: Environment,
    driver: D,
) -> Result<D::Output, ShownError> {
    match kind {
        Kind::Node => driver.drive(Replacement::open(environment, "n2")).await,
        Kind::Recover => {
            let choices = Choices {
                snapshot: Some(SNAPSHOT.into()),
                ..Choices::default()
            };
            driver.drive(Recovery::open(environment, choices)).await
        }
    }
}
