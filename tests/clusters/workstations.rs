// SPDX-License-Identifier: Apache-2.0

//! What a Linux machine can show about workstations that run Windows or macOS.

mod macos;
mod toolchain;
mod windows;
mod wine;
