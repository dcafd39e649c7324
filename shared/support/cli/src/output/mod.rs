// SPDX-License-Identifier: Apache-2.0

//! The one place that writes to the terminal.

mod args;
mod parse_error;
mod printer;
mod steps;

pub use args::PrinterArgs;
pub use parse_error::print_parse_error;
pub use printer::{Printer, Style};
pub use steps::Steps;
