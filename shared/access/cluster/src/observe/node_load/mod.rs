// SPDX-License-Identifier: Apache-2.0

//! Measures the CPU, memory and disk load of a member's node from kernel counters. It writes nothing there.

mod counters;
mod paths;
mod read;

pub(super) use read::measure;
