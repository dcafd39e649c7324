// SPDX-License-Identifier: Apache-2.0

//! The decisions behind `undelete`: which objects to create again, in which order and with which changes.

mod changes;
mod choice;
mod definition;
mod difference;
mod fields;
mod groups;
pub mod helm;
mod instance;
mod labels;
mod moments;
mod omission;
mod order;
mod ownership;
pub mod remains;
#[cfg(test)]
mod tests;
mod version;
mod volume;

pub use changes::{caution, prepare, release_address};
pub use choice::{Filter, Members};
pub use difference::{differs, replacement, settings_patch};
pub use fields::uid_of;
pub use groups::{Group, deleted_nearby, groups};
pub use instance::{Content, Deletion, Instance};
pub use labels::LabelSelector;
pub use moments::{Moment, Moments, Window};
pub use omission::{Omission, is_always_managed, is_left_out, omissions};
pub use order::{dependencies, is_replaceable, waves};
pub use ownership::{NewUids, Owner, all_owners, is_unfinished, next_patch, owners, set_owners};
pub use version::keeps_its_meaning;
pub use volume::{
    VolumeState, ask_for_new_volume, deletes_claims, is_kept, protect_claims, volume_of,
};

pub type Objects = std::collections::BTreeMap<kube_objects::ObjectKey, kube_objects::Object>;
