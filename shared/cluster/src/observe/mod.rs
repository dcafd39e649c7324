// SPDX-License-Identifier: Apache-2.0

//! Observation: asks every member everything at once, and puts the answers together.

mod ask;
mod assign;
mod gather;
mod health_page;
mod history_hashes;
mod http_listener;
mod login;
mod named;
mod neighbours;
mod owners;
mod patient_read;
mod peer_traffic;
mod reference_list;
mod sample_cache;
mod second_look;
mod status_alarms;

pub use ask::{Asked, Asker, Reached};
pub use gather::{ObserveOptions, observe};
pub use sample_cache::SampleCache;
pub(crate) use status_alarms::alarms_of;
