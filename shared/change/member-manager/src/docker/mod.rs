// SPDX-License-Identifier: Apache-2.0

//! A member in a container of a Docker engine.

mod containers;
mod definition;
mod inspect;
mod kind;
mod manager;
mod mounts;
mod names;
mod node;
mod quota;
mod script;
mod settings_file;
mod undo_start;
mod view;

pub use kind::Docker;
