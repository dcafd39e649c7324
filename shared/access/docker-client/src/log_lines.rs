// SPDX-License-Identifier: Apache-2.0
//! Reads a container's log as timestamped lines.

use bollard::container::LogOutput;
use bollard::query_parameters::LogsOptionsBuilder;
use futures_util::TryStreamExt as _;
use jiff::Timestamp;

use super::frames::take_frame;
use super::request::collect;
use super::{Engine, EngineError};

/// The stream that a line was written to. A container with a terminal has only `Stdout`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogStream {
    Stdout,
    Stderr,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// The time at which the engine received the line.
    pub time: Option<Timestamp>,
    pub stream: LogStream,
    /// The line without its terminator. Invalid UTF-8 is replaced.
    pub text: String,
}

/// Limits memory use, because log lines can have any length.
const LIMIT_BYTES: u64 = 64 << 20;

impl Engine {
    /// Returns the last `lines` log lines of a running or stopped container, omitting those before
    /// `since`. Fails if the log driver does not support reading.
    pub async fn logs_tail(
        &self,
        container: &str,
        lines: u32,
        since: Option<Timestamp>,
    ) -> Result<Vec<LogLine>, EngineError> {
        let since = since.and_then(|time| time.as_second().try_into().ok());
        let options = LogsOptionsBuilder::new()
            .stdout(true)
            .stderr(true)
            .timestamps(true)
            .tail(&lines.to_string())
            .since(since.unwrap_or_default());
        let what = &format!("the log of {container}");
        let log = self.run("logs", container, |docker| {
            let chunks = docker.logs(container, Some(options.build()));
            collect(chunks.map_ok(LogOutput::into_bytes), what, LIMIT_BYTES)
        });
        let (mut frames, mut assembler) = (log.await?, LineAssembler::default());
        while let Some((stream, bytes)) = take_frame(&mut frames) {
            assembler.add(stream, &bytes);
        }
        Ok(assembler.lines)
    }
}

/// Joins lines over 16 KiB, which the engine splits into parts with a timestamp each.
#[derive(Default)]
struct LineAssembler {
    lines: Vec<LogLine>,
    /// The indexes in `lines` of the unfinished lines of stdout and stderr.
    unfinished_stdout: Option<usize>,
    unfinished_stderr: Option<usize>,
}

impl LineAssembler {
    fn add(&mut self, stream: LogStream, part: &[u8]) {
        let text = String::from_utf8_lossy(part);
        for piece in text.split_inclusive('\n') {
            let ends_line = piece.ends_with('\n');
            let piece = piece.trim_suffix('\n');
            let piece = piece.trim_suffix('\r');
            let (first_word, rest) = piece.split_once(' ').unwrap_or((piece, ""));
            let (time, text) = match first_word.parse::<Timestamp>() {
                Ok(time) => (Some(time), rest),
                Err(_) => (None, piece),
            };
            let unfinished = match stream {
                LogStream::Stdout => &mut self.unfinished_stdout,
                LogStream::Stderr => &mut self.unfinished_stderr,
            };
            match unfinished.and_then(|index| self.lines.get_mut(index)) {
                Some(line) => line.text.push_str(text),
                None => {
                    *unfinished = Some(self.lines.len());
                    self.lines.push(LogLine {
                        time,
                        stream,
                        text: text.to_owned(),
                    });
                }
            }
            if ends_line {
                *unfinished = None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_put_together_per_stream() {
        let mut assembler = LineAssembler::default();
        assembler.add(LogStream::Stdout, b"2026-11-22T10:00:00.000000001Z begin ");
        assembler.add(LogStream::Stderr, b"2026-11-22T10:00:01Z other\r\n");
        assembler.add(LogStream::Stdout, b"2026-11-22T10:00:02Z end\n");
        assembler.add(LogStream::Stdout, b"2026-11-22T10:00:03Z \nno time\n");
        let texts: Vec<_> = assembler
            .lines
            .into_iter()
            .map(|line| {
                (
                    line.time.map(|time| time.as_second() % 60),
                    line.stream,
                    line.text,
                )
            })
            .collect();
        assert_eq!(
            texts,
            [
                (Some(0), LogStream::Stdout, "begin end".to_owned()),
                (Some(1), LogStream::Stderr, "other".to_owned()),
                (Some(3), LogStream::Stdout, String::new()),
                (None, LogStream::Stdout, "no time".to_owned()),
            ]
        );
    }
}
