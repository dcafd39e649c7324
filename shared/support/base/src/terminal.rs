// SPDX-License-Identifier: Apache-2.0

//! Escapes untrusted text, so that it cannot control the terminal or reverse the text direction.

use std::fmt::Write as _;

use serde_json::Value;

use crate::human::controls_terminal;

/// Replaces each unsafe character with a numeric escape such as `\u{1b}`.
pub fn printable(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if controls_terminal(c) {
            escaped.extend(c.escape_unicode());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Escapes the unsafe characters in JSON text, without changing its meaning or its line breaks.
pub fn printable_json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        if c != '\n' && controls_terminal(c) {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Like [`printable`], but uses short escapes such as `\n`, and keeps Unicode line separators.
pub fn visible(text: &str) -> String {
    let escape = |c: char| match c.is_control() || changes_text_direction(c) {
        true => c.escape_default().to_string(),
        false => c.to_string(),
    };
    text.chars().map(escape).collect()
}

/// Formats a value as JSON, and escapes the same characters as [`visible`].
pub fn visible_json(value: &Value, pretty: bool) -> String {
    let text = if pretty {
        format!("{value:#}")
    } else {
        value.to_string()
    };
    // serde_json has already escaped the C0 controls, which leaves DEL and the C1 controls.
    let escape = |c: char| match matches!(c, '\u{7f}'..='\u{9f}') || changes_text_direction(c) {
        true => format!("\\u{:04x}", u32::from(c)),
        false => c.to_string(),
    };
    text.chars().map(escape).collect()
}

fn changes_text_direction(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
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
        let escaped = printable_json(&json);
        assert!(!escaped.chars().any(|c| c != '\n' && controls_terminal(c)));
        assert_eq!(
            serde_json::from_str::<serde_json::Value>(&escaped).unwrap(),
            value
        );
    }
}
