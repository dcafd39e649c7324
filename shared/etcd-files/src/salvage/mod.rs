// SPDX-License-Identifier: Apache-2.0

//! What a damage costs: the records of the ranges that cannot be reached, by the copies of them
//! that are left, less all that can be read on the sound way.

mod found;
mod leaves;
mod lost;
mod readable;
mod search;
mod unlinked;

pub(crate) use lost::find_lost;
pub(crate) use unlinked::unlinked_records;
