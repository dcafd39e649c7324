// SPDX-License-Identifier: Apache-2.0

//! What the program that runs with `serve` is asked, and where its answer ends.

/// Bytes of words that the program takes in one request, and how many words.
const ROOM: usize = 65536;
const WORDS: usize = 256;

/// How the line behind an answer begins; no text inside the helper's own lines looks like it.
const END: &[u8] = b"{\"did\":\"end\",\"code\":";

/// The request to run these words, with `content` behind it for a `receive` among them; `None`
/// where they cannot be sent: too many, or a NUL in one.
pub fn request(words: &[&str], content: &[u8]) -> Option<Vec<u8>> {
    let words = arguments(words)?;
    Some(
        [
            format!("run {:08}\n", words.len()).as_bytes(),
            &words,
            content,
        ]
        .concat(),
    )
}

/// Encodes arguments for `serve` and `agent`; `None` if there are too many or one contains a NUL.
pub fn arguments(words: &[&str]) -> Option<Vec<u8>> {
    let length: usize = words.iter().map(|word| word.len() + 1).sum();
    if length > ROOM || words.len() > WORDS || words.iter().any(|word| word.contains('\0')) {
        return None;
    }
    Some(
        words
            .iter()
            .flat_map(|word| word.bytes().chain([0]))
            .collect(),
    )
}

/// The whole answer and the exit code, once `said` holds them.
pub fn answer(said: &[u8]) -> Option<(&[u8], i32)> {
    let line = said.strip_suffix(b"}\n")?;
    let digits = line.iter().rev().take_while(|byte| byte.is_ascii_digit());
    let (head, code) = line.split_at(line.len() - digits.count());
    let code = std::str::from_utf8(code).ok()?.parse().ok()?;
    Some((head.strip_suffix(END)?, code))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_ends_with_its_last_line_and_not_before() {
        let said = b"etcd Version: 3.4.23\n{\"did\":\"end\",\"code\":0}\n";
        assert_eq!(answer(said), Some((&said[..21], 0)));
        for length in 0..said.len() {
            assert_eq!(answer(&said[..length]), None);
        }
        assert_eq!(answer(b"{\"did\":\"tree\",\"entries\":12}\n"), None);
    }

    #[test]
    fn what_would_be_read_as_other_words_is_not_sent() {
        assert_eq!(
            request(&["stat", "/d"], b"x").unwrap(),
            b"run 00000008\nstat\0/d\0x"
        );
        assert_eq!(request(&["stat", "/d\0--\0release"], b""), None);
        assert_eq!(request(&["stat"; WORDS + 1], b""), None);
    }
}
