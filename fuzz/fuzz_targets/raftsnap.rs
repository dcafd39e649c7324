// SPDX-License-Identifier: Apache-2.0

#![no_main]
#![allow(clippy::unwrap_used, reason = "a panic is the report")]

#[allow(unused_imports, reason = "the tests use more of it")]
#[path = "../../shared/report/db-report/tests/db_report/fuzzed/mod.rs"]
mod fuzzed;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzzed::TARGETS[3].1(bytes));
