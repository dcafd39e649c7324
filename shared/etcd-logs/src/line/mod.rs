// SPDX-License-Identifier: Apache-2.0

//! One log line as plain data.

mod log_line;
mod redact;
mod truncate;

pub use log_line::{Format, Level, LogLine, Wrapper};
pub use redact::{redact_setting, sanitize};
pub(crate) use truncate::truncate;
