// SPDX-License-Identifier: Apache-2.0

use std::cell::Cell;
use std::rc::Rc;

/// A wish to stop, shared with whoever listens for Ctrl-C.
#[derive(Clone, Debug, Default)]
pub struct StopFlag(Rc<Cell<bool>>);

impl StopFlag {
    /// Stop after the effect that is under way.
    pub fn stop(&self) {
        self.0.set(true);
    }

    /// Whether to stop.
    pub(crate) fn is_set(&self) -> bool {
        self.0.get()
    }
}
