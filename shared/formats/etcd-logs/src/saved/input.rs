// SPDX-License-Identifier: Apache-2.0

//! Reads a saved log in blocks of whole lines. It decodes UTF-16, refuses binary files and repairs the text.

use std::borrow::Cow;
use std::io::{self, Cursor, Read};

use encoding_rs::{UTF_16BE, UTF_16LE};
use encoding_rs_io::DecodeReaderBytesBuilder;
use memchr::{memchr, memchr3, memrchr};

use crate::error::{LogError, MAX_LINE_BYTES};

/// A block is searched several times, so it is small enough to stay in the processor's cache.
const BLOCK_BYTES: usize = 192 * 1024;
const MAX_NUL_BYTES: u64 = 4 << 30;

/// A callback that may return replacement text for a block. It sees only the first and the last block of a
/// file, which is where people paste the output of other commands.
pub type BlockFilter<'f> = &'f mut dyn FnMut(&str) -> Option<String>;

/// Calls `on_block` with consecutive blocks of whole lines, and returns the size of the text.
pub(super) fn read_blocks(
    reader: &mut dyn Read,
    filter: BlockFilter<'_>,
    on_block: &mut dyn FnMut(&str) -> Result<(), LogError>,
) -> Result<u64, LogError> {
    let (mut start, mut reader) = peek(reader)?;
    // UTF-16 starts with a byte order mark, or with ASCII characters that alternate with zero bytes.
    let utf16 = match start.as_slice() {
        [0xff, 0xfe, ..] | [1..=127, 0, 1..=127, 0, ..] => Some(UTF_16LE),
        [0xfe, 0xff, ..] | [0, 1..=127, 0, 1..=127, ..] => Some(UTF_16BE),
        _ => None,
    };
    if utf16.is_some() {
        let mut decoder = DecodeReaderBytesBuilder::new();
        (start, reader) = peek(decoder.encoding(utf16).build(reader))?;
    }
    refuse_binary(&start)?;

    let mut buffer = Vec::new();
    // The buffer starts with `leftover_bytes` of a line that the previous read left unfinished.
    let (mut leftover_bytes, mut total, mut nul_bytes) = (0, 0, 0);
    loop {
        if buffer.len() < leftover_bytes + BLOCK_BYTES {
            buffer.extend_from_slice(&vec![0; 2 * BLOCK_BYTES]);
        }
        let free_space = &mut buffer[leftover_bytes..leftover_bytes + BLOCK_BYTES];
        let read = fill(&mut reader, free_space).map_err(LogError::Read)?;
        let is_first = total == nul_bytes;
        total += read as u64;
        // `copytruncate` leaves as many NUL bytes as the log had. They are no part of a line.
        if read == BLOCK_BYTES && free_space.chunks(1024).all(|it| it == [0; 1024]) {
            nul_bytes += read as u64;
            if nul_bytes > MAX_NUL_BYTES {
                return Err(LogError::NotText {
                    what: "more than the limit of 4 GiB of NUL bytes",
                    remedy: r"tr -d '\0' <FILE | kubectl etcd-health logs -",
                });
            }
            continue;
        }
        let new_bytes = &buffer[leftover_bytes..leftover_bytes + read];
        if leftover_bytes + memchr(b'\n', new_bytes).unwrap_or(read) > MAX_LINE_BYTES {
            return Err(LogError::LineTooLong);
        }
        let is_last = read < BLOCK_BYTES;
        let end = if is_last {
            leftover_bytes + read
        } else {
            memrchr(b'\n', new_bytes).map_or(0, |at| leftover_bytes + at + 1)
        };
        if end > 0 {
            let bytes = &buffer[..end];
            // Strict validation is several times faster than the lossy conversion.
            let text = std::str::from_utf8(bytes)
                .map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed);
            let text = normalize_text(&text);
            let replacement = (is_first || is_last).then(|| filter(&text)).flatten();
            on_block(replacement.as_deref().unwrap_or(&text))?;
            buffer.copy_within(end..leftover_bytes + read, 0);
        }
        if is_last {
            return Ok(total);
        }
        leftover_bytes = leftover_bytes + read - end;
    }
}

