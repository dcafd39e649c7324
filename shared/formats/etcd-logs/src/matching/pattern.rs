// SPDX-License-Identifier: Apache-2.0

//! Matches log messages against patterns: literal text with a gap for each Go format verb. Unlike
//! regular expressions, patterns need no compilation at startup, add only a few kilobytes to the
//! binary, and take bounded time on any line.
//!
//! A gap is a named placeholder, such as `{page:int}`, whose text is captured.

use std::str::FromStr;

use memchr::memmem::{self, Finder};
use thiserror::Error;

use crate::line::truncate;

const MAX_GAP_BYTES: usize = 16 * 1024;

/// How much of a message or field is searched.
pub(crate) const MAX_SEARCHED_BYTES: usize = 256 * 1024;
/// Positions tried per pattern and text. Without a bound, backtracking could take cubic time.
const MAX_ATTEMPTS: usize = 256;
const MIN_PREFILTER_KEY_BYTES: usize = 4;

/// The type of text that a gap matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Gap {
    /// `%d`.
    Int,
    /// `%x`, and ids printed by `%s`.
    Hex,
    /// Text without white space.
    Word,
    /// `%q`; captured without its quotes.
    Quoted,
    /// A Go duration such as `1.5s`.
    Duration,
    /// `%v`, `%s`: anything, up to the next literal.
    Any,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Literal(String),
    Gap {
        name: String,
        gap: Gap,
    },
    /// A literal that is captured too: `{reason=checksum error}`.
    Named {
        name: String,
        literal: String,
    },
}

/// A text with typed gaps: `page {page:int}: multiple references`.
#[derive(Clone, Debug)]
pub struct Pattern {
    first_literal: Box<Finder<'static>>,
    pieces: Vec<Piece>,
}

/// Receives the name and content of each gap of a successful match, last gap first.
pub(crate) type Capture<'c, 'p> = &'c mut dyn FnMut(&'p str, &str);

/// A mistake in a text of the catalogue.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum PatternError {
    #[error("\"{0}\" has an unclosed brace")]
    Unclosed(String),
    #[error("\"{0}\" is not a valid gap type")]
    UnknownGap(String),
    /// Two gaps with nothing between them, or no literal long enough to search for.
    #[error("\"{0}\" cannot be searched for")]
    Unsearchable(String),
}

impl FromStr for Pattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        let mut pieces = Vec::new();
        let mut rest = text;
        while let Some((literal, after)) = rest.split_once('{') {
            if !literal.is_empty() {
                pieces.push(Piece::Literal(literal.to_owned()));
            }
            let (inside, after) = after
                .split_once('}')
                .ok_or_else(|| PatternError::Unclosed(text.to_owned()))?;
            pieces.push(parse_piece(inside)?);
            rest = after;
        }
        if !rest.is_empty() {
            pieces.push(Piece::Literal(rest.to_owned()));
        }
        // `any` and `word` gaps end at the next literal, so another gap cannot follow them.
        let has_unbounded_gap = pieces.windows(2).any(|pair| match pair {
            [Piece::Gap { gap, .. }, Piece::Gap { .. }] => matches!(gap, Gap::Any | Gap::Word),
            _ => false,
        });
        let first_literal =
            Box::new(Finder::new(literals(&pieces).next().unwrap_or_default()).into_owned());
        let pattern = Self {
            first_literal,
            pieces,
        };
        if has_unbounded_gap || pattern.prefilter_key().len() < MIN_PREFILTER_KEY_BYTES {
            return Err(PatternError::Unsearchable(text.to_owned()));
        }
        Ok(pattern)
    }
}

/// Parses the text between braces: `name`, `name:type` or `name=literal`.
fn parse_piece(inside: &str) -> Result<Piece, PatternError> {
    if let Some((name, literal)) = inside.split_once('=') {
        return Ok(Piece::Named {
            name: name.to_owned(),
            literal: literal.to_owned(),
        });
    }
    let (name, kind) = inside.split_once(':').unwrap_or((inside, "any"));
    let gap = match kind {
        "int" => Gap::Int,
        "hex" => Gap::Hex,
        "word" => Gap::Word,
        "quoted" => Gap::Quoted,
        "duration" => Gap::Duration,
        "any" => Gap::Any,
        _ => return Err(PatternError::UnknownGap(kind.to_owned())),
    };
    Ok(Piece::Gap {
        name: name.to_owned(),
        gap,
    })
}

