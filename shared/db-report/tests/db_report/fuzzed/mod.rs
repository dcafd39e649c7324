// SPDX-License-Identifier: Apache-2.0

//! What the fuzzer throws at the readers and what it demands of them. The fuzzer (`fuzz/`) and
//! the tests that replay its corpus run this same code.

mod demands;
mod mend;
mod targets;

pub use demands::assert_printable;
pub use targets::TARGETS;
