// SPDX-License-Identifier: Apache-2.0

//! Shell completion in cobra's protocol, which kubectl and all our completion scripts use.

mod answer;
mod attach;
mod command;
mod install;
mod request;
mod script;
mod within;

pub use answer::answer;
pub use attach::attach;
pub use command::CompletionCommand;
pub use install::link_helper;
pub use request::{asked, value_of};
pub use script::{Shell, helper, script};
pub use within::{PATIENCE, within};
