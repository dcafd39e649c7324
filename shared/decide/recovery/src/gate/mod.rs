// SPDX-License-Identifier: Apache-2.0

//! The one place that decides whether data may be discarded.
//!
//! An operation lists each [`Item`] that it found, and gets a [`Ledger`] with a verdict on each. Only a ledger gives a
//! [`Clearance`], without which no data can be set aside or swapped, and no member can be removed.

mod item;
mod ledger;
mod source;
#[cfg(test)]
mod tests;

pub use item::{Exemption, Files, Item, Reading};
pub use ledger::{Clearance, Consent, Entry, Kept, Ledger, Receipt, Verdict};
