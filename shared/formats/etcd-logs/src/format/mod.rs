// SPDX-License-Identifier: Apache-2.0

//! The formats that etcd writes. Every line gets a cheap [`Header`]; only lines that may matter are
//! parsed into a [`Record`].

mod go_crash;
mod header;
pub(crate) mod json;
mod record;
mod steps;
mod time;

pub(crate) use go_crash::is_source_location;
pub(crate) use header::Header;
pub(crate) use record::Record;
pub(crate) use time::{parse_rfc3339, time_of_day};
