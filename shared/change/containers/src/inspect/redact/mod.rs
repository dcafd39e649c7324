// SPDX-License-Identifier: Apache-2.0

//! Masks secrets in redacted commands and in all messages.

mod arguments;
mod request;
mod text;
mod value;

pub(super) use request::mask_command;
pub use request::redact;
pub use text::mask_text;
pub use value::{mask_entry, mask_field};

pub(super) const MASK: &str = "REDACTED";
