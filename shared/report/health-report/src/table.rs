// SPDX-License-Identifier: Apache-2.0

//! Formats tables in the style of kubectl.

/// A table as kubectl prints one: upper-case headers, three spaces, no borders, no trailing blanks.
pub fn table(headers: Option<&[&str]>, rows: &[Vec<String>]) -> String {
    let rows = rows
        .iter()
        .map(|row| row.iter().map(String::as_str).collect());
    let text = base::table::draw(&[], 3, headers.map(Vec::from).into_iter().chain(rows));
    if text.is_empty() { text } else { text + "\n" }
}
