// SPDX-License-Identifier: Apache-2.0

//! The fuzz targets and their assertions. The fuzzer (`fuzz/`) and the tests that replay its corpus
//! share this code.

mod demands;
mod mend;
mod targets;

pub use demands::assert_printable;
pub use targets::TARGETS;
