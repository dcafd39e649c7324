// SPDX-License-Identifier: Apache-2.0

//! `wait`: prints a line and sleeps until killed, which keeps a helper pod alive for other commands.

use crate::line::Line;

pub fn run() -> i32 {
    Line::new("wait").flag("ok", true).print();
    loop {
        rustix::event::pause();
    }
}