impl Pattern {
    /// Returns the literal text that the prefilter searches for, because a line without it cannot match. It
    /// is the pattern's longest stretch without a character that a JSON log would escape, such as a quote, a
    /// backslash or `<>&`.
    pub fn prefilter_key(&self) -> &str {
        literals(&self.pieces)
            .flat_map(|literal| literal.split(['"', '\\', '<', '>', '&', '\t', '\n']))
            .max_by_key(|run| run.len())
            .unwrap_or_default()
    }

    pub fn gap_names(&self) -> impl Iterator<Item = &str> {
        self.pieces.iter().filter_map(|piece| match piece {
            Piece::Literal(_) => None,
            Piece::Gap { name, .. } | Piece::Named { name, .. } => Some(name.as_str()),
        })
    }

    /// Returns the pattern for display, with the gaps in angle brackets.
    pub fn readable(&self) -> String {
        self.pieces
            .iter()
            .map(|piece| match piece {
                Piece::Literal(literal) | Piece::Named { literal, .. } => literal.clone(),
                Piece::Gap { name, .. } => format!("<{name}>"),
            })
            .collect()
    }

    /// Whether the pattern occurs in `text`.
    pub(crate) fn find<'p>(&'p self, text: &str, capture: Capture<'_, 'p>) -> bool {
        let text = truncate(text, MAX_SEARCHED_BYTES);
        let mut search = Search {
            must_reach_end: false,
            attempts_left: MAX_ATTEMPTS,
            capture,
        };
        let mut from = 0;
        while let Some(offset) = self.first_literal.find(&text.as_bytes()[from..])
            && search.attempts_left > 0
        {
            let literal_start = from + offset;
            let start = match self.pieces.first() {
                // A gap before the first literal extends as far back as possible.
                Some(Piece::Gap { gap, .. }) => text[..literal_start]
                    .trim_end_matches(|c| gap.accepts(c))
                    .len(),
                _ => literal_start,
            };
            if search.match_pieces(&self.pieces, &text[start..]).is_some() {
                return true;
            }
            from = literal_start + 1;
        }
        false
    }

    pub(crate) fn matches_whole<'p>(&'p self, text: &str, capture: Capture<'_, 'p>) -> bool {
        let mut search = Search {
            must_reach_end: true,
            attempts_left: MAX_ATTEMPTS,
            capture,
        };
        search.match_pieces(&self.pieces, text).is_some()
    }
}

fn literals(pieces: &[Piece]) -> impl Iterator<Item = &str> {
    pieces.iter().filter_map(|piece| match piece {
        Piece::Literal(literal) | Piece::Named { literal, .. } => Some(literal.as_str()),
        Piece::Gap { .. } => None,
    })
}

impl Gap {
    #[inline(always)]
    fn accepts(self, c: char) -> bool {
        match self {
            Self::Int => c.is_ascii_digit() || c == '-',
            Self::Hex => c.is_ascii_hexdigit() || c == 'x',
            Self::Word => !c.is_whitespace(),
            Self::Duration => {
                c.is_ascii_digit() || matches!(c, '.' | '-' | 'h' | 'm' | 's' | 'n' | 'u' | 'µ')
            }
            Self::Quoted | Self::Any => true,
        }
    }

    /// Returns the length of the longest start of `rest` that this gap matches.
    fn match_length(self, rest: &str) -> Option<usize> {
        if self == Self::Quoted {
            let inner = rest.strip_prefix('"')?;
            let mut escaped = false;
            let close = inner.find(|c| {
                let closes = c == '"' && !escaped;
                escaped = c == '\\' && !escaped;
                closes
            })?;
            // The length includes both quotes.
            return Some(close + 2);
        }
        let end = rest.find(|c| !self.accepts(c)).unwrap_or(rest.len());
        (end > 0).then_some(end)
    }
}

/// The state of a backtracking match of one pattern against one text.
struct Search<'c, 'p> {
    must_reach_end: bool,
    attempts_left: usize,
    capture: Capture<'c, 'p>,
}

