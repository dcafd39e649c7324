// SPDX-License-Identifier: Apache-2.0

//! Collects the faults and the unchecked parts of one member.

use diagnosis::preflight::{NextStart, Part, Unchecked};
use diagnosis::view::MemberView;
use model::{Break, Observation};

use super::{Examiner, Horizon};

pub(super) struct Examination<'a> {
    pub examiner: &'a Examiner,
    pub observation: &'a Observation,
    pub member: &'a MemberView<'a>,
    pub horizon: Horizon,
    pub result: NextStart,
}

impl Examination<'_> {
    pub fn report(&mut self, found: impl IntoIterator<Item = Break>) {
        base::list::add_new(&mut self.result.breaks, found);
    }

    pub fn skip(&mut self, part: Part, reason: impl Into<String>) {
        let reason = etcd_logs::sanitize(&reason.into());
        base::list::add_new(&mut self.result.unchecked, [Unchecked { part, reason }]);
    }

    pub fn gets_new_data(&self) -> bool {
        matches!(self.horizon, Horizon::Rejoin | Horizon::Restore)
    }

    pub fn includes_boot(&self) -> bool {
        matches!(self.horizon, Horizon::Reboot | Horizon::Upgrade)
    }
}
