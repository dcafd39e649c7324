// SPDX-License-Identifier: Apache-2.0

//! The embedded helper for this machine's architecture.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

mod commands;

fn helper() -> Vec<u8> {
    let source = node_helper::HelperSource::default();
    source.load_binary(std::env::consts::ARCH).unwrap()
}