impl<'p> Search<'_, 'p> {
    /// Matches `pieces` at the start of `text`. An `any` or `word` gap before a literal takes as little text
    /// as possible, and any other gap as much. Returns `None` on a mismatch, or if no attempts are left.
    fn match_pieces(&mut self, pieces: &'p [Piece], text: &str) -> Option<()> {
        self.attempts_left = self.attempts_left.checked_sub(1)?;
        let Some((piece, remaining_pieces)) = pieces.split_first() else {
            return (!self.must_reach_end || text.is_empty()).then_some(());
        };
        let (name, gap_text) = match piece {
            Piece::Literal(literal) => {
                return self.match_pieces(remaining_pieces, text.strip_prefix(literal.as_str())?);
            }
            Piece::Named { name, literal } => {
                self.match_pieces(remaining_pieces, text.strip_prefix(literal.as_str())?)?;
                (name, literal.as_str())
            }
            Piece::Gap { name, gap } => {
                let length = self.match_gap_and_rest(*gap, remaining_pieces, text)?;
                match gap {
                    Gap::Quoted => (name, text[..length].trim_matches('"')),
                    _ => (name, &text[..length]),
                }
            }
        };
        (self.capture)(name, gap_text);
        Some(())
    }

    /// Matches `gap` and then the pieces in `rest` at the start of `text`. Returns the gap's length.
    #[inline(always)]
    fn match_gap_and_rest(&mut self, gap: Gap, rest: &'p [Piece], text: &str) -> Option<usize> {
        let window = truncate(text, MAX_GAP_BYTES);
        let longest = match gap {
            Gap::Any => window.len(),
            _ => gap.match_length(window)?,
        };
        if let (Gap::Any | Gap::Word, Some(Piece::Literal(next))) = (gap, rest.first()) {
            // End the gap at the first occurrence of the next literal from which the rest matches.
            return memmem::find_iter(truncate(text, longest + next.len()).as_bytes(), next)
                .take(self.attempts_left)
                .find(|length| self.match_pieces(rest, &text[*length..]).is_some());
        }
        self.match_pieces(rest, &text[longest..])?;
        Some(longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn captures(pattern: &str, text: &str) -> Option<Vec<(String, String)>> {
        let mut all = Vec::new();
        pattern
            .parse::<Pattern>()
            .unwrap()
            .find(text, &mut |name, value| {
                all.insert(0, (name.to_owned(), value.to_owned()))
            })
            .then_some(all)
    }

    fn pairs(pairs: &[(&str, &str)]) -> Option<Vec<(String, String)>> {
        let owned = pairs.iter().map(|&(a, b)| (a.to_owned(), b.to_owned()));
        Some(owned.collect())
    }

    #[test]
    fn gaps_capture_only_text_of_their_type() {
        assert_eq!(
            captures("page {p:int}: multiple", "x (page 63: multiple references)"),
            pairs(&[("p", "63")])
        );
        assert_eq!(
            captures("page {p:int}: multiple", "page abc: multiple"),
            None
        );
        assert_eq!(
            captures("name {n:quoted} in the", r#"local name "m\"9" in the x"#),
            pairs(&[("n", r#"m\"9"#)])
        );
        assert_eq!(
            captures("took {d:duration}, ", "sync took 1.204532ms, expected"),
            pairs(&[("d", "1.204532ms")])
        );
        assert_eq!(
            captures("{m:hex} is starting", "raft 50a7f is starting an"),
            pairs(&[("m", "50a7f")])
        );
        assert_eq!(captures("{m:hex} is starting", " is starting an"), None);
        assert_eq!(
            captures("opened {path:any} ({why:any})", "opened /a (b)/db (bad)"),
            pairs(&[("path", "/a"), ("why", "b")])
        );
    }

    #[test]
    fn an_open_gap_backtracks_past_the_nearest_literal() {
        assert_eq!(
            captures(
                "file ({p:any} index {i:int}) ends",
                "file (/x index y index 7) ends"
            ),
            pairs(&[("p", "/x index y"), ("i", "7")])
        );
    }

    #[test]
    fn invalid_patterns_are_rejected() {
        assert_eq!(
            "a {b".parse::<Pattern>().err(),
            Some(PatternError::Unclosed("a {b".into()))
        );
        assert_eq!(
            "abcd {b:num}".parse::<Pattern>().err(),
            Some(PatternError::UnknownGap("num".into()))
        );
        assert!("{a}{b} long literal".parse::<Pattern>().is_err());
        assert!("{a:int}".parse::<Pattern>().is_err());
    }
}
