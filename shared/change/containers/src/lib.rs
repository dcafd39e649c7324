// SPDX-License-Identifier: Apache-2.0

//! Converts inspect data to a run command, and re-creates containers.

mod fetch;
pub mod inspect;
pub mod recreate;
