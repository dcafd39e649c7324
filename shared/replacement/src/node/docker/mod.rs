// SPDX-License-Identifier: Apache-2.0

//! A member in a container of a Docker engine.

mod containers;
mod definition;
mod effects;
mod hands;
mod interface;
mod kind;
mod live;
mod look;
mod mounts;
mod names;
mod networks;
mod node;
mod script;
mod session;
mod settings_file;
mod view;

pub use kind::Docker;
pub use live::remove_all;
pub use names::LABEL;
