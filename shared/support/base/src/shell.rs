// SPDX-License-Identifier: Apache-2.0

//! Quoting for every command that is printed or sent to a shell.

use std::fmt::Write as _;

pub use crate::powershell::{for_user_shell, quote_for_user};

/// Quotes `word` so that a POSIX shell gives back exactly its bytes.
///
/// Control characters other than a newline, and characters that change the reading direction,
/// are written as `$(printf ...)`, because a terminal that shows or pastes the text must not act on them.
/// The caller must remove any NUL, which a shell word cannot hold.
pub fn quote(word: &str) -> String {
    // The placeholders of `--ssh` and `--docker-host` need no quotes: shells do not expand them.
    let rest = word.replace("{address}", "").replace("{node}", "");
    // Shells expand a leading `~`, and zsh also a leading `=`.
    if !word.is_empty() && rest.chars().all(is_safe_unquoted) && !word.starts_with(['~', '=']) {
        return word.to_owned();
    }
    let mut out = String::with_capacity(word.len() + 2);
    // A segment is a run of characters that either all need `printf` or all do not.
    let mut segment = String::new();
    let mut uses_printf = false;
    for c in word.chars() {
        if needs_printf(c) != uses_printf && !segment.is_empty() {
            push_quoted_segment(&mut out, &segment, uses_printf);
            segment.clear();
        }
        uses_printf = needs_printf(c);
        segment.push(c);
    }
    if !segment.is_empty() || out.is_empty() {
        push_quoted_segment(&mut out, &segment, uses_printf);
    }
    out
}

/// Quotes and joins words with blanks.
pub fn join<'a>(words: impl IntoIterator<Item = &'a str>) -> String {
    words.into_iter().map(quote).collect::<Vec<_>>().join(" ")
}

/// Appends part of a word, either as octal escapes for `printf` or in single quotes.
fn push_quoted_segment(out: &mut String, segment: &str, uses_printf: bool) {
    if uses_printf {
        out.push_str("\"$(printf '");
        for byte in segment.bytes() {
            let _ = write!(out, "\\{byte:03o}");
        }
        out.push_str("')\"");
        return;
    }
    // A single quote is escaped outside the quoted pieces: 'a'\''b'.
    for (index, piece) in segment.split('\'').enumerate() {
        if index > 0 {
            out.push_str("\\'");
        }
        if !piece.is_empty() || segment.is_empty() {
            out.push('\'');
            out.push_str(piece);
            out.push('\'');
        }
    }
}

fn is_safe_unquoted(c: char) -> bool {
    c.is_ascii_alphanumeric()
        || matches!(c, '_' | '-' | '.' | '/' | ':' | '=' | ',' | '+' | '@' | '%')
}

/// Whether `c` is a control character other than a newline, is invisible, or sets the direction.
fn needs_printf(c: char) -> bool {
    (c.is_control() && c != '\n')
        || matches!(c, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use proptest::prelude::*;

    use super::*;

    /// Quotes the words and returns them as `sh` parses them, each followed by a NUL.
    fn parsed_by_sh(words: &[String]) -> std::io::Result<Vec<u8>> {
        let line = join(words.iter().map(String::as_str));
        let out = Command::new("sh")
            .arg("-c")
            .arg(format!("printf '%s\\0' {line}"))
            .output()?;
        assert!(out.status.success() && out.stderr.is_empty(), "{line}");
        Ok(out.stdout)
    }

    fn nul_terminated(words: &[String]) -> Vec<u8> {
        words
            .iter()
            .flat_map(|word| word.bytes().chain([0]))
            .collect()
    }

    #[test]
    fn special_characters_round_trip_through_sh() -> std::io::Result<()> {
        let words: Vec<String> = [
            "",
            "'",
            "''",
            "a'b",
            "'a",
            "a'",
            "$(id)",
            "`id`",
            "\"",
            "\\",
            "\\n",
            "*",
            "~",
            "~root",
            "a b",
            "\n",
            "a\n",
            "\na\n",
            "\t",
            "\r\n",
            "\u{1b}[31m",
            "!x",
            "#x",
            "=ls",
            "{a,b}",
            "root@{address},{node}",
            "-n",
            "\u{202e}x",
            "\u{7f}",
            "é",
            "漢字",
            "%s\\0",
            "$'x'",
            "a\u{1}\nb",
            "&",
            "|;<>()",
        ]
        .map(str::to_owned)
        .to_vec();
        assert_eq!(parsed_by_sh(&words)?, nul_terminated(&words));
        Ok(())
    }

    #[test]
    fn plain_words_stay_readable() {
        assert_eq!(
            join(["-p", "127.0.0.1:80:80/tcp", "a b"]),
            "-p 127.0.0.1:80:80/tcp 'a b'"
        );
        assert!(!quote("\u{1b}]0;x\u{7}").contains('\u{1b}'));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn any_words_come_back(words in prop::collection::vec("[^\\x00]{0,12}", 1..20)) {
            prop_assert_eq!(parsed_by_sh(&words)?, nul_terminated(&words));
        }
    }
}
