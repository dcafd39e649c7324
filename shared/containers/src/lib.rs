// SPDX-License-Identifier: Apache-2.0

//! The Docker Engine client, and the conversion of inspect data to a run command.

pub mod docker;
pub mod inspect;
