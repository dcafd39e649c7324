// SPDX-License-Identifier: Apache-2.0

//! Truncates text at a UTF-8 character boundary.

/// Returns at most the first `bytes` of `text`, without splitting a character.
pub(crate) fn truncate(text: &str, bytes: usize) -> &str {
    let mut end = bytes.min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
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
