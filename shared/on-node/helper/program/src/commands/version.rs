// SPDX-License-Identifier: Apache-2.0

//! `version`: prints the protocol version and the architecture.

use crate::line::Line;

pub fn run() -> i32 {
    Line::new("version")
        .flag("ok", true)
        .number("protocol", crate::PROTOCOL)
        .text("architecture", core::env!("HELPER_ARCH").as_bytes())
        .succeed()
}
