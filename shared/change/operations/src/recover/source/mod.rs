// SPDX-License-Identifier: Apache-2.0

//! Chooses the data to restore, or refuses and offers other sources.

pub(super) mod alternatives;
pub(super) mod backups;
pub(super) mod checks;
pub(super) mod distributions;
mod fit;
pub(super) mod histories;
mod login;
pub(super) mod plan;
