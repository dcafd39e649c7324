// SPDX-License-Identifier: Apache-2.0

//! Parses YAML. The parser is large and generic, and these functions link only one copy of it,
//! optimised for size, instead of one for each type and crate.

use serde_json::Value;

#[inline(never)]
pub fn parse(text: &str) -> Result<Value, serde_saphyr::Error> {
    serde_saphyr::from_str(text)
}

/// Like [`parse`], but a key can be repeated and its last value is kept.
#[inline(never)]
pub fn parse_with_duplicates(text: &str) -> Result<Value, serde_saphyr::Error> {
    let options = serde_saphyr::options! {
        duplicate_keys: serde_saphyr::DuplicateKeyPolicy::LastWins,
    };
    serde_saphyr::from_str_with_options(text, options)
}
