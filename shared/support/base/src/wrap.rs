// SPDX-License-Identifier: Apache-2.0

//! Fits text to the width of a terminal.

/// A terminal that reports fewer columns is treated as having an unknown width.
const MIN_COLUMNS: usize = 40;

/// The width available for text. It is unlimited if the output is not a terminal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TextWidth(Option<usize>);

impl TextWidth {
    /// `None` means an unlimited width.
    pub fn new(columns: Option<usize>) -> Self {
        Self(columns.filter(|columns| *columns >= MIN_COLUMNS))
    }

    /// Whether a line of this width fits.
    pub fn fits(self, columns: usize) -> bool {
        self.0.is_none_or(|max_width| columns <= max_width)
    }

    /// Wraps text at spaces to fit beside the indentation. Long words stay whole, because a split path
    /// or address cannot be copied.
    pub fn wrap(self, text: &str, indentation: usize) -> Vec<String> {
        let Some(columns) = self.0 else {
            return text.lines().map(str::to_owned).collect();
        };
        let max_width = columns.saturating_sub(indentation);
        text.lines()
            .flat_map(|line| wrap_line(line, max_width))
            .collect()
    }
}

/// The text without line breaks or other control characters.
pub fn one_line(text: &str) -> String {
    text.trim_end().replace(char::is_control, " ")
}

/// Wraps one line at spaces. The later lines of a `- ` list item are indented.
fn wrap_line(line: &str, max_width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut current = String::new();
    let hanging_indent = if line.starts_with("- ") { "  " } else { "" };
    for word in line.split(' ') {
        let width_with_word = current.chars().count() + 1 + word.chars().count();
        if current.is_empty() {
            current.push_str(word);
        } else if width_with_word <= max_width {
            current.push(' ');
            current.push_str(word);
        } else {
            lines.push(current);
            current = format!("{hanging_indent}{word}");
        }
    }
    lines.push(current);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_wraps_at_spaces_and_long_words_are_not_split() {
        let max_width = TextWidth::new(Some(40));
        let text = "the database refers to one page twice: https://example.org/a/very/long/address/of/a/page ends";
        assert_eq!(
            max_width.wrap(text, 10),
            [
                "the database refers to one",
                "page twice:",
                "https://example.org/a/very/long/address/of/a/page",
                "ends"
            ]
        );
        assert_eq!(max_width.wrap("one\ntwo", 0), ["one", "two"]);
    }

    #[test]
    fn a_list_item_stays_indented() {
        let lines = TextWidth::new(Some(40)).wrap("- restart it now", 30);
        assert_eq!(lines, ["- restart", "  it now"]);
    }

    #[test]
    fn text_is_not_wrapped_if_the_width_is_unknown() {
        let text = "word ".repeat(100);
        // A terminal reports 0 if it does not know its width.
        for columns in [None, Some(0)] {
            let lines = TextWidth::new(columns).wrap(&text, 10);
            assert_eq!(lines.len(), 1);
            assert_eq!(lines[0], text);
        }
    }
}
