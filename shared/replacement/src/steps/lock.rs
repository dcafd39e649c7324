// SPDX-License-Identifier: Apache-2.0

use futures_util::future::LocalBoxFuture;

use super::step::{Facts, Step, StepFailure, StepId, StepText};
use crate::etcd_lock;
use crate::node::MemberManager;
use crate::options::Options;
use crate::run::Context;
use crate::state::ReplacementState;

/// Step 2.
pub struct Lock;

impl Step for Lock {
    fn id(&self) -> StepId {
        StepId::Lock
    }

    fn is_done(&self, _: &ReplacementState, facts: &Facts, _: &Options) -> bool {
        facts.locked
    }

    fn describe(
        &self,
        state: &ReplacementState,
        _: &Facts,
        _: &Options,
        _: &dyn MemberManager,
    ) -> StepText {
        StepText {
            effect: format!(
                "writes the leased key \"{}\" into etcd and a lock file beside the data in \
                 \"{}\", so that no other replacement can begin; both go again at the end",
                etcd_lock::KEY,
                state.node.data.data_dir
            ),
            commands: Vec::new(),
        }
    }

    fn run<'a>(
        &'a self,
        context: &'a mut Context<'_>,
    ) -> LocalBoxFuture<'a, Result<(), StepFailure>> {
        Box::pin(context.take_locks())
    }
}
