// SPDX-License-Identifier: Apache-2.0

//! Prints one JSON object per line, without allocating.

use core::fmt::Write as _;

use rustix::io::Errno;

/// A line under construction. It is written in one call unless it exceeds the buffer.
pub struct Line {
    buffer: [u8; 4096],
    used: usize,
}

impl Line {
    /// Starts the object with `{"did":"COMMAND"`. The reader uses `did` as the type of the line.
    pub fn new(command: &str) -> Self {
        let mut line = Self {
            buffer: [0; 4096],
            used: 0,
        };
        line.push_bytes(b"{\"did\":");
        line.push_string(command.as_bytes());
        line
    }

    /// Adds a string field. Invalid UTF-8 is replaced with U+FFFD.
    pub fn text(mut self, name: &str, value: &[u8]) -> Self {
        self.push_key(name);
        self.push_string(value);
        self
    }

    pub fn number(mut self, name: &str, value: u64) -> Self {
        self.push_key(name);
        let _ = write!(self, "{value}");
        self
    }

    pub fn signed(mut self, name: &str, value: i64) -> Self {
        self.push_key(name);
        let _ = write!(self, "{value}");
        self
    }

    pub fn flag(mut self, name: &str, value: bool) -> Self {
        self.push_key(name);
        self.push_bytes(if value { b"true" } else { b"false" });
        self
    }

    pub fn hex(mut self, name: &str, value: &[u8]) -> Self {
        self.push_key(name);
        self.push_bytes(b"\"");
        for byte in value {
            self.push_hex_byte(*byte);
        }
        self.push_bytes(b"\"");
        self
    }

    /// Adds the fields of a failure. `tried` names the system call or step that failed.
    pub fn failure(self, tried: &str, error: Errno) -> Self {
        self.flag("ok", false)
            .text("tried", tried.as_bytes())
            .number("errno", error.raw_os_error().unsigned_abs().into())
    }

    pub fn print(mut self) {
        self.push_bytes(b"}\n");
        self.flush();
    }

    /// Prints the line, and returns the exit code for success.
    pub fn succeed(self) -> i32 {
        self.print();
        crate::SUCCESS
    }

    /// Prints the line as a failure, and returns the exit code for that.
    pub fn fail(self, tried: &str, error: Errno) -> i32 {
        self.failure(tried, error).print();
        crate::FAILED
    }

    /// Prints to stderr, for commands whose stdout carries data. The line must fit in the buffer.
    pub fn print_to_stderr(mut self) {
        self.push_bytes(b"}\n");
        // SAFETY: descriptor 2 is never closed by this program.
        let stderr = unsafe { rustix::stdio::stderr() };
        let _ = crate::files::write_all(stderr, self.buffer.get(..self.used).unwrap_or_default());
    }

    fn push_key(&mut self, name: &str) {
        self.push_bytes(b",");
        self.push_string(name.as_bytes());
        self.push_bytes(b":");
    }

    /// Appends `value` as a quoted and escaped JSON string.
    fn push_string(&mut self, mut value: &[u8]) {
        self.push_bytes(b"\"");
        while !value.is_empty() {
            let (valid, invalid_length) = match core::str::from_utf8(value) {
                Ok(text) => (text.as_bytes(), 0),
                Err(error) => (
                    value.get(..error.valid_up_to()).unwrap_or_default(),
                    error.error_len().unwrap_or(1),
                ),
            };
            for byte in valid {
                match byte {
                    b'"' => self.push_bytes(b"\\\""),
                    b'\\' => self.push_bytes(b"\\\\"),
                    0..=0x1f => {
                        self.push_bytes(b"\\u00");
                        self.push_hex_byte(*byte);
                    }
                    _ => self.push_bytes(core::slice::from_ref(byte)),
                }
            }
            if invalid_length > 0 {
                // The Docker engine replaces invalid bytes in the same way.
                self.push_bytes("\u{fffd}".as_bytes());
            }
            value = value
                .get(valid.len() + invalid_length..)
                .unwrap_or_default();
        }
        self.push_bytes(b"\"");
    }

    fn push_hex_byte(&mut self, byte: u8) {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        for nibble in [byte >> 4, byte & 15] {
            let digit = DIGITS.get(usize::from(nibble)).copied().unwrap_or(b'?');
            self.push_bytes(&[digit]);
        }
    }

    fn push_bytes(&mut self, bytes: &[u8]) {
        for byte in bytes {
            if self.used == self.buffer.len() {
                self.flush();
            }
            if let Some(slot) = self.buffer.get_mut(self.used) {
                *slot = *byte;
                self.used += 1;
            }
        }
    }

    fn flush(&mut self) {
        // An error means that the reader is gone. It can find the result later by inspecting the files.
        let _ = crate::files::print(self.buffer.get(..self.used).unwrap_or_default());
        self.used = 0;
    }
}

impl core::fmt::Write for Line {
    fn write_str(&mut self, text: &str) -> core::fmt::Result {
        self.push_bytes(text.as_bytes());
        Ok(())
    }
}
