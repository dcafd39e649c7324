// SPDX-License-Identifier: Apache-2.0

//! Formats tables in the style of kubectl.

use console::{Alignment, measure_text_width, pad_str};

/// A table as kubectl prints one: upper-case headers, three spaces, no borders, no trailing blanks.
pub fn table(headers: Option<&[&str]>, rows: &[Vec<String>]) -> String {
    let rows = rows
        .iter()
        .map(|row| row.iter().map(String::as_str).collect());
    let rows: Vec<Vec<&str>> = headers.map(Vec::from).into_iter().chain(rows).collect();
    let mut widths = vec![0; rows.iter().map(Vec::len).max().unwrap_or(0)];
    for (column, cell) in rows.iter().flat_map(|row| row.iter().enumerate()) {
        widths[column] = widths[column].max(measure_text_width(cell) + 3);
    }
    let mut out = String::new();
    for row in &rows {
        let cells = row.iter().zip(&widths);
        let line = String::from_iter(
            cells.map(|(cell, width)| pad_str(cell, *width, Alignment::Left, None)),
        );
        out.push_str(line.trim_end());
        out.push('\n');
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_three_spaces_apart_without_trailing_blanks() {
        let rows = [
            vec!["a".to_owned(), "x y".to_owned()],
            vec!["long-name".to_owned(), String::new()],
        ];
        assert_eq!(
            table(Some(&["NAME", "STATUS"]), &rows),
            "NAME        STATUS\na           x y\nlong-name\n"
        );
        assert_eq!(table(None, &[]), "");
    }
}
