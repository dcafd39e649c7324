// SPDX-License-Identifier: Apache-2.0

//! What a Linux machine can show about workstations that run Windows or macOS. Only the soak runs this.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

mod macos;
mod toolchain;
mod windows;
mod wine;
