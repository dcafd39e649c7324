// SPDX-License-Identifier: Apache-2.0

//! Checks whether a replacement may proceed.

mod another_cluster;
mod certificate;
mod cluster;
mod data;
mod node;
mod quorum;
mod target;
mod versions;

pub use diagnosis::model::{Refusal, RefusalId};

use crate::options::Options;
use crate::state::ReplacementState;

type Check = fn(&ReplacementState, &Options) -> Option<Refusal>;

/// All refusals that apply, with the overridden ones marked.
pub fn check(state: &ReplacementState, options: &Options) -> Vec<Refusal> {
    let checks = [
        quorum::CHECKS,
        target::CHECKS,
        cluster::CHECKS,
        data::CHECKS,
        versions::CHECKS,
        node::CHECKS,
    ]
    .concat();
    let mut found: Vec<_> = checks
        .iter()
        .filter_map(|check| check(state, options))
        .collect();
    for obstacle in &state.node.obstacles {
        // Some obstacles concern only one step, and no longer matter once it is done.
        let is_past = match obstacle.refusal {
            RefusalId::AsideDir | RefusalId::DataNotCopyable => state.old_data_has_left(),
            RefusalId::HeldByAService => state.starts_as_it_should(),
            _ => false,
        };
        if !is_past {
            found.push(Refusal::new(
                obstacle.refusal,
                &obstacle.sentence,
                &obstacle.remedy,
            ));
        }
    }
    for refusal in &mut found {
        refusal.overridden = refusal.override_flag.is_some() && options.overrides(refusal.id);
    }
    found
}
