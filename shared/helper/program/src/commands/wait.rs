// SPDX-License-Identifier: Apache-2.0

use crate::line::Line;

/// `wait`: prints a line and sleeps until killed, which keeps a helper pod alive for other commands.
pub fn run() -> i32 {
    Line::new("wait").flag("ok", true).print();
    loop {
        rustix::event::pause();
    }
}
