// SPDX-License-Identifier: Apache-2.0
//! Prints results, notes, warnings, errors and progress bars.

use std::io::{self, IsTerminal as _, Write};

use base::error::ShownError;
use base::url::{hide_given_passwords, hide_passwords};
use base::wrap::TextWidth;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::invocation::with_invoked_names;

/// Writes data to stdout and everything else to stderr. Uses colour only on a terminal, and honours
/// `NO_COLOR`.
#[derive(Debug, Clone, Copy)]
pub struct Printer {
    quiet: bool,
    plain: bool,
    fits_lines: bool,
}

/// The meaning of a piece of text, which determines its colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    Good,
    /// Needs attention soon.
    Warning,
    /// Needs action now.
    Bad,
    Heading,
    Dim,
}

impl Style {
    pub fn ansi(self) -> anstyle::Style {
        use anstyle::{AnsiColor, Style};
        match self {
            Self::Good => AnsiColor::Green.on_default(),
            Self::Warning => AnsiColor::Yellow.on_default(),
            Self::Bad => AnsiColor::Red.on_default().bold(),
            Self::Heading => Style::new().bold(),
            Self::Dim => Style::new().dimmed(),
        }
    }

    /// Wraps `text` in this style. [`Printer`] strips the style if colour is disabled.
    pub fn paint(self, text: impl std::fmt::Display) -> String {
        let style = self.ansi();
        format!("{style}{text}{style:#}")
    }
}

impl Printer {
    /// Creates a printer. `quiet` drops progress and notes. `plain` drops spinners, symbols and colour,
    /// for screen readers.
    pub fn new(quiet: bool, plain: bool) -> Self {
        if plain {
            anstream::ColorChoice::Never.write_global();
        }
        Self {
            quiet,
            plain,
            fits_lines: false,
        }
    }

    /// Makes prose and commands fit the terminal, for a command whose texts are written as unbroken lines.
    #[must_use]
    pub fn fitting_lines(self) -> Self {
        Self {
            fits_lines: !self.plain,
            ..self
        }
    }

    pub fn fits_lines(self) -> bool {
        self.fits_lines
    }

    /// Applies [`with_invoked_names`], and breaks long lines if that was asked for.
    pub fn fit(self, text: &str) -> String {
        self.fit_to(io::stdout().is_terminal(), text)
    }

    fn fit_to(self, is_terminal: bool, text: &str) -> String {
        let size = terminal_size::terminal_size().filter(|_| is_terminal);
        let columns = size
            .map(|(width, _)| usize::from(width.0))
            .or_else(forced_columns);
        TextWidth::new(columns.filter(|_| self.fits_lines)).fit(&with_invoked_names(text))
    }

    /// Whether symbols and redrawing are unwanted.
    pub fn is_plain(self) -> bool {
        self.plain
    }

    pub fn stdout_is_terminal(self) -> bool {
        io::stdout().is_terminal()
    }

    /// The width of the terminal. For a pipe, `COLUMNS` applies only together with `CLICOLOR_FORCE`,
    /// so that scripts keep receiving whole lines.
    pub fn stdout_columns(self) -> Option<usize> {
        let stdout = io::stdout();
        if !stdout.is_terminal() {
            return forced_columns();
        }
        let (width, _) = terminal_size::terminal_size_of(stdout)?;
        Some(usize::from(width.0))
    }

    /// Writes data to stdout with a final newline, stripping styles if colour is disabled. A closed
    /// pipe is not an error.
    pub fn data(self, text: &str) {
        write_line(anstream::stdout().lock(), text);
    }

    /// Writes prose to stdout. Applies [`with_invoked_names`] and, in plain mode, removes column alignment.
    pub fn text(self, text: &str) {
        let text = self.fit(text);
        if self.plain {
            self.data(&without_columns(&text));
        } else {
            self.data(&text);
        }
    }

    /// Writes data to stdout without stripping escape sequences.
    pub fn raw_data(self, text: &str) {
        write_line(io::stdout().lock(), text);
    }

    /// Writes a question to stderr without a newline.
    pub fn prompt(self, text: &str) {
        let mut err = anstream::stderr().lock();
        let _ = err.write_all(text.as_bytes());
        let _ = err.flush();
    }

    pub fn note(self, text: &str) {
        if !self.quiet {
            self.stderr_line(text);
        }
    }

    pub fn warning(self, text: &str) {
        let text = hide_passwords(text);
        self.stderr_line(&format!("{} {text}", Style::Warning.paint("warning:")));
    }

    pub fn error(self, error: &ShownError) {
        let text = error.to_string();
        let body = text.trim_prefix("error:");
        self.stderr_line(&format!("{}{body}", Style::Bad.paint("error:")));
    }

    /// Shows a progress bar for `length` bytes, or else a spinner, on stderr. It is hidden in quiet
    /// or plain mode, with `-v`, and without a terminal.
    pub fn progress(self, message: &str, length: Option<u64>) -> ProgressBar {
        let hidden =
            self.quiet || self.plain || base::log::is_enabled() || !io::stderr().is_terminal();
        let target = if hidden {
            ProgressDrawTarget::hidden()
        } else {
            ProgressDrawTarget::stderr()
        };
        let bar = ProgressBar::with_draw_target(length, target);
        let template = if length.is_some() {
            "{spinner} {msg} [{bar:30}] {bytes}/{total_bytes}, {bytes_per_sec}, {eta} left"
        } else {
            "{spinner} {msg} {elapsed}"
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        bar.set_message(message.to_owned());
        if !hidden {
            bar.enable_steady_tick(std::time::Duration::from_millis(120));
        }
        bar
    }

    fn stderr_line(self, text: &str) {
        let mut err = anstream::stderr().lock();
        let text = self.fit_to(io::stderr().is_terminal(), &hide_given_passwords(text));
        let _ = writeln!(err, "{text}");
    }
}

fn forced_columns() -> Option<usize> {
    let is_forced = !std::env::var_os("CLICOLOR_FORCE")?.is_empty();
    let columns: u16 = std::env::var("COLUMNS").ok()?.parse().ok()?;
    is_forced.then_some(usize::from(columns))
}

fn write_line(mut out: impl Write, text: &str) {
    let _ = out.write_all(hide_given_passwords(text).as_bytes());
    if !text.ends_with('\n') {
        let _ = out.write_all(b"\n");
    }
    let _ = out.flush();
}

/// Removes indentation and collapses runs of spaces.
fn without_columns(text: &str) -> String {
    let lines = text.lines().map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        words.join(" ")
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::without_columns;

    #[test]
    fn a_screen_reader_gets_no_columns() {
        let text = "etcd.log: damaged\n\n  to do:    replace it\n";
        let want = "etcd.log: damaged\n\nto do: replace it";
        assert_eq!(without_columns(text), want);
    }
}
