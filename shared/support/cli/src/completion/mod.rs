// SPDX-License-Identifier: Apache-2.0

//! Shell completion in cobra's protocol, which kubectl and all our completion scripts use.

mod attach;
mod command;
mod complete;
mod install;
mod request;
mod script;
mod timeout;

pub use attach::attach;
pub use command::CompletionCommand;
pub use complete::complete;
pub use install::link_helper;
pub use request::{flag_value, requested_words};
pub use script::{Shell, kubectl_helper_script, script};
pub use timeout::{LOOKUP_TIMEOUT, run_with_timeout};
