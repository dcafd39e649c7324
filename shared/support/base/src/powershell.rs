// SPDX-License-Identifier: Apache-2.0

//! Quotes the plugins' own commands for PowerShell. Journals and nodes use POSIX quoting on every system.

/// PowerShell also takes the typographic ones for quotes.
const SINGLE_QUOTES: [char; 5] = ['\'', '\u{2018}', '\u{2019}', '\u{201a}', '\u{201b}'];

/// Converts words with POSIX quoting to the shell of this workstation. Apply it only once to each word.
pub fn for_user_shell(words: &str) -> String {
    let converted = cfg!(windows).then(|| convert(words)).flatten();
    converted.unwrap_or_else(|| words.to_owned())
}

/// Quotes one word for the shell of this workstation.
pub fn quote_for_user(word: &str) -> String {
    for_user_shell(&crate::shell::quote(word))
}

fn convert(words: &str) -> Option<String> {
    Some(Vec::from_iter(shlex::split(words)?.iter().map(|word| quote(word))).join(" "))
}

fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:=@".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) && !word.starts_with('@') {
        return word.to_owned();
    }
    let escaped = word
        .chars()
        .flat_map(|c| std::iter::repeat_n(c, 1 + usize::from(SINGLE_QUOTES.contains(&c))));
    format!("'{}'", String::from_iter(escaped))
}

#[cfg(test)]
mod tests {
    #[test]
    fn words_that_powershell_would_interpret_are_quoted() {
        let words = [
            "--ssh",
            "me@n1",
            "me@{address}",
            "a,b",
            "@all",
            r"C:\O'Brien\$x",
            "it’s",
            "",
        ];
        assert_eq!(
            super::convert(&crate::shell::join(words)).unwrap(),
            r"--ssh me@n1 'me@{address}' 'a,b' '@all' 'C:\O''Brien\$x' 'it’’s' ''"
        );
    }
}
