// SPDX-License-Identifier: Apache-2.0

use std::ops::{Deref, DerefMut};
use std::process::{Child, Command};

/// A child process that does not outlive its test. One that went on after a failed assertion would
/// work on the next test's lab.
#[derive(Debug)]
pub struct Leash(Child);

impl Leash {
    /// Starts the command, or fails the test.
    pub fn spawn(command: &mut Command) -> Self {
        Self(command.spawn().expect("the program starts"))
    }
}

impl From<Child> for Leash {
    fn from(child: Child) -> Self {
        Self(child)
    }
}

impl Deref for Leash {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Leash {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Leash {
    fn drop(&mut self) {
        // Both do nothing for one that has ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
