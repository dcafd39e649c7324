// SPDX-License-Identifier: Apache-2.0

//! Applies the user's changes to a container's settings.

mod arguments;
mod changed;
mod changes;
mod environment;
mod image;
mod process;

pub use changed::AppliedChange;
pub use changes::{Changes, change_request, change_source, parse_name, parse_pair};
pub use image::predict_with_image;
pub use process::{ProcessConfig, process_config, set_process_config};
