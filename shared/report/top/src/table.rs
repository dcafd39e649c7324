// SPDX-License-Identifier: Apache-2.0

//! Tables that shorten their names to fit the terminal, and bars.

use base::table::{Align, draw};
use base::terminal::printable;
use cli::output::Style;

const GAP: usize = 2;
const MAX_CELL_WIDTH: usize = 200;
const MIN_NAME_WIDTH: usize = 10;
/// The symbols for current, history, other and free bytes. They differ, so that a bar can be read
/// without colour.
pub(crate) const BAR_SYMBOLS: [(&str, Style); 4] = [
    ("█", Style::Good),
    ("▒", Style::Warning),
    ("░", Style::Dim),
    ("·", Style::Dim),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Column {
    /// Text from the cluster, which is escaped.
    Name,
    Number,
    /// A result of [`bar`] with this width.
    Bar(usize),
}

/// Draws the parts in proportion to `whole`, and pads them to `width`.
pub(crate) fn bar(parts: &[u64], whole: u64, width: usize) -> String {
    let (mut text, mut sum, mut drawn) = (String::new(), 0.0, 0);
    for (bytes, (symbol, style)) in parts.iter().zip(BAR_SYMBOLS) {
        sum += *bytes as f64;
        let end = ((sum / whole.max(1) as f64 * width as f64).round() as usize).min(width);
        if end > drawn {
            text += &style.paint(symbol.repeat(end - drawn));
        }
        drawn = end;
    }
    text + &" ".repeat(width - drawn)
}

/// Renders a table without its empty columns. In plain mode, each row is a list of labelled values.
pub(crate) fn table(
    columns: &[(&str, Column)],
    rows: &[Vec<String>],
    width: Option<usize>,
    plain: bool,
) -> Vec<String> {
    if plain {
        return rows.iter().map(|row| labelled_row(columns, row)).collect();
    }
    let mut widths = Vec::from_iter(columns.iter().enumerate().map(|(index, (title, kind))| {
        let cell_widths = rows
            .iter()
            .map(|row| printable(&row[index]).chars().count());
        match (kind, cell_widths.max()) {
            (_, None | Some(0)) => 0,
            (Column::Bar(width), _) => *width,
            (_, Some(widest)) => widest.clamp(title.len(), MAX_CELL_WIDTH),
        }
    }));
    let total_width = |widths: &[usize]| {
        let shown = widths.iter().filter(|it| **it > 0);
        shown.map(|it| it + GAP).sum::<usize>()
    };
    // Narrow the widest name until the table fits. `total_width` also counts a gap after the last column.
    while width.is_some_and(|width| total_width(&widths) > width + GAP) {
        let names = (0..columns.len())
            .filter(|index| columns[*index].1 == Column::Name && widths[*index] > MIN_NAME_WIDTH);
        let Some(widest) = names.max_by_key(|index| widths[*index]) else {
            break;
        };
        widths[widest] -= 1;
    }
    let shown = || (0..columns.len()).filter(|index| widths[*index] > 0);
    let alignments = Vec::from_iter(shown().map(|index| match columns[index].1 {
        Column::Name => Align::Left(widths[index]),
        Column::Number | Column::Bar(_) => Align::Right(widths[index]),
    }));
    let titles = Vec::from_iter(columns.iter().map(|it| it.0.to_uppercase()));
    let cells = std::iter::once(&titles).chain(rows).map(|row| {
        Vec::from_iter(shown().map(|index| match columns[index].1 {
            Column::Name => shorten(&printable(&row[index]), widths[index]),
            Column::Number | Column::Bar(_) => row[index].clone(),
        }))
    });
    let text = draw(&alignments, GAP, cells);
    let mut lines = text.lines().map(str::to_owned);
    let heading = lines.next().map(|line| Style::Heading.paint(line));
    heading.into_iter().chain(lines).collect()
}

fn labelled_row(columns: &[(&str, Column)], row: &[String]) -> String {
    let cells = columns
        .iter()
        .zip(row)
        .filter(|((title, _), cell)| !title.is_empty() && !cell.is_empty());
    let cells = cells.map(|((title, _), cell)| {
        let label = title.replace("/s", " per second");
        format!("{label}: {}", printable(cell))
    });
    Vec::from_iter(cells).join(", ") + "."
}

/// Removes the middle, because names often differ only at one end.
fn shorten(name: &str, width: usize) -> String {
    let length = name.chars().count();
    if length <= width {
        return name.to_owned();
    }
    // A name such as `widgets.example.com` loses its end instead, because the API group matters least.
    let has_api_group = name.contains('.') && !name.contains(['/', ' ']);
    let tail = if has_api_group { 0 } else { width / 3 };
    name.chars()
        .take(width - tail - 1)
        .chain(['…'])
        .chain(name.chars().skip(length - tail))
        .collect()
}
