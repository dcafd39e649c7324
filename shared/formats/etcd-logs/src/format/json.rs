// SPDX-License-Identifier: Apache-2.0

//! Splits JSON without copying it. Unlike a JSON library, it also reads what is left of an object
//! that a pager has truncated.

use std::borrow::Cow;

/// Splits the text after an opening quote into the string's content and what follows it.
#[inline]
pub(crate) fn split_string(text: &str) -> Option<(&str, &str)> {
    let bytes = text.as_bytes();
    let mut offset = 0;
    loop {
        offset += find_quote_or_backslash(bytes.get(offset..)?)?;
        if bytes.get(offset) == Some(&b'"') {
            return Some((text.get(..offset)?, text.get(offset + 1..)?));
        }
        // Skip the backslash and the character that it escapes.
        offset += 2;
    }
}

/// Tests eight bytes at a time. Most strings are so short that a call to `memchr2` would take longer.
#[inline(always)]
fn find_quote_or_backslash(bytes: &[u8]) -> Option<usize> {
    let repeated = |byte: u8| u64::from_le_bytes([byte; 8]);
    // `zeros` finds the first zero byte of `word`: the lowest set bit of its result lies in that byte. The
    // XOR below turns each quote or backslash into a zero byte.
    let zeros = |word: u64| word.wrapping_sub(repeated(1)) & !word & repeated(0x80);
    let mut offset = 0;
    while let Some(chunk) = bytes[offset..].first_chunk() {
        let word = u64::from_le_bytes(*chunk);
        let found = zeros(word ^ repeated(b'"')) | zeros(word ^ repeated(b'\\'));
        if found != 0 {
            return Some(offset + found.trailing_zeros() as usize / 8);
        }
        offset += 8;
    }
    Some(offset + memchr::memchr2(b'"', b'\\', &bytes[offset..])?)
}

/// Resolves the escapes of a JSON or Go string. An incomplete escape is dropped.
pub(crate) fn unescape(text: &str) -> Cow<'_, str> {
    if memchr::memchr(b'\\', text.as_bytes()).is_none() {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            out.push(c);
            continue;
        }
        out.extend(match chars.next() {
            Some('n') => Some('\n'),
            Some('r') => Some('\r'),
            Some('t') => Some('\t'),
            Some('u') => (0..4)
                .try_fold(0, |code, _| Some(code * 16 + chars.next()?.to_digit(16)?))
                .and_then(char::from_u32),
            other => other,
        });
    }
    Cow::Owned(out)
}

/// Calls `on_field` with each name and still-escaped value in `text`, which starts inside an object.
/// Returns `None` if the object is incomplete.
#[inline]
pub(super) fn for_each_field<'t>(
    mut text: &'t str,
    mut on_field: impl FnMut(&'t str, &'t str),
) -> Option<()> {
    loop {
        text = text.trim_prefix(',').trim_ascii_start();
        // Skip an ellipsis, which people put in place of the fields that they leave out of a pasted log.
        if !text.starts_with('"') {
            text = text.trim_start_matches(['…', '.', ',', ' ']);
        }
        if text.starts_with('}') {
            return Some(());
        }
        let (name, rest) = split_string(text.strip_prefix('"')?)?;
        let rest = rest.strip_prefix(':')?.trim_ascii_start();
        let (value, rest) = match rest.strip_prefix('"') {
            Some(string) => split_string(string).or_else(|| {
                // The string is cut off, and a pager may have marked the cut with `>` or `…`. Part of a
                // message is still useful, but part of an ID would name the wrong member.
                if matches!(name, "msg" | "error") {
                    on_field(name, string.trim_end_matches(['>', '…']));
                }
                None
            })?,
            None => split_unquoted(rest)?,
        };
        on_field(name, value);
        text = rest;
    }
}

/// Splits off a number, literal, array or object.
fn split_unquoted(text: &str) -> Option<(&str, &str)> {
    let (mut offset, mut depth) = (0, 0_usize);
    loop {
        match text.as_bytes().get(offset)? {
            b',' | b'}' if depth == 0 => return text.split_at_checked(offset),
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.checked_sub(1)?,
            // Move to the closing quote, so that brackets in the string are ignored.
            b'"' => offset += split_string(text.get(offset + 1..)?)?.0.len() + 1,
            _ => {}
        }
        offset += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::split_string;

    #[test]
    fn a_string_ends_at_its_first_unescaped_quote_at_any_offset() {
        for length in 0..20 {
            for escape in ["", "\\\"", "\\\\", "é#]"] {
                let content = "x".repeat(length) + escape;
                for rest in ["", "#,\"next\":\"value\""] {
                    let text = format!("{content}\"{rest}");
                    assert_eq!(split_string(&text), Some((content.as_str(), rest)));
                }
                assert_eq!(split_string(&content), None);
            }
        }
    }
}
