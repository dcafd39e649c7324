// SPDX-License-Identifier: Apache-2.0

//! The YAML reader is large and generic. Reading through this function links one copy of it,
//! optimised for size, instead of one for each type and crate.

use serde_json::Value;

#[inline(never)]
pub fn parse(text: &str) -> Result<Value, serde_saphyr::Error> {
    serde_saphyr::from_str(text)
}
