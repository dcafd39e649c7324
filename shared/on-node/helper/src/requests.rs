// SPDX-License-Identifier: Apache-2.0

//! Encodes a command for the node helper's agent. [`crate::frames`] describes the protocol.

use crate::frames::{MAX_ARGUMENTS, MAX_PAYLOAD};

/// Encodes the arguments of a start frame. Returns `None` if they do not fit or one contains a NUL.
pub fn encode_arguments(words: &[&str]) -> Option<Vec<u8>> {
    let encoded: Vec<u8> = words
        .iter()
        .flat_map(|word| word.bytes().chain([0]))
        .collect();
    let fits = encoded.len() <= MAX_PAYLOAD && words.len() <= MAX_ARGUMENTS;
    (fits && !words.iter().any(|word| word.contains('\0'))).then_some(encoded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_that_the_helper_would_misread_are_not_sent() {
        assert_eq!(encode_arguments(&["stat", "/d"]).unwrap(), b"stat\0/d\0");
        assert_eq!(encode_arguments(&["stat", "/d\0--\0release"]), None);
        assert_eq!(encode_arguments(&["stat"; MAX_ARGUMENTS + 1]), None);
    }
}
