// SPDX-License-Identifier: Apache-2.0

//! The syntax of unit files and environment files: systemd.syntax(7) and systemd.exec(5).

/// The `ExecStart=` values that are in effect after these files, with continued lines joined.
pub(super) fn exec_start_lines(files: &[String]) -> Vec<String> {
    let mut commands = Vec::new();
    for text in files {
        let (mut in_service, mut joined) = (false, String::new());
        // The empty line ends a continuation on the last line of the file.
        for line in text.trim_start_matches('\u{feff}').lines().chain([""]) {
            if line.trim_start().starts_with(['#', ';']) {
                continue;
            }
            joined.push_str(line);
            // An odd number of trailing backslashes continues the line.
            if line.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1 {
                joined.pop();
                joined.push(' ');
                continue;
            }
            let line = std::mem::take(&mut joined);
            if line.trim().starts_with('[') {
                in_service = line.trim() == "[Service]";
            }
            let assignment = line.split_once('=');
            match assignment.map(|(key, value)| (key.trim(), value.trim())) {
                // An empty value discards the earlier ones.
                Some(("ExecStart", "")) if in_service => commands.clear(),
                Some(("ExecStart", value)) if in_service => commands.push(value.to_owned()),
                _ => {}
            }
        }
    }
    commands
}

/// Splits a line into words. `None` for an unclosed quote or an unusual escape sequence.
pub(super) fn split_words(line: &str) -> Option<Vec<String>> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        if quote.is_none() && c.is_ascii_whitespace() {
            words.extend(word.take());
            continue;
        }
        let word = word.get_or_insert_default();
        match c {
            '\\' => word.push(chars.next().filter(|next| "\\\"'$`".contains(*next))?),
            '"' | '\'' if quote.is_none() => quote = Some(c),
            _ if quote == Some(c) => quote = None,
            _ => word.push(c),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

/// The `NAME=value` pairs of an environment file. As in systemd, `export NAME=value` sets nothing
/// and a `#` after a value is part of the value.
pub fn parse_environment_file(text: &str) -> Vec<String> {
    let text = text.replace("\r\n", "\n");
    let mut chars = text.chars().peekable();
    let mut pairs = Vec::new();
    while let Some(first) = chars.find(|c| !c.is_ascii_whitespace()) {
        let is_comment = matches!(first, '#' | ';');
        // Read a name up to its `=`, or a comment up to the end of its line.
        let mut name = String::from(first);
        name.extend(std::iter::from_fn(|| {
            chars.next_if(|c| *c != '\n' && (is_comment || *c != '='))
        }));
        if chars.next() == Some('=') {
            let (name, value) = (name.trim_end(), read_value(&mut chars));
            if is_variable_name(name) {
                pairs.push(format!("{name}={value}"));
            }
        }
    }
    pairs
}

/// Reads the value after `=`. Unquoted whitespace at either end is dropped.
fn read_value(chars: &mut impl Iterator<Item = char>) -> String {
    let (mut value, mut trimmed_length) = (String::new(), 0);
    // Quotes are special only until the first unquoted character.
    let (mut quote, mut seen_unquoted) = (None, false);
    while let Some(c) = chars.next() {
        match (quote, c) {
            (None, '\n') => break,
            (None, ' ' | '\t') => {
                value.extend(seen_unquoted.then_some(c));
                continue;
            }
            (None, '"' | '\'') if !seen_unquoted => quote = Some(c),
            (Some(open), _) if open == c => quote = None,
            (None | Some('"'), '\\') => {
                seen_unquoted |= quote.is_none();
                match chars.next() {
                    None | Some('\n') => {}
                    Some(next) if quote.is_none() || "\\\"$`".contains(next) => value.push(next),
                    Some(next) => value.extend(['\\', next]),
                }
            }
            _ => {
                seen_unquoted |= quote.is_none();
                value.push(c);
            }
        }
        trimmed_length = value.len();
    }
    value.truncate(trimmed_length);
    value
}

pub(super) fn is_variable_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// The last value of a variable.
pub(super) fn variable_value<'a>(environment: &'a [String], name: &str) -> Option<&'a str> {
    environment
        .iter()
        .rev()
        .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

/// Substitutes `${NAME}` inside a word, and `$NAME` if it is a word of its own.
/// Returns `None` for unsupported syntax, such as `${NAME:-default}`.
pub(super) fn expand_variables(words: &[String], environment: &[String]) -> Option<Vec<String>> {
    let value = |name: &str| {
        is_variable_name(name).then(|| variable_value(environment, name).unwrap_or_default())
    };
    let mut expanded = Vec::new();
    for word in words {
        if let Some(name) = word.strip_prefix('$')
            && !name.starts_with(['{', '$'])
        {
            expanded.extend(split_words(value(name)?)?);
            continue;
        }
        let (mut text, mut rest) = (String::new(), word.as_str());
        while let Some((before, after)) = rest.split_once('$') {
            text.push_str(before);
            if let Some(braced) = after.strip_prefix('{') {
                let (name, after) = braced.split_once('}')?;
                text.push_str(value(name)?);
                rest = after;
            } else {
                // Both `$$` and a single `$` give one dollar sign.
                text.push('$');
                rest = after.trim_prefix('$');
            }
        }
        expanded.push(text + rest);
    }
    Some(expanded)
}
