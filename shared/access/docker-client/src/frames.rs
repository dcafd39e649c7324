// SPDX-License-Identifier: Apache-2.0

//! Splits a container's log into the frames in which the engine sends it. bollard's decoder must
//! know whether the container has a terminal, and fails when the engine reports a damaged log.

use bytes::{Buf as _, BytesMut};

use super::LogStream;

/// A header has the stream's number, three zeros and a big-endian length.
const HEADER_BYTES: usize = 8;

/// Removes the first frame from `buffer`, or returns `None` if that is incomplete.
pub(super) fn take_frame(buffer: &mut BytesMut) -> Option<(LogStream, BytesMut)> {
    let stream = match buffer.first()? {
        0 | 1 => LogStream::Stdout,
        // Stream 3 has the engine's own errors.
        2 | 3 => LogStream::Stderr,
        // The output of a container with a terminal has no headers.
        _ => return Some((LogStream::Stdout, buffer.split())),
    };
    let length = buffer.get(4..HEADER_BYTES)?.get_u32() as usize;
    (buffer.len() - HEADER_BYTES >= length).then(|| {
        buffer.advance(HEADER_BYTES);
        (stream, buffer.split_to(length))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_taken_only_once_it_is_complete() {
        let (mut buffer, mut frames) = (BytesMut::new(), Vec::new());
        for byte in b"\x02\0\0\0\0\0\0\x02ab\x01\0\0\0\0\0\0\x01c" {
            buffer.extend([byte]);
            frames.extend(take_frame(&mut buffer));
        }
        let expected = [
            (LogStream::Stderr, "ab".into()),
            (LogStream::Stdout, "c".into()),
        ];
        assert_eq!(frames, expected);
    }
}
