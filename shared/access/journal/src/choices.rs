// SPDX-License-Identifier: Apache-2.0

use std::path::PathBuf;
use std::time::Duration;

use planner::RefusalId;
use planner::repair::RepairProgress;
use serde::{Deserialize, Serialize};

/// The flags that the journal stores, so that `resume` needs none of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Choices {
    /// The safety checks that the user has overridden, with flags such as `--even-if-no-room`.
    pub overridden: Vec<RefusalId>,
    pub no_learner: bool,
    /// The names or ids of other broken members to remove together with the target.
    pub also_remove: Vec<String>,
    pub snapshot_dir: Option<PathBuf>,
    /// The directory on a healthy node that gets the safety snapshot instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_on_node: Option<String>,
    pub helper_binary: Option<PathBuf>,
    pub wait: Option<Duration>,
    pub dial_timeout: Option<Duration>,
    pub command_timeout: Option<Duration>,
    pub request_timeout: Option<Duration>,
    /// Set if `repair` started the run, so that `resume` goes on with the rest of the plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair: Option<RepairProgress>,
}

impl Choices {
    /// Adds the choices with which a run was started. A value that was given again takes precedence.
    #[must_use]
    pub fn merge_with_earlier(self, earlier: Self) -> Self {
        fn union<T: Ord>(mut all: Vec<T>, more: Vec<T>) -> Vec<T> {
            all.extend(more);
            all.sort();
            all.dedup();
            all
        }
        Self {
            overridden: union(self.overridden, earlier.overridden),
            no_learner: self.no_learner || earlier.no_learner,
            also_remove: union(self.also_remove, earlier.also_remove),
            snapshot_on_node: self.snapshot_on_node.or(earlier
                .snapshot_on_node
                .filter(|_| self.snapshot_dir.is_none())),
            snapshot_dir: self.snapshot_dir.or(earlier.snapshot_dir),
            helper_binary: self.helper_binary.or(earlier.helper_binary),
            wait: self.wait.or(earlier.wait),
            dial_timeout: self.dial_timeout.or(earlier.dial_timeout),
            command_timeout: self.command_timeout.or(earlier.command_timeout),
            request_timeout: self.request_timeout.or(earlier.request_timeout),
            repair: self.repair.or(earlier.repair),
        }
    }
}
