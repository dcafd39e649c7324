// SPDX-License-Identifier: Apache-2.0
//! A cancellation flag that the tasks of one thread share.

use std::cell::Cell;
use std::rc::Rc;

/// Asks an operation to stop once its current change to the cluster is done. The Ctrl-C handler sets it.
#[derive(Clone, Debug, Default)]
pub struct StopFlag(Rc<Cell<bool>>);

impl StopFlag {
    pub fn stop(&self) {
        self.0.set(true);
    }

    pub fn is_set(&self) -> bool {
        self.0.get()
    }
}
