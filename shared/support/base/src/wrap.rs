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

    /// Breaks the long lines of a finished text. A line that begins with `$ ` stays one command.
    pub fn fit(self, text: &str) -> String {
        let Some(columns) = self.0 else {
            return text.to_owned();
        };
        Vec::from_iter(text.split('\n').map(|line| fit_line(line, columns))).join("\n")
    }
}

fn fit_line(line: &str, columns: usize) -> String {
    let width = |text: &str| tabled::grid::util::string::get_line_width(text);
    let is_command = line.trim_start().starts_with("$ ");
    // PowerShell continues a line in another way.
    if width(line) <= columns || is_command && cfg!(windows) {
        return line.to_owned();
    }
    let margin = line.len() - line.trim_start().len();
    // A row of a table continues below its last cell.
    let cell = line
        .rfind("  ")
        .map(|at| at + 2)
        .filter(|at| *at > margin && !is_command);
    let start = cell.unwrap_or(margin);
    let indent = match cell {
        Some(at) => width(&line[..at]),
        None if is_command => margin + 4,
        None if margin > 0 => margin + 2,
        None => 0,
    };
    let room = if is_command {
        columns - " \\".len()
    } else {
        columns
    };
    let (mut fitted, mut used) = (line[..start].to_owned(), width(&line[..start]));
    for (number, (word, continuation)) in pieces(&line[start..], is_command).into_iter().enumerate()
    {
        if number > 0 && used + 1 + width(word) > room {
            used = indent.min(room.saturating_sub(width(word)));
            fitted += &format!("{continuation}\n{:used$}", "");
        } else if number > 0 {
            fitted.push(' ');
            used += 1;
        }
        fitted += word;
        used += width(word);
    }
    fitted
}

/// Splits a line at the spaces where it may break. Each piece comes with what must end the line before it.
fn pieces(line: &str, is_command: bool) -> Vec<(&str, &'static str)> {
    let (mut pieces, mut start, mut continuation) = (Vec::new(), 0, "");
    let (mut quote, mut is_escaped) = (None::<(usize, char)>, false);
    for (at, character) in line.char_indices() {
        let next = match (character, quote) {
            _ if std::mem::take(&mut is_escaped) => None,
            (' ', _) if !is_command => Some(""),
            (' ', None) => Some(" \\"),
            // JSON allows a line break after a comma.
            (' ', Some((begin, _)))
                if line[begin..].starts_with("'[{") && line[..at].ends_with(',') =>
            {
                Some("")
            }
            ('\\', None) if is_command => {
                is_escaped = true;
                None
            }
            ('\'' | '"', None) => {
                quote = Some((at, character));
                None
            }
            (_, Some((_, mark))) if character == mark => {
                quote = None;
                None
            }
            _ => None,
        };
        if let Some(next) = next {
            pieces.push((&line[start..at], continuation));
            (start, continuation) = (at + 1, next);
        }
    }
    pieces.push((&line[start..], continuation));
    pieces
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
    #[cfg(unix)]
    fn a_fitted_command_has_the_same_words() {
        let command = r#"  $ kubectl patch 'a b c d e f g h'\''s' -p '[{"op":"test", "path":"/spec/claimRef/uid"}]' --type=json"#;
        let fitted = TextWidth::new(Some(40)).fit(command);
        assert!(fitted.lines().all(|it| it.len() <= 40), "{fitted}");
        let words = |text: &str| {
            let script = text.replacen("$ ", "printf '%s|' ", 1);
            let output = std::process::Command::new("sh")
                .args(["-c", &script])
                .output();
            String::from_utf8(output.unwrap().stdout)
                .unwrap()
                .replace(",\n      ", ", ")
        };
        assert!(words(command).ends_with("|--type=json|"));
        assert_eq!(words(&fitted), words(command));
    }

    #[test]
    fn a_fitted_row_continues_below_its_last_cell() {
        let fitted =
            TextWidth::new(Some(40)).fit("secrets  3  a-long-name, another-name, the-last");
        assert_eq!(
            fitted,
            "secrets  3  a-long-name, another-name,\n            the-last"
        );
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
