// SPDX-License-Identifier: Apache-2.0
//! The points at which a script can pause a command.
//!
//! The point `STEP` follows the journal's line that begins a step. `after-STEP` precedes the line that records it as
//! done. The simulation also has `STEP/CHANGE` and `STEP/after-CHANGE` around each change to a node or to etcd.

use std::collections::BTreeSet;

use crate::site::Output;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Pause {
    #[default]
    Never,
    At(String),
    /// At the first point that is not one of these.
    Beyond(Points, BTreeSet<String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Points {
    All,
    AroundSteps,
}

impl Pause {
    pub fn is_due(&self, point: &str) -> bool {
        match self {
            Self::Never => false,
            Self::At(wanted) => wanted == point,
            Self::Beyond(Points::AroundSteps, _) if point.contains('/') => false,
            Self::Beyond(_, passed) => !passed.contains(point),
        }
    }
}

#[derive(Clone, Debug)]
pub enum Progress {
    Ended(Output),
    PausedAt(String),
}
