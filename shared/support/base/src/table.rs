// SPDX-License-Identifier: Apache-2.0

//! Draws tables as kubectl does, without borders or trailing blanks.

use tabled::builder::Builder;
use tabled::settings::object::Columns;
use tabled::settings::{Alignment, Padding, Style};

/// The alignment of a column, with its minimum width. A minimum keeps rows aligned that are drawn
/// one at a time.
#[derive(Clone, Copy, Debug)]
pub enum Align {
    Left(usize),
    Right(usize),
}

/// Draws rows with `gap` spaces between their cells, and without a final newline. Any cells beyond
/// `columns` are aligned to the left.
pub fn draw<Row>(columns: &[Align], gap: usize, rows: impl IntoIterator<Item = Row>) -> String
where
    Row: IntoIterator<Item: Into<String>>,
{
    let mut builder = Builder::new();
    // tabled's own minimum width always pads on the right, so a blank first row sets the widths.
    let blank = |&(Align::Left(width) | Align::Right(width)): &Align| " ".repeat(width);
    builder.push_record(columns.iter().map(blank));
    for row in rows {
        builder.push_record(row);
    }
    let mut table = builder.build();
    table.with(Style::empty()).with(Padding::new(0, gap, 0, 0));
    for (index, column) in columns.iter().enumerate() {
        if let Align::Right(_) = column {
            table.modify(Columns::one(index), Alignment::right());
        }
    }
    Vec::from_iter(table.to_string().lines().skip(1).map(str::trim_end)).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_a_gap_apart_without_trailing_blanks() {
        let rows = [["NAME", "STATUS"], ["a", "x y"], ["long-name", ""]];
        let expected = "NAME        STATUS\na           x y\nlong-name";
        assert_eq!(draw(&[], 3, rows), expected);
        assert_eq!(draw(&[], 3, [[""]; 0]), "");
    }

    #[test]
    fn widths_have_a_minimum_and_ignore_colours() {
        let columns = [Align::Left(0), Align::Right(3)];
        let rows = [["", "\x1b[1m7\x1b[0m", "a"], ["", "8 ", "b"]];
        assert_eq!(draw(&columns, 1, rows), "   \x1b[1m7\x1b[0m a\n  8  b");
    }
}
