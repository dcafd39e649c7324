// SPDX-License-Identifier: Apache-2.0

use std::fmt::Write as _;

use base::human::controls_terminal;

/// Text for a terminal: what would steer it, or turn the direction of what is shown, becomes an
/// escape such as `\u{1b}`. Names and keys come from a file that anyone may have written.
pub fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        if controls_terminal(c) {
            shown.extend(c.escape_unicode());
        } else {
            shown.push(c);
        }
    }
    shown
}

/// JSON that means the same with such characters escaped. They can stand only within its strings;
/// the line breaks between its parts stay.
pub fn printable_json(json: &str) -> String {
    let mut shown = String::with_capacity(json.len());
    for c in json.chars() {
        if c != '\n' && controls_terminal(c) {
            let _ = write!(shown, "\\u{:04x}", u32::from(c));
        } else {
            shown.push(c);
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_steers_a_terminal_is_shown_as_an_escape() {
        let text = "a\u{1b}[2J\u{7f}\u{9b}31m\u{202e}\u{2067}\r\n\tü…日";
        assert_eq!(
            printable(text),
            "a\\u{1b}[2J\\u{7f}\\u{9b}31m\\u{202e}\\u{2067}\\u{d}\\u{a}\\u{9}ü…日"
        );
    }

    #[test]
    fn json_keeps_its_meaning() {
        let value = serde_json::json!({ "key": "\u{9b}31m\u{1b}\u{202e}\nü" });
        let json = serde_json::to_string_pretty(&value).unwrap();
        let shown = printable_json(&json);
        assert!(!shown.chars().any(|c| c != '\n' && controls_terminal(c)));
        assert_eq!(
            serde_json::from_str::<serde_json::Value>(&shown).unwrap(),
            value
        );
    }
}
