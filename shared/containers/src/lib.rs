// SPDX-License-Identifier: Apache-2.0

//! Converts inspect data to a run command, and re-creates containers.

pub mod docker;
pub mod inspect;
