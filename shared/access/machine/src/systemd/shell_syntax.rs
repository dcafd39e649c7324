// SPDX-License-Identifier: Apache-2.0

//! The part of the POSIX shell language whose result follows from the text alone: simple commands, quotes and
//! variables. Pipes, redirections, patterns and command substitutions are rejected.

use super::syntax::is_variable_name;

/// A simple command, or several that `&&` joins. The words still have their quotes.
pub(super) struct Command {
    /// The position of its first byte.
    pub offset: usize,
    pub words: Vec<String>,
}

/// Splits a script into commands. Fails with the position of the first unsupported character.
pub(super) fn commands(text: &str) -> Result<Vec<Command>, usize> {
    let (mut commands, mut words, mut word) = (Vec::new(), Vec::new(), String::new());
    let (mut offset, mut quote) = (0, None);
    let mut chars = text.char_indices().chain([(text.len(), '\n')]).peekable();
    while let Some((position, c)) = chars.next() {
        let rest = &text[position..];
        if words.is_empty() && word.is_empty() {
            offset = position;
        }
        match (quote, c) {
            (Some(open), _) if open == c => {
                quote = None;
                word.push(c);
            }
            (Some('\''), _) => word.push(c),
            (_, '\\') => match chars.next() {
                Some((_, '\n')) | None => {}
                Some((_, next)) => word.extend([c, next]),
            },
            (_, '`' | '\r') => return Err(position),
            (_, '$') if rest.starts_with("$(") => return Err(position),
            (Some(_), _) => word.push(c),
            (None, '"' | '\'') => {
                quote = Some(c);
                word.push(c);
            }
            (None, '#') if word.is_empty() => {
                while chars.next_if(|(_, next)| *next != '\n').is_some() {}
            }
            // systemd sends both streams to the same place anyway.
            (None, '2') if word.is_empty() && rest.starts_with("2>&1") => {
                chars.nth(2);
            }
            (None, '&') if word.is_empty() && rest.starts_with("&& ") => {
                chars.next();
                words.push("&&".to_owned());
            }
            (None, ' ' | '\t' | '\n' | ';') => {
                if !word.is_empty() {
                    words.push(std::mem::take(&mut word));
                }
                if matches!(c, '\n' | ';') && !words.is_empty() {
                    let words = std::mem::take(&mut words);
                    commands.push(Command { offset, words });
                }
            }
            (None, '&' | '|' | '<' | '>' | '(' | ')') => return Err(position),
            (None, _) => word.push(c),
        }
    }
    if quote.is_some() || !words.is_empty() || !word.is_empty() {
        return Err(offset);
    }
    Ok(commands)
}

/// Where a word stands, which decides whether the value of an unquoted variable is split.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Position {
    Argument,
    Assignment,
}

/// Removes the quotes of a word and substitutes its variables. `value` gets a name and the default of
/// `${NAME:-default}`, and returns `None` if the result is uncertain.
pub(super) fn expand(
    word: &str,
    position: Position,
    value: impl Fn(&str, Option<&str>) -> Option<String>,
) -> Option<Vec<String>> {
    let is_argument = position == Position::Argument;
    // Brackets around an IPv6 address are a pattern too, but a URL matches no file.
    let is_pattern = |text: &str, whole: &str| {
        is_argument && (text.contains(['*', '?']) || text.contains('[') && !whole.contains("://"))
    };
    let (mut fields, mut field, mut quote) = (Vec::new(), None::<String>, None);
    let mut chars = word.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (Some('\''), _) => field.get_or_insert_default().push(c),
            (None, '"' | '\'') => {
                quote = Some(c);
                field.get_or_insert_default();
            }
            (_, '\\') => {
                let (next, field) = (chars.next()?, field.get_or_insert_default());
                if quote.is_some() && !"\\\"$`".contains(next) {
                    field.push(c);
                }
                field.push(next);
            }
            (_, '$') => {
                let (name, default, rest) = split_variable(chars.as_str())?;
                chars = rest.chars();
                let text = value(name, default)?;
                if quote.is_some() || !is_argument {
                    field.get_or_insert_default().push_str(&text);
                    continue;
                }
                for (index, piece) in text.split([' ', '\t', '\n']).enumerate() {
                    if is_pattern(piece, piece) {
                        return None;
                    }
                    if index > 0 {
                        fields.extend(field.take());
                    }
                    if !piece.is_empty() {
                        field.get_or_insert_default().push_str(piece);
                    }
                }
            }
            (None, '~' | '{') => return None,
            (None, _) if is_pattern(&c.to_string(), word) => return None,
            _ => field.get_or_insert_default().push(c),
        }
    }
    fields.extend(field);
    Some(fields)
}

/// Splits the text after a `$` into the name, its default and the rest.
fn split_variable(text: &str) -> Option<(&str, Option<&str>, &str)> {
    let (name, default, rest) = if let Some(braced) = text.strip_prefix('{') {
        let (inside, rest) = braced.split_once('}')?;
        match inside.split_once(":-") {
            Some((name, default)) => (name, Some(default), rest),
            None => (inside, None, rest),
        }
    } else {
        let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, rest) = text.split_at(end.unwrap_or(text.len()));
        (name, None, rest)
    };
    let is_literal = !default.is_some_and(|text| text.contains(['$', '"', '\'', '\\', '~', '{']));
    (is_name(name) && is_literal).then_some((name, default, rest))
}

pub(super) fn is_name(text: &str) -> bool {
    is_variable_name(text) && !text.starts_with(|c: char| c.is_ascii_digit())
}
