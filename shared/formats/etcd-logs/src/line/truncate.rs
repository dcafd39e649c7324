// SPDX-License-Identifier: Apache-2.0

//! Truncates text at a UTF-8 character boundary.

/// Returns at most the first `bytes` of `text`, without splitting a character.
pub(crate) fn truncate(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}

#[cfg(test)]
mod tests {
    use super::truncate;

    #[test]
    fn characters_stay_whole() {
        assert_eq!(truncate("aµb", 2), "a");
        assert_eq!(truncate("aµb", 3), "aµ");
        assert_eq!(truncate("aµb", 99), "aµb");
    }
}