/// The first bytes of `reader`, and a reader that still starts with them.
fn peek<'r>(mut reader: impl Read + 'r) -> Result<(Vec<u8>, Box<dyn Read + 'r>), LogError> {
    let mut start = vec![0; 4096];
    let read = fill(&mut reader, &mut start).map_err(LogError::Read)?;
    start.truncate(read);
    Ok((start.clone(), Box::new(Cursor::new(start).chain(reader))))
}

/// Reads until `buffer` is full or the input ends.
fn fill(reader: &mut dyn Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match reader.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Fails if the file that begins with `start` is empty or binary, and suggests how to read it.
fn refuse_binary(start: &[u8]) -> Result<(), LogError> {
    let has_magic =
        |offset: usize, magic: &[u8]| start.get(offset..offset + magic.len()) == Some(magic);
    let (what, remedy) = match start {
        [] => return Err(LogError::Empty),
        _ if has_magic(0, b"\x28\xb5\x2f\xfd") => (
            "zstd-compressed data",
            "zstdcat FILE | kubectl etcd-health logs -",
        ),
        _ if has_magic(0, b"BZh") => (
            "bzip2-compressed data",
            "bzcat FILE | kubectl etcd-health logs -",
        ),
        _ if has_magic(0, b"PK\x03\x04") => (
            "a zip archive in a pipe or in another archive",
            "kubectl etcd-health logs FILE.zip",
        ),
        _ if has_magic(0, b"age-encryption.org/") => (
            "an encrypted file",
            "age --decrypt --identity KEY --output support.zip FILE",
        ),
        _ if has_magic(0, b"LPKSHHRH") => (
            "a binary journal",
            "journalctl --file FILE | kubectl etcd-health logs -",
        ),
        // bbolt's magic number follows the 16-byte header of the first page.
        _ if has_magic(16, b"\xed\xda\x0c\xed") => ("a database", "kubectl etcd-health db FILE"),
        _ if is_binary(start) => ("binary data", "kubectl etcd-health db FILE"),
        _ => return Ok(()),
    };
    Err(LogError::NotText { what, remedy })
}

/// Whether more than a twelfth of the bytes are control characters.
fn is_binary(bytes: &[u8]) -> bool {
    // NUL bytes are ignored: power failures and copytruncate rotation leave runs of them.
    let text = bytes.iter().copied().filter(|byte| *byte != 0);
    let is_control = |byte: &u8| *byte < 0x20 && !b"\n\r\t\x1b".contains(byte);
    text.clone().filter(is_control).count() * 12 > text.count()
}

/// Undoes what terminals, browsers, word processors and rsyslog do to text.
pub(super) fn normalize_text(text: &str) -> Cow<'_, str> {
    const REPLACEMENTS: &[(&str, &str)] = &[
        ("\0", ""),
        ("\u{feff}", ""),
        ("\u{a0}", " "),
        ("“", "\""),
        ("”", "\""),
        ("„", "\""),
        ("‘", "'"),
        ("’", "'"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&#39;", "'"),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"),
        // rsyslog writes a tab as its octal code.
        ("#011", "\t"),
    ];
    let bytes = text.as_bytes();
    let mut text = Cow::Borrowed(text);
    // Text without any line feed is taken to end its lines with carriage returns.
    if memchr(b'\n', bytes).is_none() && memchr(b'\r', bytes).is_some() {
        text = text.replace('\r', "\n").into();
    }
    // Strip ANSI escapes, such as colours. Each has ESC, `[`, parameters and a final letter.
    if memchr(0x1b, bytes).is_some() {
        let mut parts = text.split('\x1b');
        let first = parts.next();
        let rest = parts.map(|part| {
            let Some(escape) = part.strip_prefix('[') else {
                return part;
            };
            let after_parameters = escape.trim_start_matches(|c| matches!(c, '0'..='?'));
            let after_letter = after_parameters.strip_prefix(|c: char| c.is_ascii_alphabetic());
            after_letter.unwrap_or(part)
        });
        text = first.into_iter().chain(rest).collect::<String>().into();
    }
    // Everything in `REPLACEMENTS` starts with one of these bytes or is not ASCII.
    if memchr3(0, b'&', b'#', bytes).is_some() || !bytes.is_ascii() {
        for (from, to) in REPLACEMENTS {
            if memchr::memmem::find(text.as_bytes(), from.as_bytes()).is_some() {
                text = text.replace(from, to).into();
            }
        }
    }
    text
}
