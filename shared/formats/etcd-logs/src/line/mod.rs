// SPDX-License-Identifier: Apache-2.0

//! The types that describe a log line, and the functions that make its text safe to print.

mod log_line;
mod redact;
mod truncate;

pub use log_line::{Format, Level, LogLine, Wrapper};
pub(crate) use redact::hide_user_info;
pub use redact::{is_secret_setting, redact_setting, sanitize};
pub(crate) use truncate::truncate;
